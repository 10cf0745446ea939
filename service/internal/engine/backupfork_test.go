package engine

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/backup"
	"github.com/tidemark/tidemark/wal/waltest"
)

// copyAside takes a snapshot of the running server's disk. goBack restarts the server on it, a second later.
func (r *rig) copyAside() (goBack func()) {
	older := r.disk.State().Oldest().Disk()
	return func() {
		r.Close()
		time.Sleep(time.Second)
		r.disk = older
		r.options.Disk = diskOf(older)
		r.open()
	}
}

func (r *rig) compact() { require.NoError(r.t, r.CompactLog(ctx, "a")) }

// copyBegins returns the number of the piece in which the present copy of log a begins.
func (v *vault) copyBegins() uint64 {
	point, err := backup.Find(ctx, v, time.Time{})
	require.NoError(v.t, err)
	return point.Cursor.Positions[0].Since
}

func TestABackupCopiesAgainIfCompactionHidesAFork(t *testing.T) {
	for name, batches := range map[string][]string{
		"behind a stretched entry": {"n m", "k", "k"},
		"behind a gap":             {"a", "a", "a", "a"},
		"inside a batch":           {"n m k", "k"},
	} {
		t.Run(name, func(t *testing.T) {
			withVault(t, compacting(), func(r *rig, v *vault) {
				r.set("a")
				goBack := r.copyAside()
				r.set("x y z")
				v.run()
				goBack()
				for _, words := range batches {
					var records []*pb.Record
					for key := range strings.FieldsSeq(words) {
						records = append(records, &pb.Record{Key: []byte(key), Value: valueAt(r.bounds().Next + uint64(len(records)))})
					}
					r.put(pack(records...), Conditions{})
				}
				r.compact()
				r.restart()
				v.run()
				require.Equal(r.t, r.words(), v.restored().words(), "the backup mixes two histories")
			})
		})
	}
}

func TestABackupKeepsNoProducerOfAForkThatATrimHides(t *testing.T) {
	withVault(t, small(), func(r *rig, v *vault) {
		goBack := r.copyAside()
		r.put(batchAt(0, 2), by(7, 0, 0))
		v.run()
		goBack()
		r.fill(3, 1)
		r.trim(2)
		v.run()
		require.False(r.t, v.restored().put(batchAt(3, 2), by(7, 0, 0)).Duplicate)
	})
}

func TestABackupTakesNoCatalogForThatOfAnotherHistory(t *testing.T) {
	withVault(t, small(), func(r *rig, v *vault) {
		r.fill(9, 1)
		goBack := r.copyAside()
		r.commitOffset(0, 8)
		v.run()
		goBack()
		r.commitOffset(0, 2) // with the same LSN and size
		v.run()
		require.EqualValues(r.t, 2, v.restored().Group("g").Offsets[0].Offset)
	})
}

func TestABackupKeepsNoCommitOfAnotherHistory(t *testing.T) {
	withVault(t, compacting(), func(r *rig, v *vault) {
		r.set("a")
		goBack := r.copyAside()
		r.app("x").write("a", "undone").commit()
		v.run()
		goBack()
		r.app("x").write("a", "kept").commit() // compaction drops its marker
		r.set("b")
		r.compact()
		v.run()
		v.restored().shows("a", "a kept b")
	})
}

func TestARunBeginsAgainIfTheServerGoesBackDuringIt(t *testing.T) {
	withVault(t, compacting(), func(r *rig, v *vault) {
		r.create("b", nil)
		for offset := range uint64(20) {
			_, err := try(partitionOf(r.t, r.Engine, "b"), batchAt(offset, 1), Conditions{})
			require.NoError(r.t, err)
		}
		goBack := r.copyAside()
		r.set("undone")
		calls := 0
		v.between = func() {
			if calls++; calls == 3 {
				goBack()
				r.set("kept")
			}
		}
		v.run()
		require.Equal(r.t, "0kept", v.restored().words())
	})
}

func TestAnUnfinishedCopyDoesNotLoseTheKeysThatAnotherHistoryHasReplaced(t *testing.T) {
	withVault(t, compacting(), func(r *rig, v *vault) {
		r.set("a")
		r.setMany("k", 20)
		goBack := r.copyAside()
		r.set("a")
		r.compact()
		calls := 0
		v.between = func() {
			if calls++; calls == 2 {
				goBack()
				r.set("b")
			}
		}
		v.run()
		require.Equal(r.t, r.words(), v.restored().words())
	})
}

func TestABackupGoesOnWithItsCopyIfAForkIsRuledOut(t *testing.T) {
	for name, between := range map[string]func(*rig){
		"no restart":             func(r *rig) { r.set("b"); r.compact() },
		"nothing new":            func(r *rig) { r.restart() },
		"the start's end":        func(r *rig) { r.restart(); r.set("b"); r.compact() },
		"the record":             func(r *rig) { r.set("b"); r.losePower() },
		"the compacted record":   func(r *rig) { r.set("a c"); r.compact(); r.restart() },
		"the record after trims": func(r *rig) { r.trim(1); r.restart() },
	} {
		t.Run(name, func(t *testing.T) {
			withVault(t, compacting(), func(r *rig, v *vault) {
				r.set("a b")
				v.run()
				between(r)
				v.run()
				r.set("b c")
				r.compact()
				v.run()
				require.EqualValues(r.t, 1, v.copyBegins())
			})
		})
	}
}

func TestDamageAfterARestartReplacesNoWholeCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := onFiles(t, small())
		r.fill(4, 1)
		v := vaultAfterARun(r)
		r.fill(9, 1)
		r.restart()
		r.flip(3)
		require.True(t, v.run().Incomplete)
		n, _ := v.restore(RestoreOptions{})
		n.holds(0, 4)
	})
}

func TestMembersTakeTurnsWithOneCopy(t *testing.T) {
	withTunedFleet(t, 3, tuning{}, compacting(), func(f *fleet) {
		v := vaultOf(f.nodes[0].rig)
		for i, n := range f.nodes {
			f.leader().set(fmt.Sprint("k", i))
			v.from = n.rig
			v.run()
			n.crash()
			n.start()
			f.settle()
		}
		for _, isIdle := range []bool{false, false, true} {
			for _, n := range f.nodes {
				v.from = n.rig
				pieces := v.run().Pieces
				require.False(f.t, isIdle && pieces > 0)
			}
		}
		require.EqualValues(f.t, 1, v.copyBegins())
	})
}

func TestABackupCopiesAgainAfterAllMembersHaveGoneBack(t *testing.T) {
	withTunedFleet(t, 3, tuning{}, compacting(), func(f *fleet) {
		f.leader().set("a")
		f.settle()
		var older []*waltest.Disk
		for _, n := range f.nodes {
			older = append(older, n.disk.State().Oldest().Disk())
		}
		f.leader().set("x y z")
		v := vaultOf(f.nodes[0].rig)
		v.run()
		for _, n := range f.nodes {
			n.crash()
		}
		for i, n := range f.nodes {
			n.disk = older[i]
			n.start()
		}
		f.settle()
		a := f.leader()
		a.set("n m k")
		a.set("k")
		a.compactTo("0a 1n 2m 4k")
		v.from = a.rig
		v.run()
		require.Equal(f.t, "0a 1n 2m 4k", v.restored().words())
	})
}

func TestTheTimeOfARunRestoresThatRun(t *testing.T) {
	withVault(t, small(), func(r *rig, v *vault) {
		v.between = func() { time.Sleep(time.Millisecond) }
		x := r.app("x")
		wants := map[time.Time]string{}
		for i, want := range []string{"0", "0 1", "0 1 2"} {
			r.create(fmt.Sprint("b", i), &pb.LogConfig{Partitions: 20})
			x.write("a", fmt.Sprint(i, "=", strings.Repeat("v", 600))).commit()
			v.Full = i == 2
			wants[v.run().AsOf] = want
			wants[v.run().AsOf] = want // it finds nothing new
		}
		require.NoError(r.t, r.DeleteLog("a"))
		v.run()
		for at, want := range wants {
			n, result := v.restore(RestoreOptions{At: at})
			require.Empty(r.t, result.Short)
			require.Equal(r.t, at, result.AsOf)
			require.Equal(r.t, want, strings.ReplaceAll(n.committed("a"), "="+strings.Repeat("v", 600), ""))
		}
	})
}

func TestARestoreNamesTheRecordsThatArrivedDuringItsRun(t *testing.T) {
	withVault(t, compacting(), func(r *rig, v *vault) {
		v.run()
		r.create("b", nil)
		r.setMany("k", 20)
		time.Sleep(time.Second)
		v.between = func() {
			time.Sleep(time.Millisecond)
			_, err := try(partitionOf(r.t, r.Engine, "b"), batchAt(0, 1), Conditions{})
			require.NoError(r.t, err)
		}
		at := v.run().AsOf
		_, result := v.restore(RestoreOptions{At: at})
		require.True(r.t, result.Until.After(at))
		n, result := v.restore(RestoreOptions{At: at.Add(-time.Millisecond)})
		require.Zero(r.t, result.Until)
		require.Len(r.t, n.Logs(), 1)
	})
}
