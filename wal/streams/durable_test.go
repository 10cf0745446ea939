package streams

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
)

func TestDurableLSNFollowsSyncsMovesAndTruncations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, wal.Options{Sync: wal.SyncNone, SegmentSize: 64 * kib})
		w.byHand()
		st := w.add("a", "1", "2", "3")
		view := w.viewer()
		check := func(want LSN) {
			t.Helper()
			later()
			for _, w := range []*world{w, view, w.viewer()} {
				require.Equal(t, want, w.add("a").DurableLSN())
			}
			w.crashes(func(after *world) { require.GreaterOrEqual(t, after.add("a").DurableLSN(), want) })
		}
		check(0)
		w.ok(w.Sync())
		cut := w.log.LastLSN() + 1
		w.add("a", "4")
		w.ok(w.moveBelow(never, cut, false))
		check(3)
		w.ok(st.TruncateBack(2))
		w.add("a", "new 3")
		check(2)
		w.compact()
		w.add("a", "new 4")
		check(3)
		w.ok(st.Reset(2))
		w.add("a", "new 2")
		check(1)
		w.ok(st.Delete())
		require.EqualValues(t, 1, st.DurableLSN(), "a deletion proves no record durable")
	})
}

func TestReadOnlySetCountsOnlyProvenRecords(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		w.byHand()
		require.EqualValues(t, 2, w.add("a", "1", "2").DurableLSN())
		st := w.viewer().add("a")
		require.EqualValues(t, 2, st.LastLSN())
		require.EqualValues(t, 1, st.DurableLSN())
		w.add("b")
		later()
		require.EqualValues(t, 2, st.DurableLSN())
	})
}
