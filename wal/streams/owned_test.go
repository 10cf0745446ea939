package streams

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/format/machinefmt"
	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/wal"
)

var machineRoot = machinefmt.Root{Kind: machinefmt.InLog}.Append(nil)

func (w *world) isOwned(name string) {
	w.t.Helper()
	st := w.add(name)
	var b Batch
	b.Stream(st).Add(nil)
	for _, err := range []error{
		second(st.Append(nil)), second(st.AppendAsync(nil)), w.AppendBatch(&b), second(w.AppendBatchAsync(&b)),
		st.SetMeta(nil), st.TruncateFront(2), st.TruncateBack(0), st.Reset(9),
	} {
		require.ErrorIs(w.t, err, wal.ErrOwned)
		require.ErrorContains(w.t, err, "package machine")
	}
}

func TestStreamOfAMachineRefusesOtherWriters(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		st := w.add("a", "a1")
		synctest.Wait()
		var b Batch
		owner.Grant(&b, owner.Machines)
		b.Stream(st).SetMeta(machineRoot)
		b.Create("b", 1).SetMeta(machineRoot)
		w.ok(second(w.AppendBatchAsync(&b)))
		w.isOwned("a")
		require.Nil(t, st.Meta(), "the batch is not visible yet")

		b.Reset()
		b.Stream(st).Add([]byte("a2"))
		w.ok(w.AppendBatch(&b))
		w.isOwned("b")
		w = w.reopen()
		w.isOwned("a")
		w.ok(w.add("b").Delete())

		owner.Grant(&w.opts.Log, owner.Machines)
		w = w.reopen()
		w.ok(w.add("a", "a3").SetMeta(nil))
		w.has("a 1: a1 a2 a3")
	})
}

func TestLostRootOwnsNoStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := lossyWorld(t, wal.SyncAlways)
		var b Batch
		b.Stream(w.add("a")).SetMeta(machineRoot)
		require.ErrorIs(t, w.lose(&b).Wait(never), wal.ErrNoSpace)
		w.add("a", "a2")
	})
}
