package replica

import (
	"cmp"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/takeovers"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition/committed"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
	"github.com/tidemark/tidemark/service/reason"
)

// This file has one replica's part in a takeover: End on the member that takes over, and Rewind on those
// that rejoin it. member/hosted/takeover.go explains the whole.

// End returns where the log ends, and what a takeover there may lose.
func (p *Replica) End() (*pb.Fork, *pb.Loss, error) {
	end, err := p.Group.End()
	loss := &pb.Loss{
		Log:           p.command.Log,
		Partition:     uint32(p.Slot().N),
		FirstLost:     end.Next,
		FirstDoubtful: end.Committed, // even a lone voter sends an entry before it has synced it
	}
	if p.LastSeenByRuns() > end.Fork.GetIndex() {
		loss.FirstDoubtful = min(p.Committed().Start, end.Committed)
	}
	if err != nil {
		return end.Fork, loss, err
	}
	if p.differs() { // the other members must not rely on terms or commits
		end.Fork.Term = 0
		end.Fork.Commit = 0
		loss.FirstDoubtful = p.Log.Stats().Start
	}
	if raft.GenerationOf(p.Group.Self) != 0 {
		end.Fork.Replica = p.Group.Self
	}
	return end.Fork, loss, nil
}

// Rewind saves the records of a closed replica that the new leader lacks, and cuts them off. If a
// snapshot or the runs may depend on them, it removes the replica instead, and the leader sends all of it.
//
// If the takeover does not cover the partition, the replica stays as it is, unless it has missed an earlier one that did.
func (h *Host) Rewind(s logs.Slot, generation uint64, id *storage.Identity) error {
	replicaID := raft.ReplicaID(id.MemberID, generation)
	err := h.rewind(s, replicaID, id)
	if reason.Of(err) != reason.Corrupt {
		return err
	}
	at := locate(h.Dir, s, replicaID)
	if err := at.Mark(h.Dir, err); err != nil { // it must never run with its old voters
		return err
	}
	if takeovers.ForkOf(id.Takeover, s.Group()).GetAbsent() {
		return nil
	}
	return at.Keep(h.Dir, id.Takeover.Incarnation) // its records cannot be saved, and the repair would delete them
}

func (h *Host) rewind(s logs.Slot, replicaID uint64, id *storage.Identity) error {
	fork := takeovers.ForkOf(id.Takeover, s.Group())
	presence := MayCreate
	if fork.GetAbsent() {
		presence = MustExist
	}
	p, err := h.OpenReplica(s, replicaID, presence)
	if err != nil {
		return err
	}
	hard, _, err := p.Group.Stored().InitialState()
	if err != nil || fork.GetAbsent() && isTermOf(hard.GetTerm(), fork.Incarnation) {
		closeErr := p.Close(storage.ErrStopping)
		return cmp.Or(err, closeErr)
	}

	cut, err := p.saveAndCut(id)
	closeErr := p.Close(logs.WasDeleted(s.Log.Log)) // that cause writes no checkpoint
	if err := cmp.Or(err, closeErr); err != nil {
		return storage.Translate(p.Name, err)
	}
	if cut {
		return nil
	}
	return p.RemoveReplica(h.Dir)
}

func isTermOf(term uint64, incarnation uint32) bool {
	return takeovers.FirstTerm(incarnation) <= term && term < takeovers.FirstTerm(incarnation+1)
}

// saveAndCut saves the records that the new leader may lack. It reports whether the log could then be cut before them.
func (p *Replica) saveAndCut(id *storage.Identity) (cut bool, err error) {
	if !p.HasWAL() {
		return false, nil
	}
	common, err := p.commonPrefix(id)
	if err != nil {
		return false, err
	}
	lacked, err := p.lackedAfter(common)
	if err != nil {
		return false, err
	}
	if err := p.saveRecords(lacked); err != nil {
		return false, err
	}
	if !p.mayCutAfter(common) {
		return false, nil
	}
	return true, p.cutAfter(common, id.Takeover)
}

// commonPrefix returns the index up to which the new leader is known to have this member's entries.
func (p *Replica) commonPrefix(id *storage.Identity) (uint64, error) {
	stored := p.Group.Stored()
	fork := takeovers.ForkOf(id.Takeover, p.Group.ID)
	if fork == nil || fork.Absent || id.Unrelated || p.differs() {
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

// mayCutAfter reports whether neither the runs nor the snapshot depend on an entry after index.
func (p *Replica) mayCutAfter(index uint64) bool {
	snapshot, err := p.Group.Storage().Snapshot()
	trimmed := p.Manifest().Start > 0 && uint64(p.WAL().LastLSN()) > index // a lost entry may have set the start of the runs
	if err != nil || index == 0 || p.LastSeenByRuns() > index || trimmed {
		return false
	}
	if snapshot.GetMetadata().GetIndex() == 0 {
		return true
	}
	s, err := committed.DecodeSnapshot(snapshot.GetData())
	return err == nil && uint64(s.Covered) <= index
}

// cutAfter drops the entries after index, and gives the group the first voters and the first term after t.
// The checkpoint goes first, since it may cover those entries.
func (p *Replica) cutAfter(index uint64, t *pb.Takeover) error {
	removeErr := p.host.Dir.Remove(p.CheckpointFile())
	syncErr := p.host.Dir.SyncDir(p.Dir)
	if err := cmp.Or(removeErr, syncErr); err != nil {
		return err
	}
	state := proto.CloneOf(p.Group.State())
	state.Seats, _ = takeovers.FirstVoters(t, p.Group.ID, p.Slot().Founding())
	encoded, _ := proto.Marshal(state) // it was encoded before
	commit := min(index, uint64(p.Committed().LSN))
	hard := &raftpb.HardState{Term: new(takeovers.FirstTerm(t.Incarnation)), Commit: &commit}
	return p.Group.Storage().Rewind(index, hard, encoded)
}
