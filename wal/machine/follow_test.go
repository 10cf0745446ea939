package machine_test

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/machine"
	"github.com/tidemark/tidemark/wal/waltest"
)

// catchesUpWith checks that the follower s reaches the state of its writer.
func (s *site) catchesUpWith(writer *site) {
	s.t.Helper()
	time.Sleep(time.Second)
	require.NoError(s.t, s.Sync(s.t.Context()))
	require.Equal(s.t, writer.state(), s.state())
}

func TestFollowerPassesSavesAndRestarts(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.open()
		f := s.follower()
		s.do("a=1", "b=2")
		f.catchesUpWith(s)
		s.do("a") // the follower never reads this record
		s.save()
		f.catchesUpWith(s)
		s.open()
		s.do("c=3")
		f.catchesUpWith(s)
		require.ErrorIs(t, f.try("d=4"), wal.ErrReadOnly)
		require.ErrorIs(t, f.Save(t.Context()), wal.ErrReadOnly)
	})
}

func TestSyncOfAFollowerCoversACallThatHasJustReturned(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.open()
		f := s.follower()
		for i := range 3 {
			s.do("a=1")
			require.NoError(t, f.Sync(t.Context()))
			require.Equal(t, i+1, f.state().Records)
		}
	})
}

func TestFollowerShowsOnlyDurableRecords(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.open()
		s.do("a=1")
		early := s.follower()
		early.catchesUpWith(s)
		s.disk.SetSyncTime(2 * time.Second)
		done := make(chan error, 1)
		go func() { done <- s.try("b=2") }()
		time.Sleep(time.Second)
		require.Equal(t, 1, early.state().Records)
		require.Equal(t, 1, s.follower().state().Records)
		eager := newSite(t, s.disk, s.inSet)
		eager.opts.Log.ReadOnly = true
		eager.opts.ShowUnsynced = true
		eager.open()
		require.Equal(t, 2, eager.state().Records)
		s.disk.SetSyncTime(0)
		require.NoError(t, <-done)
		early.catchesUpWith(s)
	})
}

func TestFollowerReadsTheRecordsThatReplaceDroppedChunks(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.open()
		s.do("a=1")
		early := s.follower()
		var late *site
		s.write = func(w io.Writer) error {
			err := padThen(40<<10, errSave)(w)
			time.Sleep(time.Second)
			late = s.follower()
			return err
		}
		require.ErrorIs(t, s.Save(t.Context()), errSave)
		s.do("b=2")
		for _, f := range []*site{early, late} {
			require.NoError(t, f.Sync(t.Context()))
			require.Equal(t, s.state(), f.state())
		}
	})
}

func TestFollowerThatHasStoppedShowsNoStaleState(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.open()
		f := newSite(t, s.disk, s.inSet)
		f.opts.Log.ReadOnly = true
		f.apply = func(wal.LSN, string) { panic("an older program") }
		f.open()
		s.do("a=1")
		require.ErrorIs(t, f.Sync(t.Context()), machine.ErrApply)
		require.ErrorIs(t, f.View(func(*table) {}), machine.ErrApply)
	})
}

func TestFollowerGoesBackWithARestoredLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, waltest.New(4096), false)
		s.open()
		s.do("a=1", "b=2", "c=3")
		f := s.follower()
		f.catchesUpWith(s)
		s.tamper(func(l *wal.Log) error { return l.TruncateBack(1) })
		s.open()
		s.do("d=4")
		require.NoError(t, f.Sync(t.Context()))
		require.Equal(t, s.state(), f.state())
	})
}

func TestFollowerOpensWhileABatchReplacesChunks(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.open()
		s.do("a=1", row(1, 40_000))
		fail, failed := make(chan error), make(chan error)
		s.write = func(io.Writer) error { return <-fail }
		go func() { failed <- s.Save(t.Context()) }()
		time.Sleep(time.Second)
		f := newSite(t, s.disk, s.inSet)
		f.opts.Log.ReadOnly = true
		f.apply = func(wal.LSN, string) {
			f.apply = nil
			fail <- errSave
			require.ErrorIs(t, <-failed, errSave)
			_, err := s.DoBatch(t.Context(), nil, nil, nil, nil, nil)
			require.NoError(t, err)
		}
		f.open()
		f.catchesUpWith(s)
	})
}
