package archive

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/child"
	"github.com/tidemark/tidemark/wal"
)

// copies has the ways to copy a running log. Each copy is open, and has the host name and the path of its original.
var copies = map[string]func(*machine) *machine{
	"restore": func(a *machine) *machine {
		b, _, err := a.restore("b", RestoreOptions{})
		a.ok(err)
		b.host, b.beside = a.host, a.beside
		return b
	},
	"backup": func(a *machine) *machine {
		b := a.backup("b")
		b.open()
		return b
	},
	"cp": func(a *machine) *machine {
		b := a.cp("b", logDir)
		b.open()
		return b
	},
	"snapshot of the disk": func(a *machine) *machine {
		b := newMachine(a.t, a.link.bucket, "b")
		b.host.name, b.beside = a.host.name, a.beside
		b.disk = a.disk.State().Newest().Disk()
		b.open()
		return b
	},
}

func TestCopyDoesNotTakeTheArchiveOfARunningLog(t *testing.T) {
	for name, copyOf := range copies {
		for _, interval := range []time.Duration{time.Second, time.Hour} {
			for _, readOnly := range []bool{false, true} {
				t.Run(fmt.Sprint(name, interval, readOnly), func(t *testing.T) {
					scenario(t, func(t *testing.T, a *machine) {
						a.save(3)
						b := copyOf(a)
						b.write(2)
						b.start()
						pass(5 * time.Minute)
						require.Error(t, b.upload(), "the copy has taken the archive")
						a.save(1)
						require.Error(t, b.upload())
						require.Equal(t, "a1-a4", a.restores(RestoreOptions{}))
					}, func(m *machine) { m.opts.Interval, m.beside = interval, readOnly })
				})
			}
		}
	}
}

func TestIdleLogKeepsItsArchiveFromAWaitingCopy(t *testing.T) {
	for name, trouble := range map[string]func(a, b *machine){
		"outage": func(a, b *machine) {
			a.link.down()
			b.link.down()
			pass(time.Hour)
			b.link.up()
			pass(20 * time.Second)
			a.link.up()
		},
		"restart": func(a, _ *machine) {
			a.leave()
			pass(time.Minute)
			a.open()
			a.start()
		},
	} {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(t *testing.T, a *machine) {
				a.save(3)
				b := copies["restore"](a)
				b.start()
				pass(2 * time.Minute)
				trouble(a, b)
				pass(5 * time.Minute)
				a.save(1)
			})
		})
	}
}

func TestCopyTakesOverFromADeadLogWithoutAStep(t *testing.T) {
	for _, name := range []string{"restore", "cp", "snapshot of the disk"} {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(t *testing.T, a *machine) {
				a.save(3)
				pass(time.Second)
				b := copies[name](a)
				a.kill()
				began := time.Now()
				b.start()
				b.write(2)
				require.Less(t, time.Since(began), time.Second, "appends do not wait")
				soon, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				require.ErrorIs(t, b.archiver.Sync(soon), context.DeadlineExceeded)
				b.ok(b.upload())
				require.LessOrEqual(t, time.Since(began), claimLasts)
				require.Equal(t, "a1-a3 b4-b5", b.restores(RestoreOptions{}))
			}, func(m *machine) { m.opts.Interval = time.Hour })
		})
	}
}

func TestRestartDoesNotWaitForItsOwnClaim(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		for _, name := range []string{"a", "new container"} {
			m.save(1)
			began := time.Now()
			m.host.name = name
			m.restart()
			m.save(1)
			require.Less(t, time.Since(began), time.Second)
		}
		require.NotContains(t, m.lines.String(), "level=WARN")
	})
}

func TestConsentToATakeoverCountsOnce(t *testing.T) {
	for name, copyOf := range copies {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(t *testing.T, a *machine) {
				a.save(3)
				b := copyOf(a)
				b.write(1)
				b.start()
				b.opts.NewTimeline = numberAfter(t, "NewTimeline to ", b.upload().Error())
				b.restart()
				b.save(1)
				require.Contains(t, b.lines.String(), "this log takes over")
				require.Equal(t, "a1-a3 b4-b5", b.restores(RestoreOptions{}))
				a.write(1)
				require.ErrorIs(t, a.upload(), ErrFenced)

				c, _, err := b.restore("c", RestoreOptions{})
				b.ok(err)
				c.opts = b.opts
				c.start()
				require.ErrorIs(t, c.upload(), errBusy)
			})
		})
	}
}

func TestOlderCopyNeverBecomesTheNewestStateUnasked(t *testing.T) {
	older := map[string]func(*machine) *machine{
		"backup":              func(a *machine) *machine { return a.backup("b") },
		"cp of open":          func(a *machine) *machine { return a.cp("b", logDir) },
		"cp of one that dies": func(a *machine) *machine { return a.cp("b", logDir) },
		"cp of closed": func(a *machine) *machine {
			a.leave()
			b := a.cp("b", logDir)
			a.open()
			a.start()
			return b
		},
	}
	hide := map[string]func(*machine){
		"reset":      func(b *machine) { b.ok(b.Reset(50)); b.write(1) },
		"CoveredLSN": func(b *machine) { b.ok(b.Close()); b.logOpts.CoveredLSN = 50; b.open(); b.write(1) },
		"front":      func(b *machine) { b.churn(); b.churn() },
	}
	for name, copyOf := range older {
		for how, drop := range hide {
			for _, readOnly := range []bool{false, true} {
				t.Run(fmt.Sprint(name, how, readOnly), func(t *testing.T) {
					scenario(t, func(t *testing.T, a *machine) {
						a.save(2)
						b := copyOf(a)
						a.save(2)
						if name == "cp of one that dies" {
							a.kill()
						} else {
							a.leave()
						}
						b.open()
						drop(b)
						b.start()
						err := b.upload()
						require.ErrorIs(t, err, ErrDiverged)
						require.Equal(t, "a1-a4", a.restores(RestoreOptions{}))
						b.stop()
						b.opts.NewTimeline = numberAfter(t, "NewTimeline to ", err.Error())
						b.start()
						b.save(1)
					}, func(m *machine) { m.beside = readOnly })
				})
			}
		}
	}
}

func TestMovedLogExplainsItsOwnReset(t *testing.T) {
	scenario(t, func(t *testing.T, a *machine) {
		a.save(2)
		a.leave()
		b := a.cp("b", logDir)
		b.open()
		b.ok(b.Reset(wal.LSN(50)))
		b.start()
		b.save(1)
		require.Equal(t, []Cause{CauseStart, CauseReset}, b.causes())
	})
}

// archiveUntilKilled is the child of TestKilledProgramIsReplacedAtOnce. args has the log and the store.
func archiveUntilKilled(args []string) error {
	l, err := wal.Open(args[0], nil)
	if err != nil {
		return err
	}
	a, err := Start(l, Dir(args[1]), nil)
	if err != nil {
		return err
	}
	lsn, err := l.Append([]byte("x"))
	if err == nil {
		err = a.Sync(context.Background())
	}
	fmt.Println(lsn, err)
	return a.Wait(context.Background(), lsn+1)
}

func TestKilledProgramIsReplacedAtOnce(t *testing.T) {
	dir, store := filepath.Join(t.TempDir(), "log"), t.TempDir()
	run := func(want string) {
		lines := make(chan string, 1)
		p := child.Start(t, func(line string) { lines <- line }, dir, store)
		defer p.Kill()
		select {
		case line := <-lines:
			require.Equal(t, want, line)
		case <-time.After(claimEvery):
			t.Fatal("the program waits for the claim of a dead one")
		}
	}
	run("1 <nil>")
	run("2 <nil>")
	if runtime.GOOS == "linux" { // elsewhere nothing proves that the process has ended, and a restored log waits
		require.NoError(t, os.RemoveAll(dir))
		_, err := Restore(t.Context(), Dir(store), dir, &RestoreOptions{LSN: 1})
		require.NoError(t, err)
		run("2 <nil>")
	}
}
