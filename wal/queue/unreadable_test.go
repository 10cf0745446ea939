package queue_test

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/format/queuefmt"
	"github.com/tidemark/tidemark/internal/testkit/codectest"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/queue"
	"github.com/tidemark/tidemark/wal/waltest"
)

const page = 4096

// failPages makes each read and write fail that touches a page with one of these offsets. That lasts until a crash.
func (r *rig) failPages(path string, offsets ...int64) {
	r.disk.Fail(waltest.Fault{Sticky: true, Match: func(c waltest.Call) bool {
		return (c.Op == waltest.Read || c.Op == waltest.Write) && c.Name == path && slices.ContainsFunc(offsets, func(off int64) bool {
			return c.Off/page <= off/page && off/page*page < c.Off+c.Size
		})
	}})
}

// takeAround gets the items of a consumer up to its second ReadError in a row, and returns that error.
func (r *rig) takeAround(name string) (all ids, e *queue.ReadError) {
	r.t.Helper()
	for {
		_, got, err := takeAll(r.Queue, name)
		require.ErrorAs(r.t, err, &e)
		all = append(all, got...)
		if len(got) == 0 {
			_, got, err = takeAll(r.Queue, name)
			require.ErrorAs(r.t, err, &e)
			return append(all, got...), e
		}
	}
}

// A trouble leaves a closed queue with 60 items of 1,000 bytes, and makes some from item first on unreadable. It returns a
// function that ends the trouble.
type trouble func(r *rig, first int) (heal func())

func badSector(r *rig, first int) func() {
	for range 60 {
		r.put(1, 1000)
	}
	segments := r.Log().Segments()
	require.NoError(r.t, r.Close())
	for _, s := range segments {
		content, err := r.disk.ReadFile(s.Path)
		require.NoError(r.t, err)
		if at := bytes.Index(content, fmt.Appendf(nil, "<%d>", first)); at >= 0 {
			r.failPages(s.Path, int64(at))
			break
		}
	}
	return r.disk.Heal
}

func missingKey(r *rig, first int) func() {
	keys := codectest.NewKeys()
	use := func(numbers ...byte) {
		require.NoError(r.t, r.Close())
		keys.Set(numbers...)
		codec, err := wal.NewCodec(wal.CodecOptions{Keys: keys.Get})
		require.NoError(r.t, err)
		r.opts.Log.Codec = codec
		r.open()
	}
	require.NoError(r.t, errors.Join(r.Close(), r.disk.RemoveAll("queue")))
	use(1)
	for id := 1; id <= 60; id++ {
		switch id {
		case first:
			use(1, 2)
		case first + 5:
			use(2, 1)
		}
		r.put(1, 1000)
	}
	use(1)
	require.NoError(r.t, r.Close())
	return func() {
		keys.Set(2, 1)
		pass(time.Second) // until the codec asks again
	}
}

func withEachTrouble(t *testing.T, o queue.Options, first int, test func(t *testing.T, r *rig, heal func())) {
	o.Log.SegmentSize = 16 << 10
	for name, begin := range map[string]trouble{"sector": badSector, "key": missingKey} {
		t.Run(name, func(t *testing.T) {
			run(t, o, func(t *testing.T, r *rig) {
				heal := begin(r, first)
				r.open()
				test(t, r, heal)
			})
		})
	}
}

func TestUnreadableItemsStayAndStopNoOthers(t *testing.T) {
	withEachTrouble(t, queue.Options{}, 20, func(t *testing.T, r *rig, heal func()) {
		got, e := r.takeAround("a")
		require.Equal(t, span(1, 60), slices.Sorted(slices.Values(slices.Concat(got, e.IDs))))
		require.LessOrEqual(t, len(e.IDs), 5)
		require.ErrorContains(t, e, ".seg")
		require.Regexp(t, `level=ERROR.*cannot read an item.*\.seg`, r.logs.String())
		s := r.stats().Consumers[0]
		require.Equal(t, []any{len(e.IDs), e.Error(), 0}, []any{s.Unreadable, s.ReadErr.Error(), s.Delayed})

		r.ack("a", got...)
		r.restart()
		r.put(1, 10)
		got, again := r.takeAround("a")
		require.Equal(t, ids{61}, got)
		require.Equal(t, e.IDs, again.IDs)

		heal()
		require.Equal(t, 1, r.next("a").Attempts)
		require.Equal(t, e.IDs[1:], r.drain("a"))
		s = r.stats().Consumers[0]
		require.Equal(t, []any{0, nil, uint64(0)}, []any{s.Unreadable, s.ReadErr, s.Damaged})
	})
}

func TestAckGivesUpOnlyTheUnreadableItems(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		withEachTrouble(t, queue.Options{}, 20, func(t *testing.T, r *rig, heal func()) {
			r.consumer("b")
			got, e := r.takeAround("a")
			require.ErrorContains(t, e, "pass ReadError.IDs to Consumer.Ack")
			if restarts {
				r.restart()
			}
			r.ack("a", e.IDs...)
			r.restart()
			require.Equal(t, got, r.take("a"), "the earlier pending items too")
			require.EqualValues(t, len(e.IDs), r.stats().Consumers[0].Damaged)
			heal()
			require.Equal(t, span(1, 60), r.take("b"))
		})
	}
}

func TestAConsumerInStrictOrderWaitsAtAnUnreadableItem(t *testing.T) {
	withEachTrouble(t, queue.Options{MaxPending: 1}, 20, func(t *testing.T, r *rig, _ func()) {
		for _, id := range span(1, 60) {
			if item, err := r.consumer("a").Next(t.Context()); err == nil {
				require.Equal(t, id, item.ID)
			} else {
				got, e := r.takeAround("a")
				require.Empty(t, got)
				require.Equal(t, ids{id}, e.IDs)
			}
			r.ack("a", id)
		}
		require.NotZero(t, r.stats().Consumers[0].Damaged)
	})
}

func TestABusyConsumerTriesUnreadableItemsOnceAMinute(t *testing.T) {
	withEachTrouble(t, queue.Options{}, 20, func(t *testing.T, r *rig, heal func()) {
		_, e := r.takeAround("a")
		heal()
		r.put(2, 10)
		require.EqualValues(t, 61, r.next("a").ID)
		pass(time.Minute)
		require.Equal(t, append(e.IDs, 62), r.take("a"))
	})
}

func TestAnItemThatIsDroppedDuringItsFailedReadStopsNothing(t *testing.T) {
	run(t, queue.Options{Log: wal.Options{SegmentSize: 16 << 10}}, func(t *testing.T, r *rig) {
		for range 30 {
			r.put(1, 1000)
		}
		c := r.consumer("a")
		first := r.Log().Segments()[0]
		r.disk.Fail(waltest.Fault{Sticky: true, Match: func(call waltest.Call) bool {
			return call.Op == waltest.Read && call.Name == first.Path && c.DropBefore(30) == nil
		}})
		require.Equal(t, ids{30}, r.take("a"))
	})
}

func TestGoroutinesThatShareAConsumerGetEachItemOnce(t *testing.T) {
	withEachTrouble(t, queue.Options{MaxPending: 8}, 20, func(t *testing.T, r *rig, heal func()) {
		c := r.consumer("a")
		got := make(chan queue.ID, 100)
		var workers sync.WaitGroup
		for range 4 {
			workers.Go(func() {
				_ = ship(t.Context(), c, func(item queue.Item) error { // until Close
					got <- item.ID
					return nil
				})
			})
		}
		pass(10 * time.Second)
		require.Equal(t, 60, len(got)+r.stats().Consumers[0].Unreadable)
		require.Less(t, len(got), 60)
		heal()
		pass(2 * time.Second)
		require.Zero(t, c.Lag())
		require.Len(t, got, 60)
		require.NoError(t, r.Close())
		workers.Wait()
	})
}

func TestMaxBytesHoldsBesideUnreadableItems(t *testing.T) {
	for _, first := range []int{1, 20} {
		withEachTrouble(t, queue.Options{MaxBytes: 100_000, WhenFull: queue.Refuse}, first, func(t *testing.T, r *rig, _ func()) {
			require.InDelta(t, 30, r.fill(1000, queue.ErrFull), 6)
			r.requireBlock()
			require.NotZero(t, r.stats().Oldest)
		})
		withEachTrouble(t, queue.Options{MaxBytes: 100_000, WhenFull: queue.DropOldest}, first, func(t *testing.T, r *rig, _ func()) {
			r.put(1, 1000)
			require.Zero(t, r.stats().Dropped)
			for range 150 {
				r.put(1, 1000)
				require.LessOrEqual(t, r.stats().Bytes, r.opts.MaxBytes)
			}
			pass(time.Second)
			require.LessOrEqual(t, len(r.Log().Segments()), 11)
			require.InDelta(t, 88, len(r.take("a")), 6)
		})
	}
}

func TestABadHeadLeavesMaxBytesAlone(t *testing.T) {
	for _, policy := range []queue.Policy{queue.Block, queue.Refuse, queue.DropOldest} {
		for _, off := range []int64{0, page} { // the header, and the opening group
			for segment := range 2 {
				run(t, queue.Options{MaxBytes: 100_000, WhenFull: policy, Log: wal.Options{SegmentSize: 16 << 10}}, func(t *testing.T, r *rig) {
					for range 40 {
						r.put(1, 1000)
					}
					r.crashWith(r.Log().Segments()[segment].Path, off)
					require.NoError(t, r.tryPut(20, 1000), "the queue has room")
					require.Regexp(t, `cannot measure a limit exactly.*MaxBytes.*\.seg`, r.logs.String())
					require.Zero(t, r.stats().Dropped)
					if policy == queue.DropOldest {
						r.put(60, 1000)
						require.LessOrEqual(t, r.stats().Bytes, r.opts.MaxBytes)
					}
				})
			}
		}
	}
}

// requireBlock checks the policy Block for a queue that is at its limit.
func (r *rig) requireBlock() {
	r.t.Helper()
	r.opts.WhenFull = queue.Block
	r.restart()
	put := r.blockedPut(r.t.Context(), 5000)
	require.NoError(r.t, r.consumer("a").DropBefore(30))
	require.NoError(r.t, <-put)
}

func TestAnUnreadableItemHasTheAgeOfALaterOne(t *testing.T) {
	withEachTrouble(t, queue.Options{MaxAge: time.Hour, WhenFull: queue.Refuse}, 1, func(t *testing.T, r *rig, _ func()) {
		r.put(1, 10)
		require.Regexp(t, `cannot measure a limit exactly.*MaxAge.*\.seg`, r.logs.String())
		pass(61 * time.Minute)
		require.ErrorIs(t, r.tryPut(1, 10), queue.ErrFull)
	})
	withEachTrouble(t, queue.Options{MaxAge: time.Hour, WhenFull: queue.DropOldest}, 1, func(t *testing.T, r *rig, _ func()) {
		pass(59 * time.Minute)
		r.put(1, 10)
		require.Zero(t, r.stats().Dropped)
		pass(2 * time.Minute)
		require.Equal(t, ids{61}, r.take("a"))
	})
}

var ledgerPath = filepath.Join("queue", "LEDGER")

// crashWith is crash, and the next run finds bad pages in a file.
func (r *rig) crashWith(path string, offsets ...int64) {
	r.t.Helper()
	r.disk = r.disk.Kill()
	r.Close()
	r.failPages(path, offsets...)
	r.open()
}

func TestABadSectorInTheQueuesOwnFilesCostsNoItem(t *testing.T) {
	for _, bad := range []struct {
		path    string
		offsets []int64
		repeats ids
	}{
		{ledgerPath, []int64{0}, nil},
		{ledgerPath, []int64{queuefmt.SlotSize}, ids{2}},
		{ledgerPath, []int64{0, queuefmt.SlotSize}, ids{1, 2}},
		{ledgerPath, []int64{page}, nil},
		{filepath.Join("queue", "RESERVE"), []int64{0}, nil},
	} {
		run(t, smallBudget, func(t *testing.T, r *rig) {
			r.put(5, 10)
			for range 2 {
				r.ack("a", r.next("a").ID)
				r.syncToFile()
			}
			r.crashWith(bad.path, bad.offsets...)
			require.Equal(t, append(bad.repeats, 3, 4, 5), r.take("a"))
			for id := range queue.ID(4) { // later saves avoid the sector
				r.ack("a", id+1)
				require.NoError(t, r.Sync())
			}
			r.crashWith(bad.path, bad.offsets...)
			require.Equal(t, ids{5}, r.take("a"))
			if bad.path != ledgerPath {
				return
			}
			require.Regexp(t, "level=ERROR.*Close the queue, and remove the file.*LEDGER", r.logs.String())
			require.NoError(t, errors.Join(r.Close(), r.disk.Remove(ledgerPath)))
			r.disk.Heal()
			r.open()
			require.Equal(t, ids{5}, r.take("a"))
		})
	}
}

func TestOneBadSectorHidesNoConsumerThatOnlyTheFileHas(t *testing.T) {
	for _, off := range []int64{0, queuefmt.SlotSize} {
		run(t, queue.Options{}, func(t *testing.T, r *rig) {
			r.put(1, 10)
			r.disk.SetLimit(1)
			r.fill(1000, wal.ErrNoSpace)
			r.fill(0, wal.ErrNoSpace)
			r.disk.Trace()
			r.consumer("new")
			require.Contains(t, r.disk.Trace(), "sync LEDGER")
			r.crashWith(ledgerPath, off)
			require.Len(t, r.stats().Consumers, 1)
		})
	}
}

func TestASlotThatComesBackBeatsNoLaterSave(t *testing.T) {
	run(t, smallBudget, func(t *testing.T, r *rig) {
		r.put(5, 10)
		for range 3 {
			r.ack("a", r.next("a").ID)
			r.syncToFile()
		}
		r.crashWith(ledgerPath, 0)
		r.ack("a", r.take("a")[:2]...)
		r.syncToFile()
		r.crash()
		require.Equal(t, ids{5}, r.take("a"))
	})
}

func TestSavesGoAroundASectorThatFailsWhileTheQueueRuns(t *testing.T) {
	run(t, smallBudget, func(t *testing.T, r *rig) {
		r.put(3, 10)
		r.ack("a", r.next("a").ID)
		r.failPages(ledgerPath, 0)
		require.ErrorIs(t, r.Sync(), wal.ErrNotReady)
		r.syncToFile()
		r.crashWith(ledgerPath, 0)
		require.Equal(t, ids{2, 3}, r.take("a"))
	})
}

func TestAnOutageOfAllReadsDropsNoItem(t *testing.T) {
	run(t, queue.Options{MaxBytes: 400_000, WhenFull: queue.DropOldest, Log: wal.Options{SegmentSize: 16 << 10}}, func(t *testing.T, r *rig) {
		for range 300 {
			r.put(1, 1000)
		}
		r.restart()
		r.disk.Fail(waltest.Fault{Sticky: true, Match: func(c waltest.Call) bool { return c.Op == waltest.Read }})
		r.put(1, 1000)
		r.disk.Heal()
		require.Zero(t, r.stats().Dropped, "items of a queue that has room")
		r.put(100, 1000)
		require.LessOrEqual(t, r.stats().Bytes, r.opts.MaxBytes, "once the disk reads again")
	})
}
