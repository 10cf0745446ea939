package streams

import (
	"fmt"
	"io/fs"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/codectest"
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
