package streams

import (
	"fmt"
	"io/fs"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/codectest"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

func (w *world) openOrCreate(name string, first LSN) *Stream {
	w.t.Helper()
	st, err := w.OpenOrCreate(name, first)
	w.ok(err)
	return st
}

func TestOpenOrCreateCreatesOnlyOnce(t *testing.T) {
	for _, o := range []wal.Options{{}, {Sync: wal.SyncNone}, {Codec: newCodec(t, codectest.NewKeys(1), nil)}} {
		w := newWorld(t, o)
		a := w.openOrCreate("a", 7)
		w.keeps("a 7:")
		w.add("a", "a7")
		require.Same(t, a, w.openOrCreate("a", 1))

		w = w.reopen()
		w.openOrCreate("a", 100)
		w.keeps("a 7: a7")
	}
}

func TestOpenOrCreateGivesConcurrentCallersOneStream(t *testing.T) {
	w := newWorld(t, wal.Options{SegmentSize: 1024 * kib})
	var got [8][500]*Stream
	var callers sync.WaitGroup
	for caller := range got {
		callers.Go(func() {
			for i := range got[caller] {
				st, err := w.OpenOrCreate(fmt.Sprint(i), 1)
				assert.NoError(t, err)
				got[caller][i] = st
			}
		})
	}
	callers.Wait()
	for caller := range got {
		require.True(t, got[caller] == got[0], "caller %d has other streams", caller)
	}
}

func TestOpenOrCreateSucceedsBesideDeletes(t *testing.T) {
	w := newWorld(t, wal.Options{SegmentSize: 1024 * kib})
	var callers sync.WaitGroup
	for range 8 {
		callers.Go(func() {
			for range 500 {
				st, err := w.OpenOrCreate("a", 1)
				if !assert.NoError(t, err) {
					return
				}
				if err := st.Delete(); err != nil {
					assert.ErrorIs(t, err, ErrDeleted)
				}
			}
		})
	}
	callers.Wait()
	w.has("")
}

func TestOpenOrCreateComesAfterEarlierAsyncChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, wal.Options{})
		var b Batch
		b.Create("a", 7)
		w.ok(second(w.AppendBatchAsync(&b)))
		old := w.openOrCreate("a", 1)
		w.keeps("a 7:")

		b.Reset()
		b.Stream(old).Delete()
		w.ok(second(w.AppendBatchAsync(&b)))
		require.NotSame(t, old, w.openOrCreate("a", 3))
		w.keeps("a 3:")
	})
}

func TestOpenOrCreateSyncsOnlyForACreation(t *testing.T) {
	w := newWorld(t, wal.Options{Sync: wal.SyncNone})
	w.byHand()
	var b Batch
	b.Create("a", 7)
	w.ok(w.AppendBatch(&b)) // visible, and not durable
	w.openOrCreate("a", 1)
	w.keeps("a 7:")

	w.add("a", "a7")
	w.openOrCreate("a", 1)
	require.Less(t, w.log.DurableLSN(), w.log.LastLSN())
}

func TestOpenOrCreateIgnoresLostChangesAndLeavesTheirError(t *testing.T) {
	for name, want := range map[string]string{"a": "a 1: a1; b 1:; large 1:", "c": "a 1: a1; b 1:; c 3:; large 1:"} {
		synctest.Test(t, func(t *testing.T) {
			w, _ := lossyWorld(t, wal.SyncAlways)
			var b Batch
			b.Stream(w.add("a")).Delete()
			b.Create("c", 7)
			w.lose(&b)
			w.openOrCreate(name, 3)
			require.ErrorIs(t, w.Sync(), wal.ErrNoSpace)
			w.keeps(want)
		})
	}
}

func TestOpenOrCreateOnAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := lossyWorld(t, wal.SyncAlways)
		a := w.add("a")
		w.disk.SetLimit(w.disk.Used())
		for second(a.Append(nil)) == nil {
		}
		require.Same(t, a, w.openOrCreate("a", 1))
		require.ErrorIs(t, second(w.OpenOrCreate("new", 7)), wal.ErrNoSpace)

		w.disk.SetLimit(0)
		require.EqualValues(t, 3, w.openOrCreate("new", 3).FirstLSN())
	})
}

func TestOpenOrCreateAfterAFailedSync(t *testing.T) {
	for _, policy := range []wal.SyncPolicy{wal.SyncAlways, wal.SyncNone} {
		w := newWorld(t, wal.Options{Sync: policy})
		w.byHand()
		a := w.add("a")
		// The cause must not pass for a name that is taken.
		w.disk.Fail(waltest.Fault{Err: fs.ErrExist, Sticky: true, Match: func(c waltest.Call) bool { return c.Op == waltest.Sync }})
		for range 2 {
			require.ErrorIs(t, second(w.OpenOrCreate("b", 1)), wal.ErrFailed)
		}
		require.Same(t, a, w.openOrCreate("a", 1))
	}
}

func TestOpenOrCreateRefuses(t *testing.T) {
	w := newWorld(t, wal.Options{})
	w.add("a")
	require.ErrorContains(t, second(w.OpenOrCreate("", 1)), "a name of 0 bytes")
	require.ErrorContains(t, second(w.OpenOrCreate(strings.Repeat("n", 256), 1)), "a name of 256 bytes")
	require.ErrorContains(t, second(w.OpenOrCreate("a", 0)), "first LSN 0")

	viewer := w.viewer()
	require.Equal(t, "a", viewer.openOrCreate("a", 1).Name())
	require.ErrorIs(t, second(viewer.OpenOrCreate("b", 1)), fs.ErrNotExist)

	w.ok(w.Close())
	require.ErrorIs(t, second(w.OpenOrCreate("a", 1)), wal.ErrClosed)
	require.ErrorIs(t, second(w.OpenOrCreate("b", 1)), wal.ErrClosed)
}

// OpenOrCreate would spin if a failed change stayed in the queue.
func TestOpenOrCreateEndsWhereverAnEarlierChangeFails(t *testing.T) {
	try := func(t *testing.T, policy wal.SyncPolicy, fault waltest.Fault) {
		w := newWorld(t, wal.Options{Sync: policy, MaxRecordSize: 20 * kib})
		var b Batch
		b.Stream(w.add("deleted")).Delete()
		b.Create("created", 7).Extend(19 * kib) // needs a new segment
		w.disk.Fail(fault)
		_, _ = w.AppendBatchAsync(&b)         // the log may refuse it, lose it or store it
		_, _ = w.AppendBatchAsync(new(Batch)) // a barrier must not hide that outcome
		for _, name := range []string{"deleted", "created"} {
			st, err := w.OpenOrCreate(name, 1)
			require.NotErrorIs(t, err, fs.ErrExist)
			require.NotErrorIs(t, err, ErrDeleted)
			if err == nil {
				require.Same(t, w.add(name), st)
			}
		}
	}
	for _, policy := range []wal.SyncPolicy{wal.SyncAlways, wal.SyncNone} {
		for _, cause := range []error{syscall.EIO, syscall.ENOSPC} {
			for at := range 12 {
				t.Run(fmt.Sprint(policy, "/", cause, "/", at), func(t *testing.T) {
					try(t, policy, waltest.Fault{Match: waltest.Call.Changes, At: at, Sticky: true, Err: cause})
				})
			}
		}
	}
}

func TestOpenOrCreateEndsWithClose(t *testing.T) {
	for _, policy := range []wal.SyncPolicy{wal.SyncAlways, wal.SyncNone} {
		w := newWorld(t, wal.Options{Sync: policy})
		var started, callers sync.WaitGroup
		for range 8 {
			started.Add(1)
			callers.Go(func() {
				st, err := w.OpenOrCreate("a", 1)
				started.Done()
				for err == nil {
					var b Batch
					b.Stream(st).Delete()
					_, _ = w.AppendBatchAsync(&b) // another caller, or Close, may be first
					st, err = w.OpenOrCreate("a", 1)
				}
				assert.ErrorIs(t, err, wal.ErrClosed)
				assert.NotErrorIs(t, err, ErrDeleted)
			})
		}
		started.Wait()
		assert.NoError(t, w.Close())
		callers.Wait()
	}
}

func TestOpenOrCreateTakesANameThatABatchLeftFree(t *testing.T) {
	w := newWorld(t, wal.Options{})
	var b Batch
	b.Create("refused", 7)
	b.Stream(w.add("a")).SetFirst(9)
	require.ErrorIs(t, second(w.AppendBatchAsync(&b)), wal.ErrConflict)
	w.openOrCreate("refused", 3)

	b.Reset()
	b.Create("deleted", 7).Delete()
	w.ok(second(w.AppendBatchAsync(&b)))
	w.openOrCreate("deleted", 3)
	w.keeps("a 1:; deleted 3:; refused 3:")
}

func TestOpenOrCreateSyncsACreationBeforeALostAppend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := lossyWorld(t, wal.SyncNone)
		var b Batch
		b.Create("c", 7)
		w.ok(w.AppendBatch(&b)) // visible, and not durable
		w.lose(new(Batch))
		w.openOrCreate("c", 1)
		w.keeps("a 1: a1; b 1:; c 7:; large 1:")
		require.ErrorIs(t, w.Sync(), wal.ErrNoSpace)
	})
}

func TestOpenOrCreateNeedsNoSyncAfterAnIndexOrAReopen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, wal.Options{Sync: wal.SyncNone})
		needsNoSync := func() {
			t.Helper()
			a := w.add("a", "may begin a segment")
			synctest.Wait()
			w.add("a", "not durable")
			require.Same(t, a, w.openOrCreate("a", 1))
			require.Less(t, w.log.DurableLSN(), w.log.LastLSN())
		}
		resume := w.byHand()
		a := w.add("a")
		w.ok(w.describeAll(never, []*Stream{a}, false)) // the start of an index, not durable yet
		needsNoSync()

		require.Less(t, a.createdAt, w.compact()) // the log has dropped the creation
		needsNoSync()

		resume()
		w = w.reopen()
		w.byHand()
		needsNoSync()
	})
}

func TestOpenOrCreateAfterAKillReturnsADurableStream(t *testing.T) {
	w := newWorld(t, wal.Options{Sync: wal.SyncNone})
	w.byHand()
	var b Batch
	b.Create("a", 7)
	w.ok(w.AppendBatch(&b)) // visible, and not durable
	w = w.on(w.disk.Kill())
	w.openOrCreate("a", 1)
	w.keeps("a 7:")
}
