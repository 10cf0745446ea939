package engine

import (
	"io/fs"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/internal/vfs"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// stopAt lets a move run up to the first change of the seats that matches. No later entry passes. The
// members that are named in unaware do not learn that the change is committed.
func (f *fleet) stopAt(match func([]*raftpb.ConfChangeSingle) bool, unaware []string, members ...uint64) {
	var change atomic.Uint64
	f.drop(func(to string, m Message) bool {
		for _, e := range m.Entries {
			if c := new(raftpb.ConfChangeV2); e.GetType() == raftpb.EntryConfChangeV2 && proto.Unmarshal(e.Data, c) == nil && match(c.Changes) {
				change.CompareAndSwap(0, e.GetIndex())
			}
		}
		if m.Group == 0 || change.Load() == 0 {
			return false
		} else if slices.Contains(unaware, to) {
			m.Commit = new(min(m.GetCommit(), change.Load()-1))
		}
		return m.GetType() == raftpb.MsgApp && m.GetIndex()+uint64(len(m.Entries)) > change.Load()
	})
	f.assign(members...)
	f.await("the change", func() bool { return change.Load() != 0 })
	time.Sleep(5 * time.Second)
}

func TestAMoveWithinARackSurvivesTheLossOfThatRack(t *testing.T) {
	withPlaced(t, 5, []uint64{2, 1, 3}, func(f *fleet) {
		f.stopAt(func(c []*raftpb.ConfChangeSingle) bool {
			return len(c) > 0 && c[0].GetType() == raftpb.ConfChangeAddNode
		}, nil, 2, 4, 3)
		f.nodes[0].crash()
		f.nodes[3].crash()
		f.nodes[1].crash()
		f.nodes[1].start()
		f.dropNothing()
		f.leader().fill(1, 1)
	})
}

// The new voters do not know that the joint change has ended. So they need the old ones, if the leader fails.
func TestAMoveSurvivesItsLeaderAfterTheSwap(t *testing.T) {
	withPlaced(t, 5, []uint64{1, 2, 3}, func(f *fleet) {
		f.stopAt(func(c []*raftpb.ConfChangeSingle) bool { return len(c) == 0 }, []string{"d", "e"}, 1, 4, 5)
		f.nodes[0].crash()
		f.dropNothing()
		f.leader().fill(1, 1)
	})
}

func TestARebalanceCountsTheMovesThatRun(t *testing.T) {
	withPlaced(t, 3, []uint64{1}, func(f *fleet) {
		placement := PlacementOf(f.nodes[0].Engine)
		_, err := f.nodes[0].CreateLog("b", factor(3, 1), [][]uint64{{2}, {3}, {3}}...)
		require.NoError(t, err)
		f.drop(func(_ string, m Message) bool { return m.Group != 0 })
		_, err = placement.Assign(ctx, []Assignment{{Log: "b", Members: []uint64{3}}, {Log: "b", Partition: 1, Members: []uint64{1}}, {Log: "b", Partition: 2, Members: []uint64{2}}})
		require.NoError(t, err)
		list, err := placement.Rebalance(ctx, new(pb.RebalanceRequest))
		require.NoError(t, err)
		var to []string
		for _, move := range list.Moves {
			to = append(to, move.To...)
		}
		require.Equal(t, []string{"c", "a", "b"}, to, "these moves end in balance")
	})
}

func TestARemovedMemberLearnsWhereItsOnlyCopyGoes(t *testing.T) {
	withPlaced(t, 4, []uint64{4}, func(f *fleet) {
		d := f.nodes[3]
		d.fill(5, 1)
		d.crash()
		require.NoError(t, f.nodes[0].SetRole(ctx, "d", pb.Peer_REMOVED))
		time.Sleep(5 * time.Second)
		d.start()
		f.await("d to stop", func() bool { return d.Err() != nil })
		require.ErrorIs(t, d.Err(), ErrRemoved)
		f.leader().holds(0, 5)
	})
}

// The log makes its next segment under a temporary name.
func TestAFailedSyncIsDamageOnlyIfItsFileWasLost(t *testing.T) {
	withFleet(t, 1, func(f *fleet) {
		a := f.nodes[0]
		failed := &fs.PathError{Op: "sync", Path: a.path("wal", "0000000000000010.tmp"), Err: vfs.ErrRemoved}
		require.NoError(t, a.disk.RemoveAll(a.path()))
		require.True(t, a.member.IsDamage(failed))
		failed.Path, failed.Err = a.path("runs", "0000000000000001.seg"), syscall.EIO
		require.False(t, a.member.IsDamage(failed), "a compaction removes the run that has failed")
	})
}
