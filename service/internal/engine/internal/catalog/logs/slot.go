package logs

import (
	"cmp"
	"slices"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
)

// A Slot is one partition of a log, as the catalog had it at one moment. It exists on every member, with or without a replica.
//
// A partition is either on all members, or placed on some. Package moves explains the fields of its placement.
type Slot struct {
	Log *pb.LogCommand
	N   int // the number of the partition, from 0 on
}

// GroupID returns the id of a partition's raft group. The meta log has 0.
func GroupID(logID uint64, partition int) uint64 { return logID<<16 | uint64(partition) }

func splitGroupID(group uint64) (logID uint64, partition int) { return group >> 16, int(uint16(group)) }

// Group returns the id of the partition's raft group.
func (s Slot) Group() uint64 { return GroupID(s.Log.LogId, s.N) }

// Founding returns how that group began.
func (s Slot) Founding() *pb.Founding { return FoundingOf(s.Log, s.N) }

// FoundingOf returns how a partition began. Those of a single server began with the founder.
func FoundingOf(c *pb.LogCommand, partition int) *pb.Founding {
	if partition < len(c.GetFoundings()) {
		return c.Foundings[partition]
	}
	return byFounder
}

var byFounder = &pb.Founding{Voters: []uint64{rosters.FounderID}}

var onAllMembers = new(pb.Placement)

// Placement never returns nil. The caller must not change it.
func (s Slot) Placement() *pb.Placement {
	if s.N < len(s.Log.Placements) {
		return s.Log.Placements[s.N]
	}
	return onAllMembers
}

// IsPlaced reports whether only some members have the partition.
func (s Slot) IsPlaced() bool { return len(s.Placement().Replicas) > 0 }

// MayMove reports whether the partition is placed, or a rebalance would place it.
func (s Slot) MayMove() bool { return s.IsPlaced() || s.Log.Config.GetReplicationFactor() > 0 }

// Moves reports whether a move or a repair runs, or waits.
func (s Slot) Moves() bool { return s.Placement().Moving || len(s.Placement().Next) > 0 }

// Voters returns the members that vote until a move has ended.
func (s Slot) Voters(r *pb.Roster) []uint64 {
	if s.IsPlaced() {
		return MembersBeforeMove(s.Placement())
	}
	return rosters.Voters(r)
}

// Newcomers returns the members that get a new replica when the waiting move begins.
func (s Slot) Newcomers() []uint64 {
	return slices.DeleteFunc(slices.Clone(s.Placement().Next), func(member uint64) bool { return s.ReplicaOn(member) != 0 })
}

// ReplicaOn returns the id of the replica that a member runs, or 0.
func (s Slot) ReplicaOn(member uint64) uint64 {
	p := s.Placement()
	if len(p.Replicas) == 0 {
		return raft.ReplicaOn(p, member)
	}
	return cmp.Or(ReplicaAmong(p.Replicas, member), ReplicaAmong(p.Leaving, member))
}

// IsOnlyOn reports whether no other member of the roster runs a replica, not even a part of a copy.
func (s Slot) IsOnlyOn(member uint64, r *pb.Roster) bool {
	holders := rosters.IDs(r, func(m *pb.Peer) bool { return s.ReplicaOn(m.Id) != 0 })
	return slices.Equal(holders, []uint64{member})
}

// Target tells the raft group which replicas should vote, and which should lead.
func (s Slot) Target() raft.Target {
	turn := s.Log.LogId
	if f := s.Founding(); f.Turn != nil {
		turn = uint64(*f.Turn)
	}
	return raft.Target{Placement: s.Placement(), Turn: turn + uint64(s.N)}
}

// TurnIn returns the index of the preferred leader in a [rosters.Eligible], which must not be empty.
// It applies to a partition on all members.
func (s Slot) TurnIn(rotation []uint64) int { return int(s.Target().Turn % uint64(len(rotation))) }
