package engine

import (
	"bytes"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal/journal"
)

// flipBit changes the record at an offset of the log "a" in place. A second call undoes that.
func (n *node) flipBit(offset uint64) {
	n.t.Helper()
	for _, path := range n.segments() {
		data, _ := n.disk.ReadFile(path)
		if i := bytes.Index(data, valueAt(offset)[:20]); i >= 0 {
			file, err := n.disk.OpenFile(path, os.O_RDWR, 0)
			require.NoError(n.t, err)
			_, err = file.WriteAt([]byte{data[i+30] ^ 1}, int64(i+30))
			require.NoError(n.t, err)
			require.NoError(n.t, file.Sync())
			require.NoError(n.t, file.Close())
			return
		}
	}
	n.t.Fatalf("no segment has offset %d", offset)
}

var damages = map[string]func(*node){
	"flipped bit":    func(n *node) { n.flipBit(3) },
	"first segment":  func(n *node) { require.NoError(n.t, n.disk.Remove(n.segments()[0])) },
	"middle segment": func(n *node) { require.NoError(n.t, n.disk.Remove(n.segments()[1])) },
	"last segments": func(n *node) {
		for _, path := range n.segments()[2:] {
			require.NoError(n.t, n.disk.Remove(path))
		}
	},
	"directory": func(n *node) { require.NoError(n.t, n.disk.RemoveAll(n.path())) },
}

func TestDamageStopsOneReplicaWhichIsCopiedAgain(t *testing.T) {
	t.Parallel()
	for i, name := range slices.Sorted(maps.Keys(damages)) {
		spoil := damages[name]
		moments := []string{"down", "following", "leading", "writing"}
		if scale.Of(t) == scale.Quick { // each damage and each moment, but not each pair
			moments = []string{moments[i%len(moments)]}
		}
		for _, when := range moments {
			t.Run(name+" while "+when, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					f := newFleet(t)
					f.tuning.sharing = journal.Always
					f.grow(3, small())
					_, err := f.nodes[0].CreateLog("other", nil)
					require.NoError(t, err)
					f.leader().fill(900, 1)
					time.Sleep(time.Minute) // the journal writes the segments
					n, end := f.nodes[1], uint64(900)
					if when == "leading" {
						n = f.nodes[0]
					}
					if when == "down" || when == "writing" {
						f.leader().fill(8, 1)
						end += 8
						f.settle()
					}
					if when == "down" {
						n.crash()
					}
					if spoil(n); when == "down" {
						n.start()
					} else if when == "writing" {
						f.leader().fill(400, 1)
						end += 400
					}
					other := partitionOf(t, n.Engine, "other")
					f.await("a new replica", func() bool {
						require.NoError(t, other.ReadBarrier(ctx))
						return slices.ContainsFunc(f.copies()[n.name], func(dir string) bool { return dir != "0" && dir != "0.damaged" })
					})
					f.isOn(end, "a", "b", "c")
					f.await("a good status", func() bool { return !n.warns("") })
					require.NoError(t, n.stop())
					n.start()
					f.await("the preferred leader", func() bool { return f.leader() == f.nodes[0] })
					f.isOn(end, "a", "b", "c")
				})
			})
		}
	}
}

func TestAReadThatMeetsDamageGoesToAnotherMember(t *testing.T) {
	withPlaced(t, 4, []uint64{1, 2, 3}, func(f *fleet) {
		f.leader().fill(900, 1)
		f.settle()
		b := f.nodes[1]
		b.flipBit(3)
		_, err := read(b.a(), 0, 900)
		require.Equal(t, "a", requireReason(t, reason.NotLeader, err).LeaderId)
		time.Sleep(time.Second)
		f.isOn(900, "a", "b", "c")
	})
}

func TestWithoutASoundMajorityNothingIsDeletedAndNoDamagedReplicaVotes(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		a, b, c := f.nodes[0], f.nodes[1], f.nodes[2]
		c.stop()
		a.fill(900, 1)
		f.settle()
		a.stop()
		b.flipBit(3)
		f.await("the scrub", func() bool { return b.warns("log a is damaged on b") })
		b.crash()
		b.flipBit(3) // only the mark stops it now
		b.start()
		c.start()
		time.Sleep(time.Minute)
		require.Nil(t, c.a().Leader().Peer, "c lacks the records")
		require.Equal(t, []string{"0", "0.damaged"}, f.copies()["b"])
		advice := strings.Join(c.Status(ctx).Warnings, "\n")
		require.Contains(t, advice, "no sound majority")
		require.Contains(t, advice, "walctl repair")

		require.NoError(t, b.stop())
		require.NoError(t, b.disk.Remove(b.path()+".damaged"))
		b.start()
		f.leader()
		f.hold(0, 900)
	})
}

func TestAStandbyKeepsItsFilesUntilItHasTheCopyAndCanThenBePromoted(t *testing.T) {
	withManualFleet(t, 1, func(f *fleet) {
		a, b := f.nodes[0], f.standby()
		a.fill(900, 1)
		f.settle()
		f.drop(func(_ string, m Message) bool {
			return raft.GenerationOf(m.GetTo()) != 0 && m.GetType() == raftpb.MsgApp
		})
		b.flipBit(3)
		time.Sleep(time.Minute)
		require.Len(t, f.copies()["b"], 3, "the old one, its mark, and the new one")
		f.requireBehind("b")
		f.dropNothing()
		f.isOn(900, "a", "b")

		a.crash()
		b.crash()
		require.Empty(t, b.forceOnce())
		f.hold(0, 900)
	})
}

func TestARepairDoesNotWaitForAMoveToADeadMember(t *testing.T) {
	withPlaced(t, 4, []uint64{1, 2, 3}, func(f *fleet) {
		f.leader().fill(900, 1)
		f.starve("d")
		f.assign(1, 2, 4)
		time.Sleep(2 * time.Second)
		f.nodes[3].crash()
		f.nodes[1].flipBit(3)
		time.Sleep(time.Minute)
		f.nodes[2].crash()
		f.leader().fill(1, 1)
	})
}

func TestADamagedReplicaWithRecordsThatAForcedPromotionLosesIsKept(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		a, b, c := f.nodes[0], f.nodes[1], f.nodes[2]
		c.crash()
		a.fill(900, 1)
		a.crash()
		b.crash()
		b.flipBit(3)
		c.forceOnce()
		b.start()
		f.await("the repair", func() bool {
			return len(f.copies()["b"]) == 2 && !slices.Contains(f.copies()["b"], "0.damaged") && c.Status(ctx).Moves == 0
		})
		f.hold(0, 0)
		require.Greater(t, len(b.names("data/logs/1/0.promotion1.kept/wal")), 3)
	})
}

func TestAStartReadsNoOldEntries(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		f.leader().fill(900, 1)
		f.settle()
		b := f.nodes[1]
		history := b.member.Loop.Accounts()[1].History
		require.NoError(t, b.stop())
		b.flipBit(3)
		b.options.Cluster.ScrubRate = -1
		b.start()
		f.settle()
		require.False(t, b.warns("damaged"))
		require.Equal(t, history, b.member.Loop.Accounts()[1].History, "the members can still compare their copies")
	})
}

func TestMemberWithoutItsMetaLogDoesNotStart(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		b := f.nodes[1]
		b.crash()
		require.NoError(t, b.disk.RemoveAll("data/meta"))
		require.Contains(t, requireReason(t, reason.Corrupt, b.tryStart()).Message, "tidemark members replace b")
	})
}

// segments returns the paths of the segments of the log "a", oldest first.
func (n *node) segments() (paths []string) {
	for _, name := range n.names(n.path("wal")) {
		if strings.HasSuffix(name, ".seg") {
			paths = append(paths, n.path("wal", name))
		}
	}
	return paths
}

func TestHalfAMarkStopsNothingAndGoesWithItsReplica(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		b := f.nodes[1]
		require.NoError(t, b.stop())
		file, err := b.disk.Create(b.path() + ".damaged.tmp")
		require.NoError(t, err)
		require.NoError(t, file.Close())
		b.start()
		f.leader().fill(1, 1)
		f.hold(0, 1)
		f.assign(1, 3)
		f.isOn(1, "a", "c")
	})
}
