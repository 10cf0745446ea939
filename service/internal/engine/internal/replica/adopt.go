package replica

import (
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition/committed"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition/ondisk"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/wal"
)

// A single server that founds a cluster keeps its write-ahead logs in place. Each is adopted when it is
// first opened: it gets the state and the snapshot of a raft group whose only voter is the founder.

func adoptPartition(dir *storage.Dir, at storage.Location, log *wal.Log, checkpoint committed.State) (etcdraft.Adoption, error) {
	snapshot, err := ondisk.Adopt(dir, at, log, checkpoint)
	adoption := etcdraft.Adoption{AppState: adoptedState(log)}
	if snapshot != nil {
		adoption.Snapshot = adoptedSnapshot(log.FirstLSN()-1, snapshot)
	}
	return adoption, err
}

func adoptMeta(dir *storage.Dir, log *wal.Log) (etcdraft.Adoption, error) {
	if err := dir.Meta().CheckOwner(string(log.Meta())); err != nil {
		return etcdraft.Adoption{}, err
	}
	replayed := catalog.New(0)
	_, err := replayed.Replay(log.Records, log.FirstLSN(), catalog.NoRaft)
	adoption := etcdraft.Adoption{AppState: adoptedState(log)}
	if err != nil || log.LastLSN() == 0 {
		return adoption, err
	}
	state, _ := replayed.Snapshot()
	snapshot, err := proto.Marshal(state)
	adoption.Snapshot = adoptedSnapshot(log.LastLSN(), snapshot)
	return adoption, err
}

// adoptedState returns an encoded pb.ReplicaState. An empty log gets its voters from bootstrap, as a new one does.
func adoptedState(log *wal.Log) []byte {
	s := &pb.ReplicaState{Owner: string(log.Meta())}
	if log.LastLSN() > 0 {
		s.Seats = &pb.Seats{Voters: []uint64{rosters.FounderID}}
	}
	data, _ := proto.Marshal(s) // the caller has checked the owner
	return data
}

func adoptedSnapshot(lsn wal.LSN, data []byte) *raftpb.Snapshot {
	return &raftpb.Snapshot{Data: data, Metadata: &raftpb.SnapshotMetadata{
		Index:     new(uint64(lsn)),
		Term:      new(uint64(partition.LocalTerm)),
		ConfState: &raftpb.ConfState{Voters: []uint64{rosters.FounderID}},
	}}
}
