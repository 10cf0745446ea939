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

// TestResetTakesNoHarmFromATruncateFrontCalledBeforeIt: both wait for the same sync.
// The truncation drops nothing that is appended after the reset.
func TestResetTakesNoHarmFromATruncateFrontCalledBeforeIt(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncAlways, SyncInterval, SyncNone} {
		synctest.Test(t, func(t *testing.T) {
			g := newGate(memfs.NewMem())
			l := open(t, Options{FS: g, Sync: policy}).fill(60)
			g.shut(t, on(vfs.Sync), nil)
			begin(func() error { return second(l.Append([]byte("hangs in its sync"))) })
			truncated := begin(func() error { return l.TruncateFront(50) })
			reset := begin(func() error { return l.Reset(5) })
			for range 60 {
				require.NoError(t, second(l.AppendAsync([]byte("new"))))
			}
			if h, err := l.Hold("reader", 5); policy == SyncAlways {
				require.NoError(t, err)
				h.Release() // it would bind the truncation
			} else {
				require.ErrorIs(t, err, ErrTruncated, "the truncation has begun")
			}
			g.open()
			require.NoError(t, <-truncated)
			require.NoError(t, <-reset)
			require.NoError(t, l.Sync())
			require.EqualValues(t, 5, l.FirstLSN())
			require.EqualValues(t, 64, l.LastLSN())
			require.Equal(t, "new", string(l.read(5)))
		})
	}
}

// TestSegmentsThatABusyLogDropsAreDeleted never lets the log rest.
func TestSegmentsThatABusyLogDropsAreDeleted(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncAlways, SyncInterval} {
		bubble(t, Options{SegmentSize: small, Sync: policy, SyncEvery: 5 * time.Millisecond}, func(t *testing.T, l *testLog) {
			l.fill(3)
			for range 100 {
				l.batch(1, func(b *Batch) { b.TruncateBack(3) })
				pass(time.Millisecond)
			}
			require.Less(t, len(list(t, l.fs, l.dir)), 20)
		})
	}
}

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
