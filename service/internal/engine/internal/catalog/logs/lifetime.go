package logs

import (
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/takeovers"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
)

// These rules say when a member may create the files of a replica, and when it may delete them.

// AssignedAt returns the version of the catalog from which on a replica exists.
func (s Slot) AssignedAt(replica uint64) uint64 {
	return max(s.Founding().Version, raft.GenerationOf(replica))
}

// MustExist reports whether a replica may have voted, so that its files must not be created anew. made
// is ReplicaState.made, which a takeover resets. That is safe only for the groups that it covers.
func (s Slot) MustExist(replica, made uint64, t *pb.Takeover) bool {
	since := s.AssignedAt(replica)
	return since < made || takeovers.ForkOf(t, s.Group()).GetAbsent() && since < takeovers.FirstVersion(t.Incarnation)
}

// IsObsolete reports whether the group is known to be whole without a replica, so that its files may go.
// Files that the catalog merely does not know stay.
func (s Slot) IsObsolete(replica uint64) bool {
	p := s.Placement()
	return !p.Moving && p.Epoch > raft.GenerationOf(replica) && s.ReplicaOn(raft.MemberOf(replica)) != replica
}

// IsStray reports whether a replica that the catalog does not know may have the records of a partition.
// A takeover has lost the command that assigned it, and has not covered the partition.
func (s Slot) IsStray(replica uint64, t *pb.Takeover) bool {
	generation := raft.GenerationOf(replica)
	return generation > s.Placement().Epoch && generation < takeovers.FirstVersion(t.GetIncarnation()) &&
		takeovers.ForkOf(t, s.Group()).GetAbsent()
}

// AbsentFork returns the fork for a partition that the takeover after t does not cover.
func (s Slot) AbsentFork(t *pb.Takeover) *pb.Fork {
	first, incarnation := takeovers.FirstVoters(t, s.Group(), s.Founding())
	fork := &pb.Fork{Group: s.Group(), Absent: true, Incarnation: incarnation, Index: first.Index}
	if len(first.Voters) == 1 {
		fork.Replica = first.Voters[0]
	}
	return fork
}
