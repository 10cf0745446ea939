package wal

import (
	"context"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal/internal/commit"
)

// TestWaitDurableWaitsForOneRecord: not for appends that came after it.
func TestWaitDurableWaitsForOneRecord(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncAlways, SyncInterval, SyncNone} {
		synctest.Test(t, func(t *testing.T) {
			l := open(t, Options{FS: slow(memfs.NewMem(), onSegments(vfs.Sync), time.Second), Sync: policy, SyncEvery: time.Hour, gatherOff: true}).fill(1)
			require.NoError(t, l.Sync())
			began := time.Now()
			require.NoError(t, l.WaitDurable(ctx, 1))
			require.Zero(t, time.Since(began), "it was durable")
			l.async("2")
			waits := begin(func() error { return l.WaitDurable(ctx, 2) })
			pass(time.Millisecond)
			l.async("3")
			require.NoError(t, <-waits)
			require.Less(t, time.Since(began), 1100*time.Millisecond, "the time of one sync")
			require.Equal(t, LSN(2), l.DurableLSN())
			require.NoError(t, l.WaitDurable(ctx, 3))
			require.Less(t, time.Since(began), 2100*time.Millisecond)

			failsWith(t, l.WaitDurable(ctx, 4), ErrNotFound, "LSN 4")
			ended, cancel := context.WithTimeout(ctx, time.Millisecond)
			defer cancel()
			l.async("4")
			require.ErrorIs(t, l.WaitDurable(ended, 4), context.DeadlineExceeded)
			require.NoError(t, l.TruncateFront(3))
			require.NoError(t, l.WaitDurable(ctx, 1), "dropped")
		})
	}
}

// TestWaitDurableIsAboutTheRecordThatHasTheLSNNow: a truncation is under way, and gives the LSN of
// a durable record to another one.
func TestWaitDurableIsAboutTheRecordThatHasTheLSNNow(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncAlways, SyncInterval} {
		synctest.Test(t, func(t *testing.T) {
			l := open(t, Options{FS: slow(memfs.NewMem(), onSegments(vfs.Sync), time.Second), Sync: policy, gatherOff: true}).fill(9)
			require.NoError(t, l.Sync())
			b := newBatch("new")
			b.TruncateBack(4)
			p, err := l.AppendBatchAsync(b)
			require.NoError(t, err)
			began := time.Now()
			require.NoError(t, l.WaitDurable(ctx, 5))
			require.NotZero(t, time.Since(began))
			require.NoError(t, p.Wait(ctx))
			require.Equal(t, "new", string(first(l.Read(5, nil))))
			failsWith(t, l.WaitDurable(ctx, 6), ErrNotFound)
		})
	}
}

// TestWaitDurableWaitsForAResetThatSkipsTheLSN: no record had it, or another truncation drops that
// one first.
func TestWaitDurableWaitsForAResetThatSkipsTheLSN(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncAlways, SyncInterval} {
		for lsn, dropped := range map[LSN]bool{33: false, 7: true} {
			synctest.Test(t, func(t *testing.T) {
				l := open(t, Options{FS: slow(memfs.NewMem(), onSegments(vfs.Sync), time.Second), Sync: policy, gatherOff: true}).fill(9)
				require.NoError(t, l.Sync())
				b := newBatch()
				if dropped {
					b.TruncateBack(4)
					require.NoError(t, second(l.AppendBatchAsync(b)))
				}
				b.TruncateAll(34)
				require.NoError(t, second(l.AppendBatchAsync(b)))
				require.NoError(t, l.WaitDurable(ctx, lsn))
				first, last := l.Bounds()
				require.Equal(t, [2]LSN{34, 33}, [2]LSN{first, last})
				require.Equal(t, LSN(33), l.DurableLSN())
			})
		}
	}
}

// TestWaitDurableReportsTheLossOfItsOwnRecordAlone: the next append does not fit on the disk.
func TestWaitDurableReportsTheLossOfItsOwnRecordAlone(t *testing.T) {
	for _, taken := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			mem := memfs.NewMem()
			l := open(t, Options{FS: slow(mem, onSegments(vfs.Sync), time.Second), SegmentSize: small, firstSegment: small, gatherOff: true}).fill(1)
			pass(10 * time.Second)
			mem.SetLimit(1)
			go l.Append([]byte("leads"))
			synctest.Wait()
			l.async("kept")
			lost := l.async(string(make([]byte, 3*small)))
			if taken {
				pass(time.Second + time.Millisecond) // now a leader has both
			}
			require.NoError(t, l.WaitDurable(ctx, lost.First-1))
			require.ErrorIs(t, lost.Wait(ctx), ErrNoSpace)
		})
	}
}

func TestWaitDurableOfALostRecordFails(t *testing.T) {
	bubble(t, Options{SegmentSize: small, firstSegment: small}, func(t *testing.T, l *testLog) {
		l.fill(2)
		pass(time.Second)
		l.memory().SetLimit(1)
		require.NoError(t, second(l.AppendAsync(make([]byte, 3*small))))
		require.ErrorIs(t, l.WaitDurable(ctx, 3), ErrNoSpace)
		require.ErrorIs(t, l.WaitDurable(ctx, 3), ErrNotFound)
	})
	synctest.Test(t, func(t *testing.T) {
		l, f := faultyLog(t, Options{})
		l.fill(1)
		f.Set(memfs.Fault{Match: onSegments(vfs.Sync), Err: syscall.EIO})
		l.async("lost")
		require.ErrorIs(t, l.WaitDurable(ctx, 2), ErrUnknownOutcome)
		require.NoError(t, l.WaitDurable(ctx, 1))
	})
}

// TestWaitDurableOfAFailedLogFails: the log has failed before the call, when it wrote the record.
func TestWaitDurableOfAFailedLogFails(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncAlways, SyncInterval} {
		synctest.Test(t, func(t *testing.T) {
			l, f := faultyLog(t, Options{Sync: policy})
			l.fill(1)
			require.NoError(t, l.Sync())
			f.Set(memfs.Fault{Match: onSegments(vfs.WriteAt), Err: syscall.EIO})
			lost := l.async("lost")
			require.ErrorIs(t, lost.Wait(ctx), ErrUnknownOutcome)
			require.ErrorIs(t, l.WaitDurable(ctx, lost.First), ErrUnknownOutcome)
			require.NoError(t, l.WaitDurable(ctx, 1))
		})
	}
}

// TestWaitDurableAfterAFailure: neither an append that was being written nor a later one is
// reported as durable, even if its LSN is that of an older record.
func TestWaitDurableAfterAFailure(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncAlways, SyncInterval, SyncNone} {
		for _, failing := range []vfs.Op{vfs.WriteAt, vfs.Sync} {
			for _, truncates := range []bool{false, true} {
				synctest.Test(t, func(t *testing.T) {
					l, disk := faultyLog(t, Options{Sync: policy})
					l.fill(4)
					require.NoError(t, l.Sync())
					disk.Set(memfs.Fault{Match: onSegments(failing), Sticky: true})
					b, next := newBatch("new"), LSN(5)
					if truncates {
						b.TruncateBack(1)
						next = 2
					}
					p, err := l.AppendBatchAsync(b)
					require.NoError(t, err)
					l.async("after it")
					require.ErrorIs(t, p.Wait(ctx), ErrFailed)
					require.ErrorIs(t, l.WaitDurable(ctx, next), ErrUnknownOutcome)
					require.ErrorIs(t, l.WaitDurable(ctx, next+1), ErrUnknownOutcome)
					if !truncates {
						require.NoError(t, l.WaitDurable(ctx, 4), "it was durable before")
					}
				})
			}
		}
	}
}

// TestWaitDurableAfterManyLosses: the log has forgotten which appends it has lost, but not that the
// record is durable. A truncation is under way, which may give its LSN to another record.
func TestWaitDurableAfterManyLosses(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, l *testLog) {
		l.fill(2)
		l.memory().SetLimit(1)
		var b Batch
		b.TruncateAll(1)
		for range commit.MaxLosses + 2 {
			p, err := l.AppendBatchAsync(&b)
			if err == nil {
				require.ErrorIs(t, p.Wait(ctx), ErrNoSpace)
			}
			_ = l.Sync()
		}
		l.memory().SetLimit(0)
		b.Reset()
		b.TruncateBack(1)
		require.NoError(t, second(l.AppendBatchAsync(&b)))
		require.NoError(t, l.WaitDurable(ctx, 1))
	})
}
