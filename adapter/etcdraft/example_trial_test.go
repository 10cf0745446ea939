package etcdraft_test

import (
	"io"
	"log"
	"math"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/adapter/etcdraft"
)

// trialNode is a node on any storage. It notes the data that it applies.
type trialNode struct {
	*raft.RawNode
	save    func(raft.Ready)
	members *raftpb.ConfState
	applied string
}

func newTrialNode(id uint64, storage raft.Storage, save func(raft.Ready)) *trialNode {
	node, err := raft.NewRawNode(&raft.Config{ID: id, Storage: storage, ElectionTick: 10, HeartbeatTick: 1,
		MaxSizePerMsg: math.MaxUint64, MaxInflightMsgs: 256, Logger: &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)}})
	check(err)
	return &trialNode{RawNode: node, save: save}
}

// step handles one Ready, and passes its messages to peer. If peer is nil, they are lost.
func (n *trialNode) step(peer *trialNode) {
	rd := n.Ready()
	n.save(rd)
	if !raft.IsEmptySnap(rd.Snapshot) {
		n.applied = string(rd.Snapshot.GetData())
	}
	for _, e := range rd.CommittedEntries {
		if e.GetType() == raftpb.EntryNormal {
			n.applied += string(e.GetData())
			continue
		}
		var change raftpb.ConfChange
		check(proto.Unmarshal(e.GetData(), &change))
		n.members = n.ApplyConfChange(&change)
	}
	n.Advance(rd)
	for _, m := range rd.Messages {
		if peer != nil {
			check(peer.Step(m))
		}
	}
}

func TestTrialOnALearnerLeavesTheGroupAsItWas(t *testing.T) {
	old := raft.NewMemoryStorage()
	check(old.ApplySnapshot(etcdraft.NewGroup(&raftpb.ConfState{Voters: []uint64{1}}, nil).Snapshot))
	leader := newTrialNode(1, old, func(rd raft.Ready) { check(old.Append(rd.Entries)) })
	alone := func() {
		for leader.HasReady() {
			leader.step(nil)
		}
	}
	check(leader.Campaign())
	alone()
	check(leader.Propose([]byte("before ")))

	check(leader.ProposeConfChange(&raftpb.ConfChange{Type: raftpb.ConfChangeAddLearnerNode.Enum(), NodeId: new(uint64(9))}))
	alone()
	_, err := old.CreateSnapshot(leader.BasicStatus().Applied, leader.members, []byte(leader.applied))
	check(err)
	storage, err := etcdraft.Open(t.TempDir(), nil)
	check(err)
	learner := newTrialNode(9, storage, func(rd raft.Ready) {
		check(storage.Save(etcdraft.Update{HardState: rd.HardState, Entries: rd.Entries, Snapshot: rd.Snapshot}))
	})
	check(leader.Propose([]byte("during ")))
	for leader.Tick(); leader.HasReady() || learner.HasReady(); learner.step(leader) {
		leader.step(learner)
	}
	require.Equal(t, "before during ", learner.applied)
	hard, _, err := storage.InitialState()
	check(err)
	require.Equal(t, leader.BasicStatus().GetCommit(), hard.GetCommit())

	check(storage.Close()) // the group must not need the learner
	check(leader.ProposeConfChange(&raftpb.ConfChange{Type: raftpb.ConfChangeRemoveNode.Enum(), NodeId: new(uint64(9))}))
	check(leader.Propose([]byte("after")))
	alone()
	require.Equal(t, "before during after", leader.applied)
	require.Empty(t, leader.members.GetLearners())
}
