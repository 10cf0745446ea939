package etcdraft_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tidemark/tidemark/adapter/etcdraft"
)

func TestCommitOfAChangeOfMembersIsDurable(t *testing.T) {
	list := entries(1, 1, 1, 1)
	list[1].Type = pb.EntryConfChangeV2.Enum()
	s, d := filled(t, update{HardState: hard(1, 0, 1), Entries: list})
	require.NoError(t, s.Close())
	s = open(t, on(d))
	require.NoError(t, s.Save(update{HardState: hard(1, 0, 2)}))
	require.NoError(t, s.Save(update{HardState: hard(1, 0, 3)}))
	require.Contains(t, dump(open(t, on(d.State().Oldest().Disk()))), "commit 2\n")
}

func TestBadSnapshotWithoutVoters(t *testing.T) {
	s, _ := filled(t, update{HardState: hard(1, 0, 1), Entries: entries(1, 1)})
	require.ErrorIs(t, s.CreateSnapshot(1, nil, nil), etcdraft.ErrInvalid)
}

func TestOlderSnapshotLeavesNewerMembers(t *testing.T) {
	s, _ := filled(t, update{HardState: hard(1, 0, 3), Entries: entries(1, 1, 1, 1), ConfState: voters(1, 2, 3)})
	require.NoError(t, s.CreateSnapshot(1, voters(1), nil))
	_, members, err := s.InitialState()
	require.NoError(t, err)
	require.Equal(t, []uint64{1, 2, 3}, members.GetVoters())
}
