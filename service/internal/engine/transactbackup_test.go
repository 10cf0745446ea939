package engine

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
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

func TestARestoreReportsAMergedTransactionAlsoIfThePartitionEndsEarly(t *testing.T) {
	withVault(t, nil, func(r *rig, v *vault) {
		r.fill(10, 1)
		r.create("b", compacting())
		x := r.app("x").write("b", "k=1").commit()
		compactAnother := func() {
			x.write("b", "k=2").commit()
			require.NoError(t, r.CompactLog(ctx, "b"))
		}
		v.during(compactAnother)
		v.run()
		compactAnother()
		at := moment()
		v.run()
		_, result := v.restore(RestoreOptions{At: at})
		require.Len(t, result.Short, 1)
		require.Contains(t, result.Short[0].Why, "came before the next run")
		require.Contains(t, result.Short[0].Why, "compaction had merged a transaction")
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

// shortLogs returns the logs that a restore says may lack records.
func shortLogs(result Restored) (logs []string) {
	for _, s := range result.Short {
		logs = append(logs, s.Log)
	}
	return logs
}

func TestARestoreToATimeNamesThePartitionsOfEarlierCommitsThatItAborts(t *testing.T) {
	withVault(t, nil, func(r *rig, v *vault) {
		r.create("b", nil)
		r.create("open", nil)
		r.create("aborted", nil)
		x := r.app("x").write("a", "kept").commit()
		first := v.run()
		open := r.app("open").write("open", "open")
		x.write("aborted", "aborted").abort()
		x.write("a", "late").write("b", "late")
		beforeCommit := moment()
		x.commit()
		r.create("new", nil)
		x.write("new", "late").commit()
		afterCommit := moment()
		open.commit()
		x.write("a", "mistake").commit()
		v.run()

		_, result := v.restore(RestoreOptions{At: beforeCommit})
		require.Empty(t, result.Short)
		require.Equal(t, 2, result.Aborted)

		n, result := v.restore(RestoreOptions{At: afterCommit})
		n.shows("a", "kept")
		require.Equal(t, []string{"a", "b", "new"}, shortLogs(result))
		require.Contains(t, result.Short[0].Why, "from offset 2 on, transactions that were committed before that time are aborted")
		require.Equal(t, 3, result.Aborted)
		require.Equal(t, first.AsOf, result.TransactionsAsOf)
		require.True(t, afterCommit.Equal(result.AsOf))
	})
}

func TestARestoreNamesACommitWhoseMarkerAForcedPromotionHasLost(t *testing.T) {
	withManualFleet(t, 1, func(f *fleet) {
		a, b := f.nodes[0], f.standby()
		x := f.app("x").write("a", "unmarked")
		f.settle()
		f.dropEntries(func(_ string, isMeta bool) bool { return !isMeta })
		x.commit()
		time.Sleep(time.Second)
		a.crash()
		b.force()
		v := vaultAfterARun(b.rig)
		_, result := v.restore(RestoreOptions{})
		require.Equal(t, []ShortPartition{{Log: "a", Next: 1, Why: "from offset 0 on, transactions are aborted whose markers the backup lacks"}}, result.Short)

		require.NoError(t, b.Maintain(ctx))
		v.run()
		v.restored().shows("a", "unmarked")
	})
}

func TestARestoreNamesTheCommitsThatAnOlderMetaLogLacks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := onFiles(t, nil)
		require.NoError(t, r.Close())
		meta, older := filepath.Join(r.options.Dir, "meta"), t.TempDir()
		require.NoError(t, os.CopyFS(older, os.DirFS(meta)))
		r.open()
		r.app("x").write("a", "x").commit()
		require.NoError(t, r.Close())
		require.NoError(t, os.RemoveAll(meta))
		require.NoError(t, os.CopyFS(meta, os.DirFS(older)))
		r.open()
		v := vaultAfterARun(r)
		_, result := v.restore(RestoreOptions{})
		require.Equal(t, []string{"a"}, shortLogs(result))

		require.NoError(t, r.Maintain(ctx))
		v.run()
		v.restored().shows("a", "x")
	})
}
