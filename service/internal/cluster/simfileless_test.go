package cluster_test

import (
	"bytes"
	"errors"
	"io/fs"
	"path/filepath"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/adapter/etcdraft"
)

const (
	votesFile = "votes-0"  // has all fileless replicas of a log with up to 256 partitions
	listFile  = "fileless" // the founder keeps it from its time as a single server
)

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
			v.countOrigin()
			return state, nil
		}
	}
	return etcdraft.DecodeMeta(meta)
}

// checkFilelessLeader checks that a new leader without files has stored its term. A lone voter sends no promise that would show that.
func (v *view) checkFilelessLeader(term uint64) {
	p := v.process
	if p.alone || v.log != mainLog || v.wal().Meta() != nil || p.spoiled[v.dir()] {
		return
	}
	if _, err := p.simServer.disk.Stat(v.dir()); !errors.Is(err, fs.ErrNotExist) { // it is getting its files
		return
	}
	stored, _ := v.stored()
	p.sim.check(stored.Term >= term, "not durable: %v leads without files in term %d, and has stored term %d", v, term, stored.Term)
}

// countOrigin counts a check of a fileless replica that has not begun with a new log of a cluster.
func (v *view) countOrigin() {
	s := v.process.sim
	switch {
	case s.plan.bornPlaced:
	case v.process.engine.Self().Id != 1: // the main log was created on the founder alone
		s.counts["fileless replicas of later members checked"]++
	case s.plan.inPlace:
		s.counts["fileless replicas of a single server checked"]++
	}
}

// startClientsSoon delays the clients in some runs. Empty partitions then meet the founding, new members and the first faults.
func (s *sim) startClientsSoon() {
	if !s.plan.fileless || s.feature.name != "" || s.plan.transactors > 0 || s.oneIn(3) {
		s.startClients()
		return
	}
	s.spawn(func(a *actor) {
		a.sleep(a.about(3 * time.Second))
		if !a.calm {
			a.startClients()
		}
	})
}
