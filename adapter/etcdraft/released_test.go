package etcdraft_test

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/internal/testkit/sample"
)

func releasedEntry(index uint64) *pb.Entry {
	data := strings.Repeat(fmt.Sprintf("entry %d;", index), int(1+index%7*5))
	return &pb.Entry{Index: &index, Term: new(1 + index/20), Type: pb.EntryNormal.Enum(), Data: []byte(data)}
}

// Each sample has the entries 20 to 60, a snapshot at 30, a HardState and an AppState. Its last
// Save has replaced entries. Then its writer has closed the storage, or got SIGKILL.
func TestReleasedStoragesOpenWhole(t *testing.T) {
	for name, checksum := range map[string]string{
		"2797597-closed": "3e1b08febffe523f6f3dd9dcd7615571e8b3ae7b1839e05210411f21e0121e65",
		"2797597-killed": "86ca8e57a8038439c754816ca8410d542fb03c861903e36345856aedaa7c6ca9",
	} {
		t.Run(name, func(t *testing.T) {
			dir := sample.Unpack(t, name, checksum)
			for round := range uint64(2) { // the second round finds the save of the first
				s, err := etcdraft.Open(dir, nil)
				require.NoError(t, err)
				defer s.Close()
				checkReleased(t, s, round, "state 30")
				require.NoError(t, s.Close())
			}
		})
	}
}

// The groups "bare" and "file" are like those samples, but the snapshot of the first has no data. A
// fourth group was deleted. The writer got SIGKILL.
func TestReleasedGroupsOpenWhole(t *testing.T) {
	dir := sample.Unpack(t, "eea053c-groups", "9c47287928c320895ce891d46452b6d557e0e9447bc2359f8b12d93c28e46d7c")
	for round := range uint64(2) {
		g := openMany(t, dir, nil)
		require.Equal(t, []string{"bare", "empty", "file"}, g.Names())
		require.Zero(t, must(g.of("empty").LastIndex()))
		checkReleased(t, g.of("bare"), round, "")
		checkReleased(t, g.of("file"), round, "state 30")
		require.NoError(t, g.Close())
	}
}

// checkReleased compares s with a sample after that many further saves, and makes the next one.
func checkReleased(t *testing.T, s *etcdraft.Storage, round uint64, snapshotData string) {
	number := func(n uint64, err error) uint64 {
		require.NoError(t, err)
		return n
	}
	same := func(want, got proto.Message) { require.True(t, proto.Equal(want, got), "got %v, want %v", got, want) }
	hardState := func(round uint64) *pb.HardState {
		return &pb.HardState{Term: new(5 + round), Vote: new(uint64(2)), Commit: new(57 + round)}
	}
	members := &pb.ConfState{Voters: []uint64{1, 2, 3}, Learners: []uint64{4}}
	last := 60 + round
	require.Equal(t, []uint64{20, last}, []uint64{number(s.FirstIndex()), number(s.LastIndex())})
	entries, err := s.Entries(20, last+1, math.MaxUint64)
	require.NoError(t, err)
	require.Len(t, entries, int(last-19))
	for i, e := range entries {
		same(releasedEntry(uint64(20+i)), e)
	}
	for i := uint64(19); i <= last; i++ {
		require.Equal(t, 1+i/20, number(s.Term(i)))
	}

	hard, conf, err := s.InitialState()
	require.NoError(t, err)
	same(hardState(round), hard)
	require.NoError(t, members.Equivalent(conf))
	snapshot, err := s.Snapshot()
	require.NoError(t, err)
	require.Equal(t, []uint64{30, 2}, []uint64{snapshot.Metadata.GetIndex(), snapshot.Metadata.GetTerm()})
	require.NoError(t, members.Equivalent(snapshot.Metadata.ConfState))
	require.Equal(t, snapshotData, string(snapshot.Data))
	app, err := s.AppState()
	require.NoError(t, err)
	require.Equal(t, "node 1", string(app))

	require.NoError(t, s.Save(etcdraft.Update{HardState: hardState(round + 1), Entries: []*pb.Entry{releasedEntry(last + 1)}}))
}
