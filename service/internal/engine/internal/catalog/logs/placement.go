package logs

import (
	"slices"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
)

// PlacementsOf returns a new list with the placement of each partition of a log.
func PlacementsOf(c *pb.LogCommand) (all []*pb.Placement) {
	for n := range partitionsOf(c) {
		all = append(all, Slot{Log: c, N: n}.Placement())
	}
	return all
}

// ReplicaAmong returns the one of some replicas that is on a member, or 0.
func ReplicaAmong(replicas []uint64, member uint64) uint64 {
	for _, id := range replicas {
		if raft.MemberOf(id) == member {
			return id
		}
	}
	return 0
}

// MembersOf returns the members that have some replicas.
func MembersOf(replicas []uint64) (members []uint64) {
	for _, id := range replicas {
		members = append(members, raft.MemberOf(id))
	}
	return members
}

// MembersBeforeMove returns the members that had a placed partition before its move.
func MembersBeforeMove(p *pb.Placement) []uint64 {
	if len(p.Origin) > 0 {
		return MembersOf(p.Origin)
	}
	return MembersOf(p.Replicas)
}

// FinalMembers returns the members that have a placed partition once all moves have ended.
func FinalMembers(p *pb.Placement) []uint64 { return AppendFinalMembers(nil, p) }

// AppendFinalMembers appends the [FinalMembers] to members.
func AppendFinalMembers(members []uint64, p *pb.Placement) []uint64 {
	if len(p.Next) > 0 {
		return append(members, p.Next...)
	}
	for _, id := range p.Replicas {
		members = append(members, raft.MemberOf(id))
	}
	return members
}

// Replicas names the members of a partition, by their ids.
type Replicas struct {
	Placed  bool     // false: all members have it
	Members []uint64 // that have it once all moves have ended; the preferred leader comes first
	Adding  []uint64 // those of them that have no whole copy yet, as far as the catalog knows
	Leaving []uint64 // the others that still have it
	Moving  bool     // a move or a repair runs, or waits
	Lacking int      // the replicas that a placed partition has fewer than its factor, once all moves have ended
}

// Replicas describes the partition for an operator, or for Kafka's clients.
func (s Slot) Replicas(r *pb.Roster) Replicas {
	p := s.Placement()
	all := Replicas{Placed: len(p.Replicas)+len(p.Next) > 0, Members: FinalMembers(p), Moving: s.Moves()}
	if all.Placed {
		all.Lacking = max(0, FactorOf(s.Log, p)-len(all.Members))
	}
	had := MembersBeforeMove(p)
	if len(had) == 0 {
		had = rosters.IDs(r, func(m *pb.Peer) bool { return m.Role != pb.Peer_REMOVED })
	}
	if !all.Placed {
		first := 0
		if rotation := rosters.Eligible(r); len(rotation) > 0 {
			first = slices.Index(had, rotation[s.TurnIn(rotation)])
		}
		all.Members = slices.Concat(had[first:], had[:first])
	}
	for _, id := range all.Members {
		isNew := p.Moving && raft.GenerationOf(s.ReplicaOn(id)) == p.Epoch // even if the member had an earlier replica
		if isNew || !slices.Contains(had, id) {
			all.Adding = append(all.Adding, id)
		}
	}
	if len(p.Origin) == 0 { // all members had it. Otherwise those of an abandoned move have only a part
		had = append(had, MembersOf(p.Leaving)...)
	}
	for _, id := range had {
		if !slices.Contains(all.Members, id) && !slices.Contains(all.Leaving, id) {
			all.Leaving = append(all.Leaving, id)
		}
	}
	return all
}

// Whole returns the members that need no copy of the partition.
func (s Slot) Whole(r *pb.Roster) []uint64 {
	all := s.Replicas(r)
	return slices.DeleteFunc(slices.Concat(all.Members, all.Leaving), func(id uint64) bool {
		return slices.Contains(all.Adding, id)
	})
}
