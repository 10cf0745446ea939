package wal

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal/internal/tail"
)

// TestQueueIsBoundedInAppendsToo orders barriers, which have no bytes, while a sync
// hangs: at some point ordering waits.
func TestQueueIsBoundedInAppendsToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGate(memfs.NewMem())
		l := open(t, Options{FS: g}).fill(1)
		g.shut(t, on(vfs.Sync), nil)
		begin(func() error { return second(l.Append([]byte("hangs in its sync"))) })
		var ordered atomic.Int64
		go func() {
			var b Batch
			for range 2 * queueOps {
				if _, err := l.AppendBatchAsync(&b); err != nil {
					return
				}
				ordered.Add(1)
			}
		}()
		synctest.Wait()
		require.EqualValues(t, queueOps, ordered.Load())
		g.open()
		synctest.Wait()
		require.EqualValues(t, 2*queueOps, ordered.Load())
		require.Less(t, queueOps*int(unsafe.Sizeof(tail.Op{})), 4<<20)
	})
}

// Batches that need the whole queue wait for the group that is being written and for the
// appends that waited before them; the others wait for them. Nobody waits for more than a few
// writes, however many append beside it.
func TestLargeBatchesAndSmallAppendsStarveNobody(t *testing.T) {
	t.Parallel()
	const small, large, most = 8, 2, 12
	for _, policy := range sample(t, 2, []SyncPolicy{SyncAlways, SyncNone}) {
		for name, appends := range map[string]func(l *Log) error{
			"Append":      func(l *Log) error { return second(l.Append(make([]byte, 16<<10))) },
			"AppendAsync": func(l *Log) error { return second(l.AppendAsync(make([]byte, 16<<10))) },
		} {
			t.Run(name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					write := make(chan struct{})
					l := open(t, Options{Sync: policy, SegmentSize: 64 << 20, FS: intercept(memfs.NewMem(), func(c vfs.Call) error {
						if c.Op == vfs.WriteAt && c.Size >= 1000 && c.Off >= 4096 {
							<-write // the write of a group ends when the test says so
						}
						return nil
					})})
					var writes atomic.Int64
					var last [small + large]atomic.Int64 // of the writes, when each had its last append done
					var stop atomic.Bool
					var wg sync.WaitGroup
					defer func() { // also after a failure
						stop.Store(true)
						close(write)
						wg.Wait()
					}()
					for i := range last {
						wg.Go(func() {
							var b Batch
							if i >= small {
								b.Add(make([]byte, 5<<20))
							}
							for !stop.Load() {
								if i < small {
									require.NoError(t, appends(l.Log))
								} else {
									require.NoError(t, second(l.AppendBatch(&b)))
								}
								last[i].Store(writes.Load())
							}
						})
					}
					for writes.Load() < scale.Pick[int64](t, 16, 40, 40, 40) {
						synctest.Wait()
						for i := range last {
							require.LessOrEqual(t, writes.Load()-last[i].Load(), int64(most), "appender %d has waited for so many writes", i)
						}
						writes.Add(1)
						write <- struct{}{}
					}
				})
			})
		}
	}
}

// TestAppendsThatWaitForRoomAreReleased fills the queue while the disk hangs,
// and then closes the log or fails the write.
func TestAppendsThatWaitForRoomAreReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := openClocked(t, Options{})
		l.slow(time.Second)
		go l.Append([]byte("leads"))
		synctest.Wait()
		big := make([]byte, queueSize/2)
		var wg sync.WaitGroup
		errs := make(chan error, 10)
		for range 6 {
			wg.Go(func() { _, err := l.AppendAsync(big); errs <- err })
		}
		synctest.Wait()
		require.Less(t, len(errs), 6, "nobody waits for room")
		require.NoError(t, l.Close())
		wg.Wait()
		closed := 0
		for range 6 {
			if err := <-errs; err != nil {
				require.ErrorIs(t, err, ErrClosed)
				closed++
			}
		}
		require.Equal(t, LSN(2+6-closed), l.LastLSN())
	})
}

// Appends that nobody waits for.

func TestAsyncIsHandedOverWithinAMillisecond(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncInterval, SyncNone} {
		bubble(t, Options{Sync: policy}, func(t *testing.T, l *testLog) {
			l.async("a")
			require.Zero(t, l.LastLSN(), "nobody waits for it")
			require.NotZero(t, l.Stats().QueuedBytes)
			pass(time.Millisecond)
			synctest.Wait()
			require.Equal(t, LSN(1), l.LastLSN())
			require.Zero(t, l.Stats().QueuedBytes)
			l.killed().is(1, 1)
		})
	}
}

func TestAsyncIsSyncedWithinTenMilliseconds(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, l *testLog) {
		l.async("a")
		pass(time.Millisecond)
		synctest.Wait()
		require.Zero(t, l.LastLSN(), "handed over is not visible yet")
		require.Zero(t, l.Stats().QueuedBytes)
		pass(10 * time.Millisecond)
		synctest.Wait()
		require.Equal(t, LSN(1), l.DurableLSN())
		require.Equal(t, LSN(1), l.LastLSN())
		require.EqualValues(t, 1, l.Stats().Syncs)
	})
}

func TestAsyncIsSyncedWithinSyncEvery(t *testing.T) {
	bubble(t, Options{Sync: SyncInterval, SyncEvery: 3 * time.Second}, func(t *testing.T, l *testLog) {
		for i := range 6 { // later appends do not put it off
			l.async("a")
			pass(500 * time.Millisecond)
			require.Equal(t, LSN(i+1), l.LastLSN())
		}
		pass(time.Millisecond)
		synctest.Wait()
		require.Equal(t, LSN(6), l.DurableLSN())
	})
}

func TestAsyncWaitsOnlyWhileTheBufferIsFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGate(memfs.NewMem())
		l := open(t, Options{FS: g})
		g.shut(t, onFile(vfs.Sync, segment1), nil)
		leads := l.async("a")
		begin(func() error { return leads.Wait(ctx) })
		half := make([]byte, queueSize/2-1024)
		ordered := 0
		done := begin(func() (err error) {
			for ; ordered < 4 && err == nil; ordered++ {
				_, err = l.AppendAsync(half)
			}
			return err
		})
		require.Equal(t, 2, ordered, "the third does not fit")
		g.open()
		require.NoError(t, <-done)
		require.NoError(t, l.Sync())
		require.Equal(t, LSN(5), l.LastLSN())
	})
}

func TestDataIsCopiedWhenAppendAsyncReturns(t *testing.T) {
	l := open(t, Options{})
	data := []byte("before")
	p, err := l.AppendAsync(data)
	require.NoError(t, err)
	copy(data, "AFTER!")
	require.NoError(t, p.Wait(ctx))
	got, err := l.Read(1, nil)
	require.NoError(t, err)
	require.Equal(t, "before", string(got))
}
