package vfs

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// watching returns a Watched that sends the name of each call that has run for a minute.
func watching(t *testing.T) (*Watched, chan string) {
	dir, err := NewMem().Lock("LOCK")
	require.NoError(t, err)
	w, stuck := Watch(dir, "."), make(chan string, 9)
	w.Notify(time.Minute, func(c Call, _ time.Duration) { stuck <- c.Name })
	return w, stuck
}

func (w *Watched) isArmed() bool {
	synctest.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.armed
}

func TestWatchedReportsEachOfOverlappingCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, stuck := watching(t)
		began := time.Now()
		quick := w.begin(Sync, "quick")
		w.begin(Sync, "first")
		time.Sleep(10 * time.Second)
		w.end(quick)
		w.begin(Sync, "second")
		require.Equal(t, 10*time.Second, w.Age())
		require.Equal(t, "first", <-stuck)
		require.Equal(t, time.Minute, time.Since(began))
		require.Equal(t, "second", <-stuck)
		require.Equal(t, 70*time.Second, time.Since(began))

		w.begin(Sync, "third")
		require.NoError(t, w.Close())
		time.Sleep(time.Hour)
		require.Empty(t, stuck)
	})
}

func TestIdleWatchedHasNoTimer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := watching(t)
		require.False(t, w.isArmed())
		require.NoError(t, w.SyncDir("."))
		time.Sleep(30 * time.Second)
		require.NoError(t, w.SyncDir(".")) // it must not put the timer off
		require.True(t, w.isArmed())
		time.Sleep(30 * time.Second)
		require.False(t, w.isArmed(), "the timer runs")
	})
}

func TestWatchingAllocatesNothing(t *testing.T) {
	w, _ := watching(t)
	defer w.Close()
	require.Zero(t, testing.AllocsPerRun(100, func() { w.end(w.begin(Sync, "file")) }))
}
