package vfs_test

import (
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// TestSyncBesideAFailedSyncOfThePoolFails: the Pool syncs a file while Sync begins. The disk reports
// its error once, to whichever is first. No call lies between the steps of Sync, so the test tries often.
func TestSyncBesideAFailedSyncOfThePoolFails(t *testing.T) {
	rounds := scale.Pick(t, 250, 1_000, 1_000, 1_000)
	var failed atomic.Bool
	p := vfs.NewPool(vfs.Wrap(memfs.NewMem(), func(c vfs.Call, do func(int) (int, error)) (int, error) {
		if c.Op == vfs.Sync && !failed.Swap(true) {
			return 0, syscall.EIO
		}
		return do(int(c.Size))
	}), 100)
	var next atomic.Pointer[vfs.PooledFile] // nil again once the Pool is done with it
	var over atomic.Bool
	var wg sync.WaitGroup
	defer wg.Wait()
	defer over.Store(true)
	wg.Go(func() {
		spinUntil(func() bool {
			if f := next.Load(); f != nil {
				f.Suspend()
				next.Store(nil)
			}
			return over.Load()
		})
	})
	for round := range rounds {
		f, err := p.Create("a")
		require.NoError(t, err)
		_, err = f.WriteAt([]byte("A"), 0)
		require.NoError(t, err)
		failed.Store(false)
		next.Store(f.(*vfs.PooledFile))
		for range round % 500 { // another delay in each round
			over.Load()
		}
		require.ErrorIs(t, f.Sync(), syscall.EIO, "round %d", round)
		spinUntil(func() bool { return next.Load() == nil })
		require.NoError(t, f.Close())
		require.NoError(t, p.Remove("a"))
	}
}

// spinUntil calls done until it returns true. It seldom yields, so that it reacts at once.
func spinUntil(done func() bool) {
	for n := 1; !done(); n++ {
		if n%1000 == 0 {
			runtime.Gosched()
		}
	}
}

func TestSyncMakesANewSizeDurableAfterThePoolHasClosedTheFile(t *testing.T) {
	for _, resize := range []func(vfs.File, int64) error{vfs.File.Truncate, vfs.File.Allocate} {
		syncs := 0
		p := vfs.NewPool(vfs.Wrap(memfs.NewMem(), func(c vfs.Call, do func(int) (int, error)) (int, error) {
			if c.Op == vfs.Sync {
				syncs++
			}
			return do(int(c.Size))
		}), 100)
		f, err := p.Create("a")
		require.NoError(t, err)
		require.NoError(t, resize(f, 100))
		for range 2 {
			require.True(t, f.(*vfs.PooledFile).Suspended() || f.(*vfs.PooledFile).Suspend())
			require.NoError(t, f.Sync())
			require.Equal(t, 1, syncs)
		}
	}
}
