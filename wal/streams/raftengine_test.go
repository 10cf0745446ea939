package streams

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
)

// TiKV's raft-engine also copies old records forward. These tests are the histories of the five
// bugs that it has had there. The numbers are those of github.com/tikv/raft-engine.

// copied reads the records of st for a move, as the cleaner does, and returns the function that
// appends the copies. So a test can change the stream between the two.
func (w *world) copied(st *Stream) (appendCopies func()) {
	m := mover{fetcher: fetcher{set: w.Set}, step: mostStep}
	for r := range w.runs([]*Stream{st}) {
		for i, p := range r.places {
			w.ok(m.move(never, st, r.first+LSN(i), p))
		}
	}
	require.NotEmpty(w.t, m.ops.ops)
	return func() { w.ok(m.flush(never)) }
}

// survivesCompaction checks the streams before and after the log has dropped all of their history.
func (w *world) survivesCompaction(text string) {
	w.t.Helper()
	w.keeps(text)
	w.compact()
	w.keeps(text)
}

func TestRaftEngine141DeletedDataDoesNotComeBack(t *testing.T) {
	w := newWorld(t, wal.Options{})
	w.byHand()
	front, back, reset, gone := w.add("a", "1", "2"), w.add("b", "1", "2"), w.add("c", "1"), w.add("d", "1")
	w.ok(front.SetMeta([]byte("old")))
	w.compact()
	moves := []func(){w.copied(front), w.copied(back), w.copied(reset), w.copied(gone)}
	w.ok(front.TruncateFront(2))
	w.ok(front.SetMeta(nil))
	w.ok(back.TruncateBack(0))
	w.ok(reset.Reset(1))
	w.ok(gone.Delete())
	w.add("b", "new")
	for _, move := range moves {
		move()
	}
	w.survivesCompaction("a 2: 2; b 1: new; c 1:")
}

func TestRaftEngine142RecreatedStreamDoesNotVanish(t *testing.T) {
	w := newWorld(t, wal.Options{})
	resume, old := w.byHand(), w.add("a", "old1", "old2")
	move := w.copied(old)
	w.ok(old.Delete())
	w.add("a", "new")
	require.ErrorIs(t, old.Delete(), ErrDeleted)
	w.crashes(func(after *world) { // no recap has the number of the stream yet
		require.Greater(t, after.add("b", "b1").id, after.add("a").id, "the number of a new stream")
		after.reopen().has("a 1: new; b 1: b1")
	})
	move()
	w.survivesCompaction("a 1: new")

	newest := w.add("a")
	w.ok(newest.Delete())
	w.compact()
	resume()
	require.Greater(t, w.reopen().add("a").id, newest.id, "the number of a new stream")
}

func TestRaftEngine288InterruptedMoveLosesNothing(t *testing.T) {
	w := newWorld(t, wal.Options{Sync: wal.SyncNone})
	w.byHand()
	w.fill("a", 12, 300)
	w.ok(w.fill("b", 10, 300).TruncateFront(4))
	want := w.text()
	w.crashesDuring(func() { w.compact() }, func(after *world) {
		after.has(want)
		after.ok(after.Reclaim(never))
		after.has(want)
	})
	require.Equal(t, uint64(19), w.Stats().MovedRecords)
}

func TestRaftEngine315DroppingTheStartOfABatchKeepsItsRest(t *testing.T) {
	w := newWorld(t, wal.Options{})
	w.byHand()
	a, b := w.add("a"), w.add("b")
	var batch Batch
	batch.Stream(a).Add([]byte("a1"))
	batch.Stream(b).Add([]byte("b1"))
	batch.Stream(b).Add([]byte("b2"))
	w.ok(w.AppendBatch(&batch))
	w.ok(a.TruncateFront(2))
	w.ok(b.TruncateFront(2))
	cut := w.Usage()[0].Oldest
	w.ok(w.dropBelow(never, cut, false))
	require.Equal(t, cut, w.log.FirstLSN())
	w.survivesCompaction("a 2:; b 2: b2")
}

func TestRaftEngine160HolesAndLargeBatchesDoNotStopMoves(t *testing.T) {
	w := newWorld(t, wal.Options{MaxRecordSize: 20 * kib})
	a, large := w.add("a", "dropped"), strings.Repeat("x", 20*kib)
	w.ok(a.Reset(1 << 40))
	w.add("a", large, large, large)
	w.ok(a.SetMeta([]byte(large)))
	w.fill("b", 3*runLen, 0)
	want := w.text()

	w.opts.Log.MaxRecordSize = 1
	w = w.reopen()
	w.byHand()
	w.survivesCompaction(want)
}
