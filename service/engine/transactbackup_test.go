package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// during runs step once, after the next run of the backup has taken the catalog and its first piece.
func (v *vault) during(step func()) {
	calls := 0
	v.between = func() {
		calls++
		if calls == 2 {
			step()
		}
	}
}

func TestARestoreKeepsOnlyTheTransactionsThatItsCatalogHasCommitted(t *testing.T) {
	withVault(t, nil, func(r *rig, v *vault) {
		r.create("b", nil)
		x := r.app("x").write("a", "kept").write("b", "kept").offer("a/0=1").commit()
		for range 20 {
			x.write("b", "aborted").abort()
		}
		open := r.app("open").write("a", "open").write("b", "open")
		x.write("a", "torn").offer("a/0=2")
		v.during(func() { x.write("b", "torn").commit() })
		v.run()

		n, result := v.restore(RestoreOptions{})
		require.Empty(t, result.Short)
		require.Equal(t, 2, result.Aborted, "each has two partitions")
		for range 2 {
			n.shows("a", "kept")
			n.shows("b", "kept")
			n.hasOffsets("g: a/0=1")
			n = vaultAfterARun(n).restored()
		}
		require.EqualValues(t, 2, n.Identity().Level)
		_, err := n.transactions.End(ctx, open.ending(true))
		requireRefusal(t, TransactionUnknownProducer, err)
		n.app("x").write("b", "next").commit().write("b", "no").abort()
		n.shows("b", "kept next")
	})
}

func vaultAfterARun(r *rig) *vault {
	v := vaultOf(r)
	v.run()
	return v
}

func TestARestoreAddsTheMarkersOfADecidedTransaction(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		a := f.nodes[0]
		f.gatherOn(a)
		x, y := f.app("x").write("a", "x"), f.app("y").write("a", "y")
		f.dropEntries(func(_ string, isMeta bool) bool { return !isMeta })
		require.Equal(t, "PrepareCommit", x.commit().state())
		require.Equal(t, "PrepareAbort", y.abort().state())
		vaultAfterARun(a.rig).restored().shows("a", "x")
	})
}

func TestARestoreToATimeEndsTransactionsAtThePointBeforeIt(t *testing.T) {
	withVault(t, nil, func(r *rig, v *vault) {
		r.create("b", nil)
		x := r.app("x").write("a", "kept").commit()
		v.run()
		x.write("a", "late").offer("a/0=5").commit()
		r.set("plain")
		x.write("a", "half")
		at := moment()
		x.write("b", "half").commit()
		v.run()

		n, _ := v.restore(RestoreOptions{At: at})
		n.shows("a", "kept plain")
		n.shows("b", "")
		n.hasOffsets("")
		v.restored().shows("a", "kept late plain half")
	})
}

func TestARestoreKnowsTheOutcomeOfABatchWhoseMarkerCompactionHasOvertaken(t *testing.T) {
	for name, pause := range map[string]time.Duration{"at once": 0, "after the tombstones have expired": 2 * keepTombstones} {
		t.Run(name, func(t *testing.T) {
			withVault(t, compacting(), func(r *rig, v *vault) {
				x, y, z := r.app("x").write("a", "x=1"), r.app("y").write("a", "y=aborted"), r.app("z").write("a", "z=1")
				v.run()
				x.commit()
				y.abort()
				z.commit().write("a", "z=aborted").abort()
				r.set("p")
				require.NoError(t, r.CompactLog(ctx, "a"))
				require.NoError(t, r.Close())
				time.Sleep(pause)
				r.open()
				require.NoError(t, r.CompactLog(ctx, "a"))
				v.run()
				n := v.restored()
				n.shows("a", "x=1 z=1 p")
				vaultAfterARun(n).restored().shows("a", "x=1 z=1 p")
				require.NoError(t, n.CompactLog(ctx, "a"))
				n.shows("a", "x=1 z=1 p")
			})
		})
	}
}

func TestARestoreReportsATransactionThatCompactionHasMergedDuringTheBackup(t *testing.T) {
	withVault(t, nil, func(r *rig, v *vault) {
		r.fill(10, 1)
		r.create("b", compacting())
		x := r.app("x").write("b", "k=1").commit()
		v.during(func() {
			x.write("b", "k=2").commit()
			require.NoError(t, r.CompactLog(ctx, "b"))
		})
		v.run()
		_, result := v.restore(RestoreOptions{})
		require.Len(t, result.Short, 1)
		require.Contains(t, result.Short[0].Why, "compaction had merged a transaction")

		v.run()
		v.restored().shows("b", "k=2")
	})
}

func TestARestoreCompactsNoAbortedRecordIntoALimitedLog(t *testing.T) {
	withVault(t, compacting(), func(r *rig, v *vault) {
		r.reconfigure(func(c *pb.LogConfig) { limitSize(c) })
		r.app("x").write("a", "k=1").commit().write("a", "k=aborted").abort()
		v.run()
		r.set("p")
		require.NoError(t, r.CompactLog(ctx, "a"))
		v.run()
		n := v.restored()
		require.NotZero(t, n.log().Manifest().End, "the restore has compacted")
		n.shows("a", "k=1 p")
	})
}

func TestEncryptedTransactionsSurviveAPowerLossAndARestore(t *testing.T) {
	withVault(t, nil, func(r *rig, v *vault) {
		r.useKeys(1)
		r.restart()
		x := r.app("secret-id").write("a", "kept").offer("a/0=1").commit()
		for range 20 {
			x.write("a", "aborted").abort()
		}
		x.write("a", "open")
		r.losePower()
		require.Equal(t, "kept", r.committed("a"))
		require.Empty(t, filesWith(t, r.disk, "data", "secret-id"))

		v.run()
		restored, _ := v.restore(RestoreOptions{Codec: r.options.Codec})
		restored.shows("a", "kept")
		restored.hasOffsets("g: a/0=1")
	})
}
