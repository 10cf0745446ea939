package replica

import (
	"cmp"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/service/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/service/engine/internal/catalog/takeovers"
	"github.com/tidemark/tidemark/service/engine/internal/partition"
	"github.com/tidemark/tidemark/service/engine/internal/partition/committed"
	"github.com/tidemark/tidemark/service/engine/internal/partition/ondisk"
	"github.com/tidemark/tidemark/service/engine/internal/storage"
	"github.com/tidemark/tidemark/service/engine/raft"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/gate"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

// OpenReplica opens the replica with that id, and creates its files unless they must exist. It does not start the group.
func (h *Host) OpenReplica(s logs.Slot, id uint64, mustExist bool) (*Replica, error) {
	c, at, env := s.Log, h.locate(s, id), h.Env
	p := &Replica{host: h, log: c}
	env.Annex = func(lsn wal.LSN) []byte { return p.Group.HistoryUpTo(uint64(lsn)) }
	env.Admit = func(where string, size int64, c *pb.LogConfig) error {
		return h.Peers.AdmitBytes(where, size, c, p.Group.Voters)
	}
	p.Log = partition.New(env, at, c.Config, &committer{Replica: p, Mutex: gate.New()})
	saved, err := p.LoadCheckpoint()
	if err = cmp.Or(at.CheckMark(h.Dir), err); err != nil {
		return nil, err
	}
	options := storage.GroupOptions{At: at, Config: c.Config, MustExist: mustExist, ExpectLSN: saved.LSN}
	options.Adopt = func(log *wal.Log) (etcdraft.Adoption, error) { return p.adopt(log, saved) }
	config := raft.Config{ID: s.Group(), Self: id, Logger: p.Logger, Gather: !h.Options.Stepped, Guard: p, Isolator: p}
	if p.Group, err = h.openGroup(config, options, s.Founding()); err != nil {
		return nil, err
	}
	p.Follow(s)
	p.WAL = p.Group.Storage().Log()
	if err = p.load(saved); err != nil {
		p.CloseRuns()
		p.Group.Close()
		return nil, storage.Translate(p.Name, err)
	}
	if p.Group.State().Diverged {
		p.markStopped()
	}
	p.own.Lock()
	defer p.own.Unlock()
	p.own.opened = true
	return p, nil
}

func (h *Host) locate(s logs.Slot, id uint64) storage.Location {
	return h.Dir.LocateCopy(s.Log, storage.Copy{Partition: s.N, Generation: raft.GenerationOf(id)})
}

// load builds the committed state from the checkpoint or the snapshot, and the entries after it.
func (p *Replica) load(s committed.State) error {
	snapshot, err := p.Group.Storage().Snapshot()
	if err != nil {
		return err
	}
	if index := snapshot.GetMetadata().GetIndex(); index > uint64(s.LSN) {
		if s, err = committed.DecodeSnapshot(snapshot.GetData()); err != nil {
			return err
		}
	} else if index < uint64(s.LSN) {
		if h, err := p.Header(s.LSN, new([]byte)); err != nil {
			return err
		} else if committed.After(s.LSN, h) != s.Position {
			return reason.New(reason.Corrupt, "%s: the checkpoint is of another copy of the log", p.Name)
		}
	}
	recalled := p.Group.Recall(s.Annex, uint64(s.LSN))
	s.Annex = nil
	p.Reset(s)
	if !recalled && !p.host.Options.SkipScan { // the checkpoint is of an older version, or of a single server
		if err := p.Group.Scan(uint64(s.LSN)); err != nil {
			return err
		}
	}
	if err := p.Group.Load(p, uint64(s.LSN), s.Header()); err != nil {
		return err
	}
	return p.LoadRuns(p.Group.State().Owner)
}

// adopt takes over the write-ahead log of a single server, in place.
func (p *Replica) adopt(log *wal.Log, saved committed.State) (a etcdraft.Adoption, err error) {
	snapshot, err := ondisk.Adopt(p.host.Dir, p.Location, log, saved)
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
		s.Seats = &pb.Seats{Voters: []uint64{rosters.FounderID}}
	}
	data, _ := proto.Marshal(s) // the caller has checked the owner
	return data
}

func adoptedSnapshot(lsn wal.LSN, data []byte) *raftpb.Snapshot {
	return &raftpb.Snapshot{Data: data, Metadata: &raftpb.SnapshotMetadata{
		Index: new(uint64(lsn)), Term: new(uint64(partition.LocalTerm)), ConfState: &raftpb.ConfState{Voters: []uint64{rosters.FounderID}},
	}}
}

// openGroup opens the storage of a raft group, and gives a new one its owner and its seats.
func (h *Host) openGroup(c raft.Config, o storage.GroupOptions, f *pb.Founding) (*raft.Group, error) {
	c.Self, c.Name = cmp.Or(c.Self, h.Peers.Self().Id), o.At.Name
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
	t := id.Takeover
	origin, incarnation := takeovers.FirstVoters(t, g.ID, f)
	if seats != nil && (hard.GetTerm() >= takeovers.FirstTerm(incarnation) || t.By != id.MemberID || takeovers.ForkOf(t, g.ID).GetAbsent()) {
		return nil
	}
	hard, seats = &raftpb.HardState{Term: new(takeovers.FirstTerm(incarnation)), Commit: &last}, origin
	return g.Save(hard, func(s *pb.ReplicaState) { s.Owner, s.Seats, s.Diverged = cmp.Or(s.Owner, owner), seats, false })
}

// Rewind saves the records of a replica that the new leader lacks, and cuts them off. If a
// snapshot or the runs may depend on them, it removes the replica instead, and the leader sends all of it.
//
// If the takeover does not cover the partition, the replica stays as it is, unless it has missed an earlier one that did.
func (h *Host) Rewind(s logs.Slot, generation uint64, id *storage.Identity) error {
	replica := raft.ReplicaID(id.MemberID, generation)
	err := h.rewind(s, replica, id)
	if reason.Of(err) != reason.Corrupt {
		return err
	}
	at := h.locate(s, replica)
	if err := at.Mark(h.Dir, err); err != nil || takeovers.ForkOf(id.Takeover, s.Group()).GetAbsent() { // it must never run with its old seats
		return err
	}
	return at.Keep(h.Dir, id.Takeover.Incarnation) // its records cannot be saved, and the repair would delete them
}

func (h *Host) rewind(s logs.Slot, replica uint64, id *storage.Identity) error {
	t := id.Takeover
	fork := takeovers.ForkOf(t, s.Group())
	p, err := h.OpenReplica(s, replica, fork.GetAbsent())
	if err != nil {
		return err
	}
	stored := p.Group.Storage()
	if hard, _, err := stored.InitialState(); err != nil ||
		fork.GetAbsent() && hard.GetTerm() >= takeovers.FirstTerm(fork.Incarnation) && hard.GetTerm() < takeovers.FirstTerm(fork.Incarnation+1) {
		return cmp.Or(err, p.Close(storage.ErrStopping))
	}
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
		state.Seats, _ = takeovers.FirstVoters(t, p.Group.ID, s.Founding())
		app, _ := proto.Marshal(state) // it was encoded before
		commit := min(common, uint64(p.Committed().LSN))
		err = stored.Rewind(common, &raftpb.HardState{Term: new(takeovers.FirstTerm(t.Incarnation)), Commit: &commit}, app)
	}
	if err = cmp.Or(err, p.Close(logs.WasDeleted(s.Log.Log))); err != nil || cut { // that cause writes no checkpoint
		return storage.Translate(p.Name, err)
	}
	return h.Dir.RemoveAtOnce(p.Dir)
}

// commonPrefix returns the index up to which the new leader is known to have this member's entries.
func (p *Replica) commonPrefix(id *storage.Identity) (uint64, error) {
	stored := p.Group.Storage()
	fork := takeovers.ForkOf(id.Takeover, p.Group.ID)
	if fork == nil || fork.Absent || id.Unrelated || p.isDiverged() {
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
	s, err := committed.DecodeSnapshot(snapshot.GetData())
	return err == nil && uint64(s.Covered) <= index
}

// End returns where the log ends, and what a takeover there may lose.
func (p *Replica) End() (*pb.Fork, *pb.Loss, error) {
	end, err := p.Group.End()
	loss := &pb.Loss{Log: p.log.Log, Partition: uint32(p.Slot().N)}
	loss.FirstLost, loss.FirstDoubtful = end.Next, end.Committed // even a lone voter sends an entry before it has synced it
	if p.seen() > end.Fork.GetIndex() {
		loss.FirstDoubtful = min(p.Committed().Start, end.Committed)
	}
	if err == nil && p.isDiverged() { // the other members must not rely on terms or commits
		end.Fork.Term, end.Fork.Commit, loss.FirstDoubtful = 0, 0, p.Log.Stats().Start
	}
	if err == nil && raft.GenerationOf(p.Group.Self) != 0 {
		end.Fork.Replica = p.Group.Self
	}
	return end.Fork, loss, err
}
