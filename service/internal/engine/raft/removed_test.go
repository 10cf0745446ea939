package raft

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/wal/waltest"
)

// A removed member stays in the meta log only while it drains. Otherwise it would never learn the next target.
func TestPlacedGroupAsksALeaderOutsideTheMetaLogToHandOver(t *testing.T) {
	for _, draining := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var sent []Message
			send := func(_ uint64, messages []Message) {
				sent = append(sent, messages...)
			}
			l := &leading{Loop: NewLoop(send, func(err error) { t.Error(err) })}
			g := startGroup(t, l.Loop, waltest.New(512), 1)
			g.SetTarget(Target{Placement: &pb.Placement{Replicas: []uint64{3}, Epoch: 1, Moving: true}})
			roster := &pb.Roster{Members: []*pb.Peer{
				{Id: 1, Role: pb.Peer_VOTER}, {Id: 2, Role: pb.Peer_REMOVED, Draining: draining}, {Id: 3, Role: pb.Peer_VOTER},
			}}
			for range transferTicks {
				l.hear(1, 2, &raftpb.Message{Type: raftpb.MsgHeartbeat.Enum()})
				l.Tick(Policy{Roster: roster})
				l.settle()
			}
			asked := slices.ContainsFunc(sent, func(m Message) bool { return m.GetType() == raftpb.MsgTransferLeader })
			require.Equal(t, !draining, asked)
		})
	}
}
