package queue_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/queue"
	"github.com/tidemark/tidemark/wal/waltest"
)

func TestRefuseNamesTheSlowestConsumer(t *testing.T) {
	run(t, queue.Options{MaxBytes: 110_000, WhenFull: queue.Refuse}, func(t *testing.T, r *rig) {
		r.consumer("slow")
		require.Equal(t, 10, r.fill(10_000, queue.ErrFull))
		r.drain("fast")
		r.restart()
		require.ErrorContains(t, r.tryPut(1, 10_000), `exceed MaxBytes, 110000; consumer "slow" needs item 1`)
		require.ErrorIs(t, r.tryPut(11, 10_000), wal.ErrTooLarge)
		r.ack("slow", r.next("slow").ID)
		require.Equal(t, 1, r.fill(10_000, queue.ErrFull))
		require.EqualValues(t, 2, r.stats().Refused)
	})
}

func TestBlockedPutsGoOnInTheirOrder(t *testing.T) {
	run(t, queue.Options{MaxBytes: 10_000}, func(t *testing.T, r *rig) {
		r.put(1, 5000)
		ctx, cancel := context.WithCancel(t.Context())
		impatient := r.blockedPut(ctx, 6000)
		large := r.blockedPut(t.Context(), 9900)
		small := r.blockedPut(t.Context(), 500)
		require.Equal(t, 3, r.stats().Blocked)
		cancel()
		err := <-impatient
		require.ErrorIs(t, err, queue.ErrFull)
		require.ErrorIs(t, err, context.Canceled)
		for _, size := range []int{5000, 9900, 500} {
			item := r.next("a")
			require.Len(t, item.Data, size)
			r.ack("a", item.ID)
		}
		require.NoError(t, errors.Join(<-large, <-small))
	})
}

func TestCloseEndsAPutThatMeasuresTheItems(t *testing.T) {
	run(t, queue.Options{MaxBytes: 1 << 20, Log: wal.Options{SegmentSize: 16 << 10}}, func(t *testing.T, r *rig) {
		for range 30 { // only a measurement reads all these segments
			r.put(1, 10_000)
		}
		require.NoError(t, r.Close())
		var holdsRead atomic.Bool
		release := make(chan struct{})
		r.opts.Log.FS = vfs.Wrap(r.disk.FS(), func(c vfs.Call, do func(int) (int, error)) (int, error) {
			if c.Op == vfs.ReadAt && holdsRead.Swap(false) {
				<-release
			}
			return do(int(c.Size))
		})
		q, err := queue.Open("queue", &r.opts)
		require.NoError(t, err)
		r.Queue = q
		pass(time.Second) // the background goes to sleep

		holdsRead.Store(true)
		put := r.blockedPut(t.Context(), 1) // the first one measures
		closed := blocked(t, r.Close)
		close(release)
		require.ErrorIs(t, <-put, wal.ErrClosed)
		require.NoError(t, <-closed)
	})
}

func TestDropOldestCountsWhatEachConsumerLost(t *testing.T) {
	run(t, queue.Options{MaxBytes: 110_000, WhenFull: queue.DropOldest}, func(t *testing.T, r *rig) {
		r.put(4, 10_000)
		r.take("a")
		r.take("b")
		r.ack("a", 2, 3)
		r.ack("b", 3)
		for range 196 {
			r.put(1, 10_000)
			synctest.Wait()
			require.LessOrEqual(t, r.stats().Bytes, r.opts.MaxBytes)
			require.LessOrEqual(t, r.disk.Used(), r.opts.MaxBytes+5*64<<10+424<<10)
		}
		r.ack("a", 1)
		r.restart()
		s := r.stats()
		require.Equal(t, []uint64{189, 188, 189}, []uint64{s.Dropped, s.Consumers[0].Dropped, s.Consumers[1].Dropped})
		require.Equal(t, span(191, 200), r.take("a"))
		require.Contains(t, r.logs.String(), "total=189")
	})
}

func TestAFailedPutDropsNothing(t *testing.T) {
	run(t, queue.Options{MaxBytes: 500_000, WhenFull: queue.DropOldest}, func(t *testing.T, r *rig) {
		r.put(1, 300_000)
		r.disk.SetLimit(r.disk.Used())
		require.ErrorIs(t, r.tryPut(1, 400_000), wal.ErrNoSpace)
		require.Equal(t, ids{1}, r.take("a"))
	})
}

func TestItemsExpire(t *testing.T) {
	run(t, queue.Options{MaxAge: time.Hour, WhenFull: queue.DropOldest}, func(t *testing.T, r *rig) {
		for range 6 {
			r.put(10, 10)
			pass(15*time.Minute + time.Second)
		}
		require.EqualValues(t, 30, r.stats().Dropped, "without a consumer or a Put")
		pass(time.Until(r.stats().Oldest.Add(time.Hour + 1)))
		require.EqualValues(t, 41, r.next("a").ID, "before the background has looked")
		require.NoError(t, r.Close())
		pass(20 * time.Minute)
		r.open()
		require.Equal(t, span(51, 60), r.take("a"))
		require.EqualValues(t, 50, r.stats().Dropped)
	})
}

func TestAnOldItemHoldsBackNewOnes(t *testing.T) {
	run(t, queue.Options{MaxAge: time.Hour, WhenFull: queue.Refuse}, func(t *testing.T, r *rig) {
		for range 2 {
			r.put(1, 10)
			pass(40 * time.Minute)
		}
		require.ErrorContains(t, r.tryPut(1, 10), "older than MaxAge, 1h0m0s; the queue has no consumer")
		r.ack("a", r.next("a").ID)
		r.put(1, 10)
		require.Equal(t, ids{2, 3}, r.drain("a"))
		pass(2 * time.Hour)
		r.put(1, 10)
	})
}

func TestAnItemFromTheFutureExpiresWithALaterOne(t *testing.T) {
	o := queue.Options{MaxAge: time.Hour, WhenFull: queue.DropOldest}
	var before *waltest.State
	run(t, queue.Options{}, func(t *testing.T, r *rig) {
		pass(1000 * time.Hour)
		r.put(3, 10)
		require.NoError(t, r.Close())
		before = r.disk.State()
	})
	run(t, o, func(t *testing.T, r *rig) { // each bubble begins at the same time
		r.Close()
		r.disk = before.Newest().Disk()
		r.open()
		pass(time.Minute)
		r.put(1, 10)
		require.Zero(t, r.stats().Dropped)
		pass(61 * time.Minute)
		require.EqualValues(t, 4, r.stats().Dropped)
	})
}
