package vfs_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// watching returns a Watched that sends the name of each call that has run for a minute.
func watching(t *testing.T) (*vfs.Watched, chan string) {
	dir, err := memfs.NewMem().Lock("LOCK")
	require.NoError(t, err)
	w, stuck := vfs.Watch(dir, "."), make(chan string, 9)
	w.Notify(time.Minute, func(c vfs.Call, _ time.Duration) { stuck <- c.Name })
	return w, stuck
}

func TestWatchedReportsEachOfOverlappingCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, stuck := watching(t)
		began := time.Now()
		quick := vfs.BeginCall(w, vfs.Sync, "quick")
		vfs.BeginCall(w, vfs.Sync, "first")
		time.Sleep(10 * time.Second)
		vfs.EndCall(w, quick)
		vfs.BeginCall(w, vfs.Sync, "second")
		require.Equal(t, 10*time.Second, w.Age())
		require.Equal(t, "first", <-stuck)
		require.Equal(t, time.Minute, time.Since(began))
		require.Equal(t, "second", <-stuck)
		require.Equal(t, 70*time.Second, time.Since(began))

		vfs.BeginCall(w, vfs.Sync, "third")
		require.NoError(t, w.Close())
		time.Sleep(time.Hour)
		require.Empty(t, stuck)
	})
}

func TestIdleWatchedHasNoTimer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := watching(t)
		require.False(t, w.IsArmed())
		require.NoError(t, w.SyncDir("."))
		time.Sleep(30 * time.Second)
		require.NoError(t, w.SyncDir(".")) // it must not put the timer off
		require.True(t, w.IsArmed())
		time.Sleep(30 * time.Second)
		require.False(t, w.IsArmed(), "the timer runs")
	})
}

func TestWatchingAllocatesNothing(t *testing.T) {
	w, _ := watching(t)
	defer w.Close()
	require.Zero(t, testing.AllocsPerRun(100, func() { vfs.EndCall(w, vfs.BeginCall(w, vfs.Sync, "file")) }))
}
