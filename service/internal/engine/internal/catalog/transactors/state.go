package transactors

import (
	"cmp"
	"fmt"
	"slices"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/consumers"
)

// Producer is the sender of a request.
type Producer struct {
	Name  string // its transactional id
	ID    uint64
	Epoch uint32
}

func producerOf(t *pb.Transactor) Producer {
	return Producer{Name: t.Name, ID: t.Producer.GetId(), Epoch: t.Producer.GetEpoch()}
}

func (p Producer) is(stored *pb.ProducerEpoch) bool {
	return stored != nil && p.ID == stored.Id && p.Epoch == stored.Epoch
}

// check returns an error unless p is the present producer of t, which may be nil.
func (p Producer) check(t *pb.Transactor) error {
	switch {
	case t == nil:
		return UnknownProducer.err(p.Name, "it is unknown, or has expired: start the producer again")
	case p.ID != t.Producer.GetId():
		return UnknownProducer.err(p.Name, fmt.Sprintf("it does not belong to producer %d", p.ID))
	case t.Retired:
		return Fenced.err(p.Name, "a forced promotion has fenced its producer: start that again")
	case p.Epoch != t.Producer.GetEpoch():
		return Fenced.err(p.Name, fmt.Sprintf("the producer has epoch %d, want %d: another one has started, or its transaction was aborted",
			p.Epoch, t.Producer.GetEpoch()))
	}
	return nil
}

var stateNames = map[pb.Transactor_State]string{
	pb.Transactor_EMPTY:           "Empty",
	pb.Transactor_ONGOING:         "Ongoing",
	pb.Transactor_PREPARE_COMMIT:  "PrepareCommit",
	pb.Transactor_PREPARE_ABORT:   "PrepareAbort",
	pb.Transactor_COMPLETE_COMMIT: "CompleteCommit",
	pb.Transactor_COMPLETE_ABORT:  "CompleteAbort",
}

// StateOf returns Kafka's name for the state of t.
func StateOf(t *pb.Transactor) string { return stateNames[t.GetState()] }

// IsOngoing reports whether t has a transaction without a decision.
func IsOngoing(t *pb.Transactor) bool { return t.GetState() == pb.Transactor_ONGOING }

// IsEnding reports whether t has a decision that may still lack markers.
func IsEnding(t *pb.Transactor) bool {
	return t.GetState() == pb.Transactor_PREPARE_COMMIT || t.GetState() == pb.Transactor_PREPARE_ABORT
}

// IsUnfinished reports whether the transaction of t may hold readers back.
func IsUnfinished(t *pb.Transactor) bool { return IsOngoing(t) || IsEnding(t) }

// IsCommitted reports whether the last transaction of t is decided as a commit.
func IsCommitted(t *pb.Transactor) bool {
	return t.GetState() == pb.Transactor_PREPARE_COMMIT || t.GetState() == pb.Transactor_COMPLETE_COMMIT
}

// HasTransaction reports whether the last transaction of t has that number and that producer. The number alone is
// not enough: if the meta log has lost commands, their numbers are used again.
func HasTransaction(t *pb.Transactor, number, producer uint64) bool {
	return t.GetNumber() == number && cmp.Or(t.GetMarkedAs(), t.GetProducer()).GetId() == producer
}

// HasPartition reports whether the unfinished transaction of t has the partition with that raft group.
func HasPartition(t *pb.Transactor, group uint64) bool {
	_, found := slices.BinarySearch(t.GetPartitions(), group)
	return found
}

// head returns a copy of t without its partitions and its offsets.
func head(t *pb.Transactor) *pb.Transactor {
	return &pb.Transactor{
		Name:      t.Name,
		Principal: t.Principal,
		Producer:  t.Producer,
		Previous:  t.Previous,
		Retired:   t.Retired,
		TimeoutMs: t.TimeoutMs,
		UsedMs:    t.UsedMs,
		State:     t.State,
		Number:    t.Number,
		BeganMs:   t.BeganMs,
		Decision:  t.Decision,
		MarkedAs:  t.MarkedAs,
	}
}

// completed returns an ending transactor as it is after its markers.
func completed(t *pb.Transactor) *pb.Transactor {
	next := head(t)
	next.State = pb.Transactor_COMPLETE_ABORT
	if IsCommitted(t) {
		next.State = pb.Transactor_COMPLETE_COMMIT
	}
	return next
}

// merge returns the transactor after TransactorChange.next. old may be nil.
func merge(old, change *pb.Transactor) *pb.Transactor {
	if old.GetNumber() != change.Number {
		old = nil
	}
	next := head(change)
	if IsUnfinished(next) {
		next.Partitions = union(old.GetPartitions(), change.Partitions)
	}
	if IsOngoing(next) {
		next.Pending = old.GetPending()
		for _, added := range change.Pending {
			next.Pending = withPending(next.Pending, added)
		}
	}
	return next
}

func union(sorted, added []uint64) []uint64 {
	if len(added) == 0 {
		return sorted
	}
	all := slices.Concat(sorted, added)
	slices.Sort(all)
	return slices.Compact(all)
}

func findGroup(all []*pb.PendingOffsets, group string) (int, bool) {
	return slices.BinarySearchFunc(all, group, func(p *pb.PendingOffsets, group string) int { return cmp.Compare(p.Group, group) })
}

// withPending returns a copy of all in which the added offsets replace earlier ones.
func withPending(all []*pb.PendingOffsets, added *pb.PendingOffsets) []*pb.PendingOffsets {
	all = slices.Clone(all)
	i, found := findGroup(all, added.Group)
	if !found {
		return slices.Insert(all, i, added)
	}
	all[i] = &pb.PendingOffsets{Group: added.Group, Offsets: consumers.LastOfEach(slices.Concat(all[i].Offsets, added.Offsets))}
	return all
}
