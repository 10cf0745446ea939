package archive

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/format/holdmark"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/journal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// marks returns the names of the marks in the log's directory.
func (m *machine) marks() []string {
	m.t.Helper()
	_, files, err := holdmark.Read(m.disk.FS(), logDir)
	m.ok(err)
	return files
}

// catchesUp starts the archiver, and requires that the archive then has each record, and the log no dropped segment.
func (m *machine) catchesUp() {
	m.t.Helper()
	m.link.up()
	m.start()
	m.ok(m.upload())
	require.Equal(m.t, fmt.Sprintf("a1-a%d", m.LastLSN()), m.restores(RestoreOptions{First: 1}), "the log has forgotten its archive")
	require.Zero(m.t, m.Stats().HeldBytes)
}

func TestLogKeepsWhatItsArchiveLacks(t *testing.T) {
	for name, interrupt := range map[string]func(*machine){
		"closed archiver": func(m *machine) { m.ok(m.archiver.Close(m.t.Context())) },
		"failed Close":    func(m *machine) { m.link.down(); require.Error(m.t, m.archiver.Close(m.t.Context())) },
		"restart":         func(m *machine) { m.leave(); m.open() },
		"log closes first": func(m *machine) {
			m.ok(m.Close())
			m.stop()
			m.open()
		},
		"kill":       func(m *machine) { m.kill(); m.open() },
		"power loss": func(m *machine) { m.kill(); m.disk = m.disk.State().Oldest().Disk(); m.open() },
		"move": func(m *machine) {
			m.leave()
			m.disk = m.cp("moved", logDir).disk.Kill()
			m.open()
		},
		"damaged mark": func(m *machine) {
			m.leave()
			name := logDir + "/" + m.marks()[0]
			m.ok(m.disk.Rename(name, name+"x"))
			m.open()
		},
		"older mark beside it": func(m *machine) {
			m.leave()
			m.ok(writeFile(m.disk.FS(), logDir+"/"+holdmark.Mark{ID: "A", Version: 1, From: 1}.Name(), nil))
			m.open()
		},
	} {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(t *testing.T, m *machine) {
				m.save(100)
				interrupt(m)
				m.churn()
				pass(time.Hour)
				m.churn()
				require.Empty(t, m.Recovery().Strays)
				m.catchesUp()
				require.Len(t, m.marks(), 1)
			})
		})
	}
}

func TestLogBelowAJournalKeepsWhatItsArchiveLacks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, newBucket(), "a")
		run := func(work func()) {
			j, err := journal.Open("/", &journal.Options{FS: m.disk.FS()})
			m.ok(err)
			m.Log, err = wal.Open(logDir, &wal.Options{FS: j.FS(), SegmentSize: wal.MinSegmentSize})
			m.ok(err)
			work()
			m.kill()
			_ = j.Close() // its process is dead
		}
		run(func() { m.start(); m.save(5) })
		run(m.churn)
		run(m.catchesUp)
	})
}

func TestLogKeepsNoSegmentThatItsArchiveHas(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		m.save(500)
		m.kill()
		m.open()
		m.ok(m.TruncateFront(500))
		require.Zero(t, m.Stats().HeldBytes)
		require.LessOrEqual(t, len(m.Segments()), 2)
	})
}

func TestLogKeepsNothingOnceItsClosedArchiveHasEachByte(t *testing.T) {
	for _, later := range []int{0, 1} {
		scenario(t, func(t *testing.T, m *machine) {
			m.write(10)
			pass(time.Second) // the log ends its records with a mark
			m.ok(m.archiver.Close(t.Context()))
			m.write(later)
			m.ok(m.Close())
			m.open()
			m.write(1)
			m.ok(m.TruncateFront(m.LastLSN()))
			require.Len(t, m.Segments(), 1+later)
			m.catchesUp()
		})
	}
}

func TestFirstStartGoesOnAfterACrashAtEachStep(t *testing.T) {
	for step, killed := 0, true; killed; step++ {
		synctest.Test(t, func(t *testing.T) {
			m := newMachine(t, newBucket(), "a")
			m.open()
			m.write(100)
			pass(time.Second)
			m.disk.KillAt(step)
			m.start()
			uploaded := m.archiver.Close(t.Context()) == nil
			killed = m.disk.Killed()
			m.kill()
			m.disk = m.disk.State().Oldest().Disk()
			m.open()
			if uploaded {
				m.churn()
			}
			m.catchesUp()
		})
	}
}

func TestLogRefusesAnotherStoreUntilEnd(t *testing.T) {
	for name, c := range map[string]struct {
		fill func(*machine)
		want error
	}{
		"empty": {func(*machine) {}, fs.ErrNotExist},
		"another archive of this log": {func(m *machine) {
			m.beside = true
			m.start()
			m.ok(m.archiver.Close(m.t.Context()))
			m.stop()
			m.beside = false
		}, ErrDiverged},
	} {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(t *testing.T, m *machine) {
				m.save(5)
				m.leave()
				own, other := m.link.bucket, newBucket()
				m.link.bucket = other
				m.open()
				m.churn()
				c.fill(m)
				before := other.names("")
				m.start()
				err := m.upload()
				require.ErrorIs(t, err, c.want)
				require.ErrorContains(t, err, "archive.End")
				require.ErrorContains(t, End(m.Log), "close that first")
				require.Equal(t, before, other.names(""))
				m.stop()
				m.link.bucket = own
				m.catchesUp()

				m.stop()
				m.ok(End(m.Log))
				m.link.bucket = other
				m.start()
				m.save(1)
			})
		})
	}
}

func TestEndFreesTheSegmentsForGood(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		m.save(5)
		m.stop()
		m.churn()
		require.Positive(t, m.Stats().HeldBytes)
		m.ok(End(m.Log))
		require.Len(t, m.Segments(), 1)
		m.kill()
		m.disk = m.disk.State().Oldest().Disk()
		m.open()
		m.churn()
		require.Len(t, m.Segments(), 1)
		m.ok(End(m.Log))
	})
}

func TestMaxHeldAppliesWithoutAnArchiver(t *testing.T) {
	const most = 30 << 10
	scenario(t, func(t *testing.T, m *machine) {
		m.save(5)
		m.kill()
		m.open()
		for range 5 {
			m.churn()
		}
		require.Positive(t, m.Stats().HeldBytes)
		require.LessOrEqual(t, m.Stats().HeldBytes, int64(most))
		m.start()
		m.ok(m.upload())
		require.Equal(t, []Cause{CauseStart, CauseGap}, m.causes())

		m.stop()
		m.churn()
		m.churn()
		m.ok(End(m.Log))
		m.link.bucket = newBucket()
		m.start()
		require.Zero(t, m.archiver.Status().Gaps, "a new archive has lost nothing")
	}, func(m *machine) { m.opts.MaxHeld = most })
}

func TestHeldSpaceIsLoudWithoutAnArchiver(t *testing.T) {
	const warning = "no archiver runs"
	scenario(t, func(t *testing.T, m *machine) {
		m.link.down()
		m.churn()
		require.NotContains(t, m.lines.String(), warning)
		held := m.Stats().HeldBytes
		require.Greater(t, held, int64(10<<10))
		m.kill()
		m.open()
		synctest.Wait()
		require.Contains(t, m.lines.String(), warning)
		require.Equal(t, held, m.Stats().HeldBytes)
		m.disk.SetLimit(m.disk.Used())
		var err error
		for err == nil {
			_, err = m.Append(make([]byte, kib))
		}
		require.ErrorIs(t, err, wal.ErrNoSpace)
		require.ErrorContains(t, err, "walctl archive -end")
	}, func(m *machine) { m.logOpts.Logger = slog.New(slog.NewTextHandler(&m.lines, nil)) })
}

func TestUploadsGoOnWhileTheMarkCannotBeStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, newBucket(), "a")
		m.open()
		m.disk.Fail(waltest.Fault{Err: syscall.ENOSPC, Sticky: true, Match: func(c waltest.Call) bool {
			return c.Op == waltest.Create && holdmark.IsName(c.Name[len(logDir)+1:])
		}})
		m.start()
		m.churn()
		require.ErrorIs(t, m.upload(), syscall.ENOSPC)
		require.Len(t, m.Segments(), 1)
		m.disk.Heal()
		m.ok(m.upload())
		m.kill()
		m.open()
		m.churn()
		m.catchesUp()
	})
}

func TestNoReaderAndNoCopyHoldsSegments(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		m.save(5)
		require.Empty(t, m.marks())
		require.ErrorIs(t, End(m.view), wal.ErrReadOnly)
	}, beside)
	scenario(t, func(t *testing.T, m *machine) {
		m.save(5)
		backup := m.backup("b")
		backup.open()
		m.ok(m.upload())
		restored, _, err := m.restore("c", RestoreOptions{})
		m.ok(err)
		for _, c := range []*machine{backup, restored} {
			require.Empty(t, c.marks())
			c.start()
			err := c.upload()
			require.True(t, errors.Is(err, errBusy) || errors.Is(err, ErrDiverged), "%v", err)
			c.stop()
			c.churn()
			require.Len(t, c.Segments(), 1, "the archive has refused this log")
			require.Empty(t, c.marks())
		}
	})
}
