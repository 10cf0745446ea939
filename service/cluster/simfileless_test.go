package cluster_test

import (
	"bytes"
	"path/filepath"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/adapter/etcdraft"
)

const votesFile = "votes-0" // has all fileless replicas of a log with up to 256 partitions

// WantsFileless lets the replicas of narrow logs begin without files too. The engine finds this method by itself.
func (f slowFiles) WantsFileless() bool { return f.p.sim.plan.fileless }

// fileless returns the states of the main log's replicas in the vote file, by partition.
func (server *simServer) fileless() map[uint32]etcdraft.Meta {
	data, _ := server.disk.ReadFile(filepath.Join(mainDir, votesFile))
	_, rest, found := bytes.Cut(data, []byte("\n"))
	all := map[uint32]etcdraft.Meta{}
	for n := uint32(0); found && n < 256; n++ {
		state, size := protowire.ConsumeBytes(rest)
		rest = rest[size:]
		var m raftpb.Message
		if len(state) > 0 && proto.Unmarshal(state, &m) == nil {
			all[n] = etcdraft.Meta{Term: m.GetTerm(), Vote: m.GetVote(), Last: uint64(len(m.Entries)), AppState: m.Context}
		}
	}
	return all
}

// stored returns the state that a replica has written, with or without files.
func (v *view) stored() (etcdraft.Meta, error) {
	meta := v.wal().Meta()
	if meta == nil && v.log == mainLog {
		if state, found := v.process.fileless()[v.partition]; found {
			v.process.sim.counts["fileless replicas checked"]++
			return state, nil
		}
	}
	return etcdraft.DecodeMeta(meta)
}
