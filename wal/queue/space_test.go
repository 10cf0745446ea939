package queue_test

import (
	"errors"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/queue"
	"github.com/tidemark/tidemark/wal/waltest"
)

func TestSpaceComesBackOnceNoConsumerNeedsIt(t *testing.T) {
	for name, end := range map[string]func(*rig){
		"acknowledged": func(r *rig) { r.drain("slow") },
		"deleted":      func(r *rig) { require.NoError(r.t, r.DeleteConsumer("slow")) },
		"before a crash": func(r *rig) {
			r.drain("slow")
			require.NoError(r.t, r.Sync())
			r.crash()
		},
	} {
		run(t, queue.Options{}, func(t *testing.T, r *rig) {
			r.consumer("slow")
			for range 12 {
				r.put(1, 200_000)
			}
			r.drain("fast")
			pass(time.Minute)
			require.EqualValues(t, 1, r.Log().FirstLSN())
			end(r)
			pass(5 * time.Second)
			require.EqualValues(t, 13, r.Log().FirstLSN(), name)
			require.Len(t, r.Log().Segments(), 1, name)
			require.Less(t, r.Log().Segments()[0].Size, int64(8<<10), name)
			r.disk.Trace()
			pass(time.Hour)
			require.Empty(t, r.disk.Trace(), "an idle queue")
		})
	}
}

func TestAFullDiskDrainsAndFillsAgain(t *testing.T) {
	run(t, queue.Options{}, func(t *testing.T, r *rig) {
		r.disk.SetLimit(1 << 20)
		r.consumer("a")
		for round := range 4 {
			n := r.fill(4000, wal.ErrNoSpace)
			require.Greater(t, n, 60)
			if round%2 == 1 {
				r.crash()
			}
			for range n {
				r.ack("a", r.next("a").ID)
				require.NoError(t, r.Sync())
			}
		}
	})
}

func TestAQueueOfOneSegmentDrainsAfterAnotherProgramFilledTheDisk(t *testing.T) {
	for _, between := range []func(*rig){func(*rig) {}, (*rig).crash} {
		run(t, queue.Options{}, func(t *testing.T, r *rig) {
			r.consumer("a")
			r.disk.SetLimit(r.disk.Used())
			n := r.fill(1000, wal.ErrNoSpace)
			between(r)
			r.ack("a", r.take("a")[1:]...)
			require.NoError(t, r.Sync())
			between(r)
			r.ack("a", 1)
			r.put(1, 1000)
			require.Equal(t, span(n+1, n+1), r.take("a"))
		})
	}
}

func TestAcknowledgementsFreeSpaceWhenNoLedgerFits(t *testing.T) {
	run(t, queue.Options{Log: wal.Options{SegmentSize: 16 << 10}}, func(t *testing.T, r *rig) {
		r.consumer("a")
		for range 10 {
			r.put(1, 10_000)
		}
		require.NoError(t, errors.Join(r.Close(), r.disk.Remove("queue/LEDGER")))
		r.disk.SetLimit(1)
		r.open()
		r.take("a")
		r.ack("a", 1, 2, 3, 4, 5, 9)
		require.ErrorIs(t, r.Sync(), wal.ErrNoSpace)
		_, err := r.Consumer("b")
		require.ErrorIs(t, err, wal.ErrNoSpace)
		require.Len(t, r.stats().Consumers, 1)
		r.crash()
		require.Equal(t, span(6, 10), r.take("a"))

		r.ack("a", 9)
		pass(time.Second)
		require.Contains(t, r.logs.String(), "cannot save the acknowledgements")
		r.disk.SetLimit(0)
		pass(2 * time.Second)
		r.crash()
		require.Equal(t, ids{6, 7, 8, 10}, r.take("a"))
	})
}

func TestSyncSucceedsAmongRefusedPuts(t *testing.T) {
	run(t, queue.Options{}, func(t *testing.T, r *rig) {
		r.disk.SetLimit(1 << 20)
		r.fill(4000, wal.ErrNoSpace)
		taken := r.take("a")
		r.disk.SetSyncTime(time.Millisecond)
		var producers sync.WaitGroup
		defer producers.Wait()
		for _, id := range taken[1:40] {
			for range 8 {
				producers.Go(func() { assert.ErrorIs(t, r.tryPut(2, 20_000), wal.ErrNoSpace) })
			}
			r.ack("a", id)
			require.NoError(t, r.Sync())
		}
	})
}

func TestAQueueThatOpensOnAFullDiskFreesItsLastSegment(t *testing.T) {
	run(t, queue.Options{}, func(t *testing.T, r *rig) {
		r.consumer("a")
		r.put(1, 3<<20)
		require.NoError(t, r.Close())
		r.disk.SetLimit(r.disk.Used())
		r.open()
		r.drain("a")
		pass(5 * time.Second)
		require.Less(t, r.disk.Used(), int64(1<<20))
	})
}

func TestSpaceComesBackAfterAHold(t *testing.T) {
	run(t, queue.Options{Log: wal.Options{SegmentSize: 8 << 10}}, func(t *testing.T, r *rig) {
		hold, err := r.Log().Hold("reader", 1)
		require.NoError(t, err)
		for range 5 {
			r.put(1, 3000)
		}
		r.drain("a")
		pass(time.Minute)
		holds, err := r.disk.ReadFile("queue/HOLDS")
		require.NoError(t, err)
		require.Contains(t, string(holds), "reader")
		hold.Release()
		pass(2 * time.Second)
		require.EqualValues(t, 6, r.Log().FirstLSN())
	})
}

func TestAFailedSaveInTheBackgroundFailsNoPut(t *testing.T) {
	run(t, queue.Options{}, func(t *testing.T, r *rig) {
		r.put(1, 10)
		r.drain("a")
		r.disk.Fail(waltest.Fault{Err: syscall.ENOSPC, Match: func(c waltest.Call) bool {
			return c.Op == waltest.Write && c.Size > segment.GroupHeaderSize && strings.HasSuffix(c.Name, ".seg")
		}})
		pass(time.Second)
		require.Positive(t, r.Log().Stats().NoSpace)
		r.put(1, 10)
	})
}
