package archive

import (
	"io/fs"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
)

// The tests in this file have the names of reports against other systems.

func TestLitestream1301TwoWritersNeverMixTheirHistories(t *testing.T) {
	scenario(t, func(t *testing.T, a *machine) {
		a.save(5)
		b, _, err := a.restore("b", RestoreOptions{})
		a.ok(err)
		b.opts.NewTimeline = 2
		b.start()
		b.save(3)
		a.write(3)
		require.ErrorIs(t, a.upload(), ErrFenced)
		require.True(t, a.archiver.Status().Stopped)
		require.ErrorIs(t, a.archiver.Wait(t.Context(), 8), ErrFenced)
		require.Contains(t, a.lines.String(), `level=ERROR msg="archive: stopped for good`)
		b.save(1)
		require.Equal(t, "a1-a5 b6-b9", a.restores(RestoreOptions{}))
	})
}

func TestLitestream1457OldWriterThatRestartsDoesNotTakeTheArchiveBack(t *testing.T) {
	scenario(t, func(t *testing.T, a *machine) {
		a.save(5)
		b, _, err := a.restore("b", RestoreOptions{})
		a.ok(err)
		b.opts.NewTimeline = 2
		b.start()
		b.save(1)
		for range 2 { // the second time it has none of the segments that the archive knows
			a.restart()
			require.ErrorIs(t, a.upload(), ErrDiverged)
			a.stop()
			a.write(200)
			a.ok(a.TruncateFront(a.LastLSN()))
		}
		b.save(1)
		require.Equal(t, "a1-a5 b6-b7", a.restores(RestoreOptions{}))
	})
}

func TestPgBackRest2629LeftoverOfADeadWriterBlocksNothing(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		m.save(2)
		m.write(2)
		m.link.once(headName, func(func() error) error { return errDown })
		require.ErrorIs(t, m.upload(), errDown)
		m.kill()
		m.open()
		m.ok(m.TruncateBack(3))
		m.tag = "b"
		m.write(2)
		m.start()
		m.ok(m.upload())
		require.Equal(t, "a1-a3 b4-b5", m.restores(RestoreOptions{}))
	})
}

func TestPgBackRest1848BucketThatHangsBlocksNoAppendAndLosesNothing(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		m.save(5)
		m.link.hang()
		for range 10 {
			began := time.Now()
			m.write(50)
			m.ok(m.TruncateFront(m.LastLSN()))
			require.Less(t, time.Since(began), time.Millisecond, "in fake time")
			pass(time.Minute)
		}
		s := m.archiver.Status()
		require.ErrorContains(t, s.Err, "has not answered within 20s")
		require.True(t, s.Archived == 5 && s.Lag >= 10*time.Minute && s.Behind > 500*100 && s.Failures > 1, "%+v", s)
		require.Equal(t, wal.LSN(505), m.FirstLSN())
		holds, err := m.disk.ReadFile(logDir + "/HOLDS")
		m.ok(err)
		require.Contains(t, string(holds), `"archive"`)

		m.link.up()
		m.ok(m.archiver.Wait(t.Context(), 505))
		pass(time.Second)
		require.Len(t, m.Segments(), 1, "without another TruncateFront")
		_, err = m.disk.ReadFile(logDir + "/HOLDS")
		require.ErrorIs(t, err, fs.ErrNotExist)
		require.Equal(t, "a1-a505", m.restores(RestoreOptions{First: 1}))
		require.Contains(t, m.lines.String(), "uploads work again")
	})
}

func TestPgBackRest2763MaxHeldKeepsTheDiskFromFillingAndDeclaresAGap(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		m.save(5)
		before := time.Now()
		m.link.down()
		m.disk.SetLimit(150 << 10)
		for range 100 {
			m.write(20)
			m.ok(m.TruncateFront(m.LastLSN()))
			pass(time.Second)
		}
		require.Equal(t, 1, strings.Count(m.lines.String(), "exceed MaxHeld"))
		m.link.up()
		m.ok(m.upload())
		require.EqualValues(t, 1, m.archiver.Status().Gaps)
		require.ErrorIs(t, m.archiver.Wait(t.Context(), 6), ErrGap)
		m.ok(m.archiver.Wait(t.Context(), 2005))
		require.Equal(t, []Cause{CauseStart, CauseGap}, m.causes())
		require.ErrorIs(t, m.refuses(RestoreOptions{First: 1}), ErrGap)
		require.Equal(t, "a1-a5", m.restores(RestoreOptions{Time: before}))
	}, func(m *machine) { m.opts.MaxHeld = 30 << 10 })
}

func TestLitestream781UploadsGoOnAfterARestore(t *testing.T) {
	for name, setup := range map[string]func(*machine){"in the program": func(*machine) {}, "beside it": beside} {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(t *testing.T, m *machine) {
				m.save(9)
				before := time.Now()
				if pass(time.Second); !m.beside { // the other one runs on
					m.stop()
				}
				m.ok(m.Close())
				pass(time.Second)
				m.ok(m.disk.RemoveAll(logDir))
				_, err := Restore(t.Context(), m.link.bucket, logDir, &RestoreOptions{LSN: 4, FS: m.disk.FS()})
				m.ok(err)
				if m.open(); !m.beside {
					m.start()
				}
				m.tag = "b"
				m.write(2)
				pass(claimLasts)
				require.Equal(t, 2, m.archiver.Status().Timeline)
				require.Equal(t, "a1-a4 b5-b6", m.restores(RestoreOptions{}))
				require.Equal(t, "a1-a9", m.restores(RestoreOptions{Time: before}))
			}, setup)
		})
	}
}

func TestLitestream1515FollowerDeclaresAGapAndGoesOn(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		m.save(5)
		m.write(300)
		m.ok(m.TruncateFront(300))
		pass(2 * time.Second)
		require.Contains(t, m.lines.String(), "goes on after this gap")
		m.write(1)
		pass(2 * time.Second)
		require.Equal(t, []Cause{CauseStart, CauseGap}, m.causes())
		require.Equal(t, "a300-a306", m.restores(RestoreOptions{}))
	}, beside)
}

func TestSlateDBRFC0026WriterIsFencedAlsoWhenRetentionHasFreedItsNextName(t *testing.T) {
	scenario(t, func(t *testing.T, a *machine) {
		a.save(2)
		next := pieceName(a.archiver.writer.tip.N + 1)
		b, _, err := a.restore("b", RestoreOptions{})
		a.ok(err)
		b.opts.Keep = time.Second
		b.opts.NewTimeline = 2
		b.start()
		b.save(200)
		b.snapshot()
		pass(3 * time.Second)
		require.NotContains(t, a.link.names(piecePrefix), next)

		a.write(1)
		require.ErrorIs(t, a.upload(), ErrFenced)
		require.Contains(t, a.link.names(piecePrefix), next, "the create has succeeded")
		b.save(1)
		require.Equal(t, "b203-b203", a.restores(RestoreOptions{}))
		pass(time.Second)
		require.NotContains(t, a.link.names(piecePrefix), next)
	})
}

func TestEtcd17233EntriesThatNeverCommittedAreInNoRestoreToTheCommitIndex(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		m.save(9) // a leader has committed 6 of them
		before := time.Now()
		require.Equal(t, "a1-a6", m.restores(RestoreOptions{LSN: 6}))
		pass(time.Second)
		m.ok(m.TruncateBack(6))
		require.Equal(t, wal.LSN(6), m.archiver.Status().Archived)
		m.tag = "b"
		m.save(2)
		require.Equal(t, "a1-a6 b7-b8", m.restores(RestoreOptions{}))
		require.Equal(t, "a1-a6 b7-b7", m.restores(RestoreOptions{LSN: 7}))
		require.ErrorIs(t, m.refuses(RestoreOptions{LSN: 9}), ErrNoPoint)
		require.Equal(t, "a1-a7", m.restores(RestoreOptions{Time: before, LSN: 7}))
	})
}
