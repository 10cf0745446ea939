package etcdraft_test

import (
	"io"
	"log"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/adapter/etcdraft"
)

func TestCommitOfAChangeOfMembersIsDurable(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		list := entries(1, 1, 1, 1)
		list[1].Type = pb.EntryConfChangeV2.Enum()
		s, d := k.filled(t, update{HardState: hard(1, 0, 1), Entries: list})
		require.NoError(t, s.Close())
		s = k.open(t, on(d))
		require.NoError(t, s.Save(update{HardState: hard(1, 0, 2)}))
		require.NoError(t, s.Save(update{HardState: hard(1, 0, 3)}))
		require.Contains(t, dump(k.open(t, on(d.State().Oldest().Disk()))), "commit 2\n")
	})
}

func TestBadSnapshotWithoutVoters(t *testing.T) {
	s, _ := filled(t, update{HardState: hard(1, 0, 1), Entries: entries(1, 1)})
	require.ErrorIs(t, s.CreateSnapshot(1, nil, nil), etcdraft.ErrInvalid)
}

func TestOlderSnapshotLeavesNewerMembers(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		s, _ := k.filled(t, etcdraft.NewGroup(voters(1), nil), update{HardState: hard(1, 0, 3), Entries: entries(2, 1, 1), ConfState: voters(1, 2, 3)})
		require.NoError(t, s.CreateSnapshot(2, voters(1), nil))
		_, members, err := s.InitialState()
		require.NoError(t, err)
		require.Equal(t, []uint64{1, 2, 3}, members.GetVoters())
	})
}

func TestBadWaysToCreateAGroup(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		s, d := k.filled(t)
		for _, u := range []update{{Snapshot: snapshot(0, 0)}, {ConfState: voters(1, 2)}, {ConfState: voters(1, 2), Entries: entries(1, 1)}} {
			require.ErrorContains(t, s.Save(u), "create the group with NewGroup")
		}
		require.ErrorContains(t, s.Save(etcdraft.NewGroup(nil, nil)), "no voters")
		require.NoError(t, s.Save(etcdraft.NewGroup(voters(1, 2), nil)))

		s = k.open(t, on(d.State().Oldest().Disk()))
		sameError(t, raft.ErrSnapOutOfDate, s.Save(etcdraft.NewGroup(voters(3), nil)))
		_, members, err := s.InitialState()
		require.NoError(t, err)
		require.Equal(t, []uint64{1, 2}, members.GetVoters())
	})
}

// A node that takes itself for the only member would commit entries of its own.
func TestNodeThatJoinsLearnsTheFounders(t *testing.T) {
	g := group{}
	for id := range uint64(3) {
		g.start(t, id+1, etcdraft.NewGroup(voters(1, 2, 3), nil))
	}
	require.NoError(t, g[1].Campaign())
	g.settle(t)
	g.start(t, 4)
	require.NoError(t, g[1].ProposeConfChange(&pb.ConfChange{Type: pb.ConfChangeAddNode.Enum(), NodeId: new(uint64(4))}))
	for range 5 {
		g.settle(t)
		g[1].Tick()
	}
	require.Equal(t, "voters=(1 2 3 4)", g[4].Status().Config.String())
}

// group has nodes with the plain loop, by their ids.
type group map[uint64]member

type member struct {
	*raft.RawNode
	storage *etcdraft.Storage
}

func (g group) start(t *testing.T, id uint64, updates ...update) {
	s, _ := filled(t, updates...)
	g[id] = member{must(raft.NewRawNode(&raft.Config{
		ID: id, Storage: s, ElectionTick: 10, HeartbeatTick: 1, MaxSizePerMsg: 1 << 20, MaxInflightMsgs: 256,
		Logger: &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)},
	})), s}
}

// settle runs the nodes until none has work.
func (g group) settle(t *testing.T) {
	for _, n := range g {
		if !n.HasReady() {
			continue
		}
		rd := n.Ready()
		require.NoError(t, n.storage.Save(update{HardState: rd.HardState, Entries: rd.Entries, Snapshot: rd.Snapshot}))
		for _, e := range rd.CommittedEntries {
			if change := new(pb.ConfChange); e.GetType() == pb.EntryConfChange {
				require.NoError(t, proto.Unmarshal(e.GetData(), change))
				require.NoError(t, n.storage.CreateSnapshot(e.GetIndex(), n.ApplyConfChange(change), nil))
			}
		}
		n.Advance(rd)
		for _, m := range rd.Messages {
			require.NoError(t, g[m.GetTo()].Step(m))
		}
		g.settle(t)
	}
}
