package vfs

import (
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// burstRig has enough stalled callers to make each further one part of a burst.
type burstRig struct {
	bursts
	results     chan error // for syncAll
	own, shared atomic.Int32
}

func inBurst(t *testing.T, test func(*testing.T, *burstRig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &burstRig{results: make(chan error)}
		r.callers = leastBurst
		r.syncAll = func() error { return <-r.results }
		defer close(r.results)
		test(t, r)
	})
}

func counting(n *atomic.Int32) func() error {
	return func() error {
		n.Add(1)
		return nil
	}
}

func (r *burstRig) begin(callers int) {
	for range callers {
		go r.sync(counting(&r.own), counting(&r.shared))
	}
	synctest.Wait()
}

func (r *burstRig) end(err error) {
	r.results <- err
	synctest.Wait()
}

func TestRoundCoversOnlyTheCallersBeforeIt(t *testing.T) {
	inBurst(t, func(t *testing.T, r *burstRig) {
		r.begin(1)
		r.begin(20)
		r.end(nil)
		require.EqualValues(t, 1, r.shared.Load(), "a sync counts for later writes")
		r.end(nil)
		require.EqualValues(t, 21, r.shared.Load())
		require.Zero(t, r.own.Load())
	})
}

func TestFewSyncsAreNoBurst(t *testing.T) {
	inBurst(t, func(t *testing.T, r *burstRig) {
		r.callers = leastBurst - 2
		r.begin(1)
		require.EqualValues(t, 1, r.own.Load())
	})
}

func TestFailedRoundEndsTheSharing(t *testing.T) {
	inBurst(t, func(t *testing.T, r *burstRig) {
		r.begin(1)
		r.end(syscall.EMFILE)
		require.EqualValues(t, 1, r.own.Load(), "a failed sync counts")
		r.begin(1)
		r.begin(1)
		r.end(syscall.EIO)
		require.EqualValues(t, 3, r.own.Load(), "the next round may hide the error")
	})
}

func TestSlowRoundHoldsNoCaller(t *testing.T) {
	inBurst(t, func(t *testing.T, r *burstRig) {
		r.begin(1)
		r.begin(1)
		time.Sleep(burstPatience)
		r.begin(1)
		require.EqualValues(t, 3, r.own.Load())
		r.end(nil)
		r.begin(1)
		require.EqualValues(t, 4, r.own.Load())

		time.Sleep(burstRest * burstPatience)
		r.begin(1)
		r.end(nil)
		require.EqualValues(t, 1, r.shared.Load())
	})
}

// burstDir returns a file system that only counts its rounds, and an open file in its root.
func burstDir(t *testing.T) (b *burstFS, file File, rounds *atomic.Int32) {
	path := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(path, nil, 0o600))
	var st syscall.Stat_t
	require.NoError(t, syscall.Stat(path, &st))
	rounds = new(atomic.Int32)
	b = &burstFS{root: filepath.Dir(path), device: uint64(st.Dev), bursts: bursts{syncAll: counting(rounds), callers: leastBurst}}
	file, err := b.Open(path, ReadWrite)
	require.NoError(t, err)
	t.Cleanup(func() { file.Close() })
	return b, file, rounds
}

func TestBurstReportsARemovedFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, file, rounds := burstDir(t)
		require.NoError(t, file.Sync())
		require.NoError(t, os.RemoveAll(b.root))
		require.ErrorIs(t, file.Sync(), ErrRemoved)
		require.ErrorIs(t, b.SyncDir(b.root), os.ErrNotExist)
		require.EqualValues(t, 2, rounds.Load())
	})
}

func TestBurstLeavesOutAppendsAndOtherDisks(t *testing.T) {
	b, file, rounds := burstDir(t)
	b.device++
	require.NoError(t, file.Sync())
	require.NoError(t, b.SyncDir(b.root))
	require.Zero(t, rounds.Load(), "the sync of another disk counts")
	require.ErrorIs(t, b.syncAll(), ErrMoved)

	b.device--
	file.SyncsFollow()
	require.NoError(t, file.Sync())
	require.Zero(t, rounds.Load())
}
