package replica

import (
	"cmp"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/service/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/engine/internal/partition"
	"github.com/tidemark/tidemark/service/engine/internal/storage"
	"github.com/tidemark/tidemark/service/engine/raft"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/gate"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

// OpenReplica opens a partition, and creates its files unless its founding version is below made.
// It does not start the group.
func (h *Host) OpenReplica(c *pb.LogCommand, n int, made uint64) (*Replica, error) {
	p := &Replica{host: h, log: c}
	p.Log = partition.New(h.Env, h.Dir.Locate(c, n), c.Config, &committer{Replica: p, Mutex: gate.New()})
	saved, err := p.LoadCheckpoint()
	if err != nil {
		return nil, err
	}
	founding := catalog.FoundingOf(c, n)
	options := storage.GroupOptions{At: p.Location, Config: c.Config, MustExist: founding.Version < made, ExpectLSN: saved.LSN}
	options.Adopt = func(log *wal.Log) (etcdraft.Adoption, error) { return p.adopt(log, saved) }
	config := raft.Config{ID: groupID(c.LogId, n), Logger: p.Logger, Gather: !h.Options.Stepped, Guard: p}
	if p.Group, err = h.openGroup(config, options, founding); err != nil {
		return nil, err
	}
	p.WAL = p.Group.Storage().Log()
	if err = p.load(saved); err != nil {
		p.CloseRuns()
		p.Group.Close()
		return nil, storage.Translate(p.Name, err)
	}
	if p.Group.State().Diverged {
		p.markStopped()
	}
	return p, nil
}

// load builds the committed state from the checkpoint or the snapshot, and the entries after it.
func (p *Replica) load(s partition.State) error {
	snapshot, err := p.Group.Storage().Snapshot()
	if err != nil {
		return err
	}
	if index := snapshot.GetMetadata().GetIndex(); index > uint64(s.LSN) {
		if s, err = partition.DecodeSnapshot(snapshot.GetData()); err != nil {
			return err
		}
	} else if index < uint64(s.LSN) {
		if h, err := p.Header(s.LSN, new([]byte)); err != nil {
			return err
		} else if partition.After(s.LSN, h) != s.Position {
			return reason.New(reason.Corrupt, "%s: the checkpoint is of another copy of the log", p.Name)
		}
	}
	p.Reset(s)
	if !p.host.Options.SkipScan {
		if err := p.Group.Scan(uint64(s.LSN)); err != nil {
			return err
		}
	}
	if err := p.Group.Load(p, uint64(s.LSN), s.Header()); err != nil {
		return err
	}
	if err := p.LoadRuns(p.Group.State().Owner); err != nil || p.host.Options.SkipScan {
		return err
	}
	return p.ScanRuns()
}

// adopt takes over the write-ahead log of a single server, in place.
func (p *Replica) adopt(log *wal.Log, saved partition.State) (a etcdraft.Adoption, err error) {
	snapshot, err := partition.Adopt(p.host.Dir, p.Location, log, saved)
	if a.AppState = adoptedState(log); snapshot != nil {
		a.Snapshot = adoptedSnapshot(log.FirstLSN()-1, snapshot)
	}
	return a, err
}

// adoptedState returns the state of a replica for the log of a single server. An empty log gets its
// seats as a new one does.
func adoptedState(log *wal.Log) []byte {
	s := &pb.ReplicaState{Owner: string(log.Meta())}
	if log.LastLSN() > 0 {
		s.Seats = &pb.Seats{Voters: []uint64{catalog.FounderID}}
	}
	data, _ := proto.Marshal(s) // the caller has checked the owner
	return data
}

func adoptedSnapshot(lsn wal.LSN, data []byte) *raftpb.Snapshot {
	return &raftpb.Snapshot{Data: data, Metadata: &raftpb.SnapshotMetadata{
		Index: new(uint64(lsn)), Term: new(uint64(partition.LocalTerm)), ConfState: &raftpb.ConfState{Voters: []uint64{catalog.FounderID}},
	}}
}

// openGroup opens the storage of a raft group, and gives a new one its owner and its seats.
func (h *Host) openGroup(c raft.Config, o storage.GroupOptions, f *pb.Founding) (*raft.Group, error) {
	c.Self, c.Name = h.Peers.Self().Id, o.At.Name
	g, err := h.Dir.OpenGroup(h.Loop, c, o)
	if err != nil {
		return nil, err
	}
	if err := h.seat(g, o.At.Owner, f); err != nil {
		g.Close()
		return nil, storage.Translate(c.Name, err)
	}
	return g, nil
}

// seat gives a group its seats if it is new, or if this member has taken over since it last ran.
func (h *Host) seat(g *raft.Group, owner string, f *pb.Founding) error {
	id, seats := h.Dir.Identity(), g.State().Seats
	hard, _, err := g.Storage().InitialState()
	if err != nil {
		return err
	}
	last, err := g.Storage().LastIndex()
	if err != nil {
		return err
	}
	switch t := id.Takeover; {
	case seats == nil && f.Incarnation >= t.GetIncarnation():
		seats = &pb.Seats{Voters: f.Voters}
	case seats == nil, hard.GetTerm() < catalog.FirstTerm(t) && t.By == id.MemberID:
		seats = seatsAfter(t, g.ID)
	default:
		return nil
	}
	hard = &raftpb.HardState{Term: new(catalog.FirstTerm(id.Takeover)), Commit: &last}
	return g.Save(hard, func(s *pb.ReplicaState) { s.Owner, s.Seats, s.Diverged = cmp.Or(s.Owner, owner), seats, false })
}

func seatsAfter(t *pb.Takeover, group uint64) *pb.Seats {
	return &pb.Seats{Voters: []uint64{t.By}, Index: catalog.ForkOf(t, group).GetIndex()}
}

// Rewind saves the records of a partition that the new leader lacks, and cuts them off. If a
// snapshot or the runs may depend on them, it removes the partition instead, and the leader sends all of it.
func (h *Host) Rewind(c *pb.LogCommand, n int, id *storage.Identity) error {
	p, err := h.OpenReplica(c, n, 0)
	if err != nil {
		return err
	}
	t, stored := id.Takeover, p.Group.Storage()
	common, err := p.commonPrefix(id)
	if err == nil {
		err = p.saveRecords(p.RecordsAfter(common))
	}
	cut := err == nil && p.mayCutAt(common)
	if cut {
		err = cmp.Or(h.Dir.Remove(p.CheckpointFile()), h.Dir.SyncDir(p.Dir))
	}
	if cut && err == nil {
		state := proto.CloneOf(p.Group.State())
		state.Seats = seatsAfter(t, p.Group.ID)
		app, _ := proto.Marshal(state) // it was encoded before
		commit := min(common, uint64(p.Committed().LSN))
		err = stored.Rewind(common, &raftpb.HardState{Term: new(catalog.FirstTerm(t)), Commit: &commit}, app)
	}
	if err = cmp.Or(err, p.Close(catalog.WasDeleted(c.Log))); err != nil || cut { // that cause writes no checkpoint
		return storage.Translate(p.Name, err)
	}
	return h.Dir.RemoveAtOnce(p.Dir)
}

// commonPrefix returns the index up to which the new leader is known to have this member's entries.
func (p *Replica) commonPrefix(id *storage.Identity) (uint64, error) {
	stored := p.Group.Storage()
	fork := catalog.ForkOf(id.Takeover, p.Group.ID)
	if fork == nil || id.Unrelated || p.isDiverged() {
		return 0, nil
	}
	last, err := stored.LastIndex()
	// Only one leader writes entries of a term. So if the terms agree, the logs agree up to there.
	index := min(last, fork.Index)
	if term, err := stored.Term(index); err == nil && term == fork.Term {
		return index, nil
	}
	return min(fork.Commit, uint64(p.Committed().LSN)), err
}

func (p *Replica) mayCutAt(index uint64) bool {
	snapshot, err := p.Group.Storage().Snapshot()
	trimmed := p.Manifest().Start > 0 && uint64(p.WAL.LastLSN()) > index // a lost entry may have set the start of the runs
	if err != nil || index == 0 || p.seen() > index || trimmed {
		return false
	} else if snapshot.GetMetadata().GetIndex() == 0 {
		return true
	}
	s, err := partition.DecodeSnapshot(snapshot.GetData())
	return err == nil && uint64(s.Covered) <= index
}

// End returns where the log ends, and what a takeover there may lose.
func (p *Replica) End() (*pb.Fork, *pb.Loss, error) {
	end, err := p.Group.End()
	loss := p.TotalLoss()
	loss.FirstLost, loss.FirstDoubtful = end.Next, end.Committed // even a lone voter sends an entry before it has synced it
	if p.seen() > end.Fork.GetIndex() {
		loss.FirstDoubtful = min(p.Committed().Start, end.Committed)
	}
	if err == nil && p.isDiverged() { // the other members must not rely on terms or commits
		end.Fork.Term, end.Fork.Commit, loss.FirstDoubtful = 0, 0, p.Stats().Start
	}
	return end.Fork, loss, err
}

// TotalLoss returns the loss of a partition that the new leader did not have.
func (p *Replica) TotalLoss() *pb.Loss {
	return &pb.Loss{Log: p.log.Log, Partition: uint32(uint16(p.Group.ID))}
}
