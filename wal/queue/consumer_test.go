package queue_test

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/queue"
	"github.com/tidemark/tidemark/wal/waltest"
)

func TestEachConsumerGetsEveryItemOnce(t *testing.T) {
	run(t, queue.Options{MaxBytes: 8 << 10, MaxPending: 3}, func(t *testing.T, r *rig) {
		const workers, each = 4, 100
		var got [2][workers]ids
		var all sync.WaitGroup
		for i, c := range []*queue.Consumer{r.consumer("a"), r.consumer("b")} {
			for w := range workers {
				all.Go(func() {
					for range each {
						item, err := c.Next(t.Context())
						assert.NoError(t, errors.Join(err, c.Ack(item.ID)))
						got[i][w] = append(got[i][w], item.ID)
					}
				})
			}
		}
		for range workers * each {
			all.Go(func() { assert.NoError(t, r.tryPut(1, 500)) })
		}
		all.Wait()
		for _, shares := range got {
			require.Equal(t, span(1, workers*each), slices.Sorted(slices.Values(slices.Concat(shares[:]...))))
		}
	})
}

func TestACrashRepeatsOnlyUnsavedAcknowledgements(t *testing.T) {
	for name, save := range map[string]func(*rig){
		"Sync":       func(r *rig) { require.NoError(r.t, r.Sync()) },
		"Close":      (*rig).restart,
		"background": func(*rig) { pass(100 * time.Millisecond) },
	} {
		run(t, queue.Options{}, func(t *testing.T, r *rig) {
			r.put(5, 0)
			r.take("a")
			pass(time.Minute)
			r.ack("a", 4, 2)
			save(r)
			r.ack("a", 3)
			r.crash()
			require.Equal(t, ids{1, 3, 5}, r.take("a"), name)
		})
	}
}

func TestAnAckDuringASaveGetsTheNextOne(t *testing.T) {
	run(t, queue.Options{}, func(t *testing.T, r *rig) {
		r.put(3, 10)
		r.take("a")
		c := r.consumer("a")
		r.disk.SetSyncTime(time.Second)
		r.ack("a", 1)
		pass(time.Second / 2)
		require.NoError(t, c.Ack(2))
		pass(10 * time.Second)
		r.crash()
		require.Equal(t, ids{3}, r.take("a"))
	})
}

func TestAWrongAckChangesNothing(t *testing.T) {
	run(t, queue.Options{}, func(t *testing.T, r *rig) {
		r.put(3, 10)
		r.next("a")
		c := r.consumer("a")
		require.ErrorIs(t, c.Ack(1, 2), queue.ErrNotDelivered)
		require.ErrorIs(t, c.Nack(0, 0), queue.ErrNotDelivered)
		require.ErrorIs(t, c.DropBefore(5), wal.ErrNotFound)
		require.EqualValues(t, 3, c.Lag())
		require.NoError(t, errors.Join(c.Ack(1, 1), c.Ack(1), c.Nack(1, 0)))
		require.Equal(t, ids{2, 3}, r.take("a"))
	})
}

func TestAHandedBackItemComesAfterItsDelay(t *testing.T) {
	run(t, queue.Options{}, func(t *testing.T, r *rig) {
		r.put(3, 10)
		r.take("a")
		c := r.consumer("a")
		waiter := r.blockedNext("a")
		began := time.Now()
		require.NoError(t, errors.Join(c.Nack(1, time.Hour), c.Nack(2, time.Minute), c.Nack(3, math.MaxInt64)))
		require.NoError(t, <-waiter)
		require.Equal(t, time.Minute, time.Since(began))

		require.NoError(t, r.Close())
		pass(time.Minute)
		r.open()
		r.put(1, 10)
		for _, want := range [][2]int{{2, 3}, {4, 1}, {1, 2}} {
			item := r.next("a")
			require.Equal(t, want, [2]int{int(item.ID), item.Attempts})
		}
		require.Equal(t, time.Hour, time.Since(began).Round(time.Second))
	})
}

func TestTheSavesOfAnOutagePushOutNoItem(t *testing.T) {
	for _, items := range []int{3, 1000} {
		run(t, queue.Options{MaxBytes: 50_000, WhenFull: queue.DropOldest}, func(t *testing.T, r *rig) {
			r.put(items, 10)
			c := r.consumer("a")
			r.take("a")
			synctest.Wait() // for the next segment
			used := r.disk.Used()
			for range 400 {
				require.NoError(t, errors.Join(c.Nack(1, time.Minute), r.Sync()))
				r.next("a")
			}
			pass(time.Second)
			r.put(1, 10)
			require.Equal(t, used, r.disk.Used())
			r.crash()
			require.Zero(t, r.stats().Dropped)
			require.Equal(t, 402, r.next("a").Attempts)
		})
	}
}

func TestItemsThatTimeOutLeaveTimeForOthers(t *testing.T) {
	run(t, queue.Options{}, func(t *testing.T, r *rig) {
		r.put(103, 10)
		c := r.consumer("a")
		for began := time.Now(); c.Lag() > 3; {
			require.Less(t, time.Since(began), 10*time.Minute)
			id := r.next("a").ID
			if id <= 3 {
				pass(30 * time.Second)
				require.NoError(t, c.Nack(id, time.Second))
			} else {
				pass(time.Second)
				r.ack("a", id)
			}
		}
	})
}

func TestOnePendingItemKeepsTheOrderAlsoAfterARestart(t *testing.T) {
	run(t, queue.Options{}, func(t *testing.T, r *rig) {
		r.put(3, 10)
		r.take("a")
		r.put(2, 10)
		r.opts.MaxPending = 1
		r.restart()
		for _, id := range span(1, 5) {
			require.Equal(t, ids{id}, r.take("a"))
			require.NoError(t, r.consumer("a").Nack(id, time.Minute))
			require.Equal(t, id, r.next("a").ID)
			r.ack("a", id)
		}
	})
}

func TestPendingItemsAreLimited(t *testing.T) {
	run(t, queue.Options{}, func(t *testing.T, r *rig) {
		r.put(queue.MaxPending+1, 8)
		first := r.take("a")
		require.Len(t, first, queue.MaxPending)
		require.Equal(t, ids{1}, r.take("b"), "a full consumer does not stop another")
		waiter := r.blockedNext("b")
		r.ack("a", first...)
		require.NoError(t, <-waiter)
		require.Equal(t, span(3, queue.MaxPending/2), r.take("b"))
	})
}

func TestAStuckItemMakesNeitherTheLedgerNorOpenGrow(t *testing.T) {
	run(t, queue.Options{Log: wal.Options{SegmentSize: 32 << 10}}, func(t *testing.T, r *rig) {
		r.put(1, 10)
		r.next("a")
		for range 200 {
			r.put(100, 100)
			r.drain("a")
		}
		require.NoError(t, r.Sync())
		require.Less(t, len(r.Log().Meta()), 40)
		r.disk = r.disk.Kill()
		r.Close()

		var read atomic.Int64
		r.disk.Fail(waltest.Fault{Match: func(c waltest.Call) bool {
			if c.Op == waltest.Read {
				read.Add(c.Size)
			}
			return false
		}})
		r.open()
		require.Equal(t, ids{1}, r.take("a"))
		require.Less(t, read.Load(), r.disk.Used()/5)
	})
}

func TestAConsumerKeepsItemsFromItsCreationToItsDeletion(t *testing.T) {
	run(t, queue.Options{}, func(t *testing.T, r *rig) {
		r.put(2, 10)
		r.ack("a", r.next("a").ID)
		r.consumer("b")
		r.crash()
		require.Equal(t, ids{2}, r.drain("a"))
		require.Equal(t, ids{2}, r.take("b"))

		waiter := r.blockedNext("b")
		require.NoError(t, r.DeleteConsumer("b"))
		require.ErrorIs(t, <-waiter, queue.ErrNoConsumer)
		r.put(1, 10)
		r.crash()
		require.ErrorIs(t, r.DeleteConsumer("b"), queue.ErrNoConsumer)
		require.EqualValues(t, 3, r.stats().First)

		require.NoError(t, r.DeleteConsumer("a"))
		r.put(1, 10)
		r.crash()
		require.Equal(t, ids{4}, r.take("a"))
	})
}

func TestErrorQuotesOnlyTheBeginningOfALongName(t *testing.T) {
	run(t, queue.Options{}, func(t *testing.T, r *rig) {
		long := strings.Repeat("n", 10<<10)
		_, refused := r.Consumer(long)
		for _, err := range []error{refused, r.DeleteConsumer(long)} {
			require.ErrorContains(t, err, `"nnn`)
			require.Less(t, len(err.Error()), 1<<10)
		}
	})
}

func TestBadAndSurplusConsumersAreRefused(t *testing.T) {
	run(t, queue.Options{}, func(t *testing.T, r *rig) {
		for _, name := range []string{"", "a\nb", "\xff", strings.Repeat("n", 65)} {
			_, err := r.Consumer(name)
			require.ErrorContains(t, err, "1 to 64 bytes")
		}
		for i := range queue.MaxConsumers {
			r.consumer(fmt.Sprint("../ü ", i))
		}
		r.restart()
		_, err := r.Consumer("more")
		require.ErrorContains(t, err, "limit of 128")
	})
}

func TestAFailedReadCostsNoItem(t *testing.T) {
	run(t, queue.Options{}, func(t *testing.T, r *rig) {
		r.put(3, 10)
		c := r.consumer("a")
		r.disk.Fail(waltest.Fault{Match: func(c waltest.Call) bool { return c.Op == waltest.Read }, Sticky: true})
		_, err := c.Next(t.Context())
		require.ErrorIs(t, err, syscall.EIO)
		r.disk.Heal()
		require.EqualValues(t, 1, r.next("a").ID)

		require.NoError(t, c.DropBefore(3))
		require.Equal(t, ids{3}, r.take("a"))
		require.EqualValues(t, 2, r.stats().Consumers[0].Dropped)
	})
}

func TestTheSavesOfACrashLoopPushOutNoItem(t *testing.T) {
	run(t, queue.Options{MaxBytes: 20_000, WhenFull: queue.DropOldest}, func(t *testing.T, r *rig) {
		r.put(1, 15_000)
		for range 12 {
			for range 10 {
				require.NoError(t, errors.Join(r.consumer("a").Nack(r.next("a").ID, 0), r.Sync()))
			}
			r.crash()
		}
		r.put(1, 10)
		require.Equal(t, ids{1, 2}, r.take("a"))
	})
}

func TestACopyOfTheLogLacksFewAcknowledgements(t *testing.T) {
	run(t, queue.Options{MaxBytes: 1 << 20}, func(t *testing.T, r *rig) {
		r.put(500, 0)
		for range 499 {
			r.ack("a", r.next("a").ID)
			require.NoError(t, r.Sync())
		}
		_, err := r.Log().Checkpoint("copy")
		require.NoError(t, err)
		s, err := queue.Inspect("copy", &r.opts.Log)
		require.NoError(t, err)
		require.Less(t, s.Consumers[0].Lag, uint64(150))
	})
}

func TestNextWithAContextSharesOneGoroutineAmongItems(t *testing.T) {
	run(t, queue.Options{}, func(t *testing.T, r *rig) {
		r.put(1000, 20)
		c := r.consumer("a")
		want := queue.ID(1)
		allocs := testing.AllocsPerRun(640, func() {
			item, err := c.Next(t.Context())
			if err != nil || item.ID != want {
				t.Fatalf("got item %d and %v, want %d", item.ID, err, want)
			}
			want++
		})
		require.Less(t, allocs, 3.0)
		require.NoError(t, c.DropBefore(700))
		require.Equal(t, span(700, 1000), r.take("a"), "items that were read ahead may be dropped")
	})
}
