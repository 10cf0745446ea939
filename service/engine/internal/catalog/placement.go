package catalog

import (
	"cmp"
	"slices"

	"github.com/tidemark/tidemark/service/engine/raft"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// GroupID returns the id of a partition's raft group. The meta log has 0.
func GroupID(logID uint64, partition int) uint64 { return logID<<16 | uint64(partition) }

// A Slot is one partition of a log in the catalog.
type Slot struct {
	Log *pb.LogCommand
	N   int
}

// Slots yields all partitions, by the id of their group.
func (v View) Slots(yield func(Slot) bool) {
	for _, c := range v.Logs {
		for n := range int(c.Config.GetPartitions()) {
			if !yield(Slot{c, n}) {
				return
			}
		}
	}
}

// Slot returns the partition of a group, and reports whether there is one.
func (v View) Slot(group uint64) (Slot, bool) {
	s := Slot{v.ByID(group >> 16), int(uint16(group))}
	return s, s.N < int(s.Log.GetConfig().GetPartitions())
}

func (s Slot) Group() uint64 { return GroupID(s.Log.LogId, s.N) }

func (s Slot) Founding() *pb.Founding { return FoundingOf(s.Log, s.N) }

var everywhere = new(pb.Placement)

// Placement never returns nil. The caller must not change it.
func (s Slot) Placement() *pb.Placement {
	if s.N < len(s.Log.Placements) {
		return s.Log.Placements[s.N]
	}
	return everywhere
}

// IsPlaced reports whether only some members have the partition.
func (s Slot) IsPlaced() bool { return len(s.Placement().Replicas) > 0 }

// factor returns the number of replicas that the operator has asked for, or 0.
func (s Slot) factor() int {
	return int(cmp.Or(s.Placement().Factor, s.Log.Config.GetReplicationFactor()))
}

// MayMove reports whether the partition is placed, or a rebalance would place it.
func (s Slot) MayMove() bool { return s.IsPlaced() || s.Log.Config.GetReplicationFactor() > 0 }

// Moves reports whether a move or a repair runs, or waits.
func (s Slot) Moves() bool { return s.Placement().Moving || len(s.Placement().Next) > 0 }

// Voters returns the members that vote until a move has ended.
func (s Slot) Voters(r *pb.Roster) []uint64 {
	if s.IsPlaced() {
		return Before(s.Placement())
	}
	return idsOf(r, isVoter)
}

// newcomers returns the members that get a new replica when the waiting move begins.
func (s Slot) newcomers() []uint64 {
	return slices.DeleteFunc(slices.Clone(s.Placement().Next), func(member uint64) bool { return s.ReplicaOn(member) != 0 })
}

func (s Slot) Target() raft.Target {
	turn := s.Log.LogId
	if f := s.Founding(); f.Turn != nil {
		turn = uint64(*f.Turn)
	}
	return raft.Target{Placement: s.Placement(), Turn: turn + uint64(s.N)}
}

// ReplicaOn returns the id of the replica that a member runs, or 0.
func (s Slot) ReplicaOn(member uint64) uint64 {
	p := s.Placement()
	if len(p.Replicas) == 0 {
		return raft.ReplicaOn(p, member)
	}
	return cmp.Or(idOn(p.Replicas, member), idOn(p.Leaving, member))
}

func idOn(replicas []uint64, member uint64) uint64 {
	for _, id := range replicas {
		if raft.MemberOf(id) == member {
			return id
		}
	}
	return 0
}

// Assigned returns the version of the catalog from which on a replica exists.
func (s Slot) Assigned(replica uint64) uint64 {
	return max(s.Founding().Version, raft.GenerationOf(replica))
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
	return generation > s.Placement().Epoch && generation < uint64(t.GetIncarnation())*versionsPerIncarnation && ForkOf(t, s.Group()).GetAbsent()
}

// MembersOf returns the members that have some replicas.
func MembersOf(replicas []uint64) (members []uint64) {
	for _, id := range replicas {
		members = append(members, raft.MemberOf(id))
	}
	return members
}

// final returns the members that have a placed partition once all moves have ended.
func final(p *pb.Placement) []uint64 { return appendFinal(nil, p) }

func appendFinal(members []uint64, p *pb.Placement) []uint64 {
	if len(p.Next) > 0 {
		return append(members, p.Next...)
	}
	for _, id := range p.Replicas {
		members = append(members, raft.MemberOf(id))
	}
	return members
}

// Before returns the members that had a placed partition before its move.
func Before(p *pb.Placement) []uint64 {
	if len(p.Origin) > 0 {
		return MembersOf(p.Origin)
	}
	return MembersOf(p.Replicas)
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

func (s Slot) Replicas(r *pb.Roster) Replicas {
	p := s.Placement()
	all := Replicas{Placed: len(p.Replicas)+len(p.Next) > 0, Members: final(p), Moving: s.Moves()}
	if all.Placed {
		all.Lacking = max(0, s.factor()-len(all.Members))
	}
	had := Before(p)
	if len(had) == 0 {
		had = idsOf(r, func(m *pb.Peer) bool { return m.Role != pb.Peer_REMOVED })
	}
	if !all.Placed {
		first := 0
		if turns := Rotation(r); len(turns) > 0 {
			first = slices.Index(had, turns[s.Target().Turn%uint64(len(turns))])
		}
		all.Members = slices.Concat(had[first:], had[:first])
	}
	for _, id := range all.Members {
		if renewed := p.Moving && raft.GenerationOf(s.ReplicaOn(id)) == p.Epoch; renewed || !slices.Contains(had, id) {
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
	return slices.DeleteFunc(slices.Concat(all.Members, all.Leaving), func(id uint64) bool { return slices.Contains(all.Adding, id) })
}

// NeedsPlaces reports whether a version without Hello.places would misread the meta log.
func (all *Catalog) NeedsPlaces() bool { return all.Placed || all.Version >= versionsPerIncarnation }

// setPlacements applies a command.
func (all *Catalog) setPlacements(c *pb.Placements) {
	var log *pb.LogCommand
	all.byID = slices.Clone(all.byID) // views share it
	for _, change := range c.Changes {
		i, found := slices.BinarySearchFunc(all.byID, change.Group>>16, compareID)
		if !found {
			continue
		} else if old := all.byID[i]; old != log {
			log = withPlacements(old)
			all.byID[i], all.Logs[log.Log], all.size = log, log, all.size+sizeOf(log)-sizeOf(old)
		}
		if n := int(uint16(change.Group)); n < len(log.Placements) {
			growth := sizeOfPlacement(change.To) - sizeOfPlacement(log.Placements[n])
			all.size += growth
			all.held.size.Add(log.Principal, growth)
			log.Placements[n] = cmp.Or(change.To, everywhere)
		}
	}
	all.Roster, all.Placed = cmp.Or(c.Roster, all.Roster), true
}

// withPlacements returns a copy of a log with a new list of placements, which has one for each partition.
func withPlacements(c *pb.LogCommand) *pb.LogCommand {
	next := &pb.LogCommand{LogId: c.LogId, Log: c.Log, Config: c.Config, Foundings: c.Foundings, Uuid: c.Uuid, Restores: c.Restores, Principal: c.Principal}
	for n := range int(c.Config.GetPartitions()) {
		next.Placements = append(next.Placements, Slot{c, n}.Placement())
	}
	return next
}

// sizeOfPlacement is about the most bytes that a placement and its founding add to a snapshot during a move.
func sizeOfPlacement(p *pb.Placement) int { return 32 * max(len(p.GetReplicas()), len(p.GetNext())) }

// Origin returns the seats with which a group has begun, and the incarnation of its first term. t is the last takeover.
func Origin(t *pb.Takeover, group uint64, f *pb.Founding) (*pb.Seats, uint32) {
	fork, incarnation := ForkOf(t, group), t.GetIncarnation()
	if fork.GetAbsent() {
		incarnation = fork.Incarnation
	}
	switch {
	case fork.GetReplica() != 0:
		return &pb.Seats{Voters: []uint64{fork.Replica}, Index: fork.Index}, incarnation
	case fork.GetAbsent(), f.Incarnation >= incarnation, fork == nil && f.Placed:
		return &pb.Seats{Voters: f.Voters}, incarnation
	}
	return &pb.Seats{Voters: []uint64{t.By}, Index: fork.GetIndex()}, incarnation
}

// Absent returns the fork for a partition that the takeover after t does not cover.
func (s Slot) Absent(t *pb.Takeover) *pb.Fork {
	seats, incarnation := Origin(t, s.Group(), s.Founding())
	fork := &pb.Fork{Group: s.Group(), Absent: true, Incarnation: incarnation, Index: seats.Index}
	if len(seats.Voters) == 1 {
		fork.Replica = seats.Voters[0]
	}
	return fork
}

// MustExist reports whether a replica may have voted, so that its files must not be created anew. made
// is ReplicaState.made, which a takeover resets. That is safe only for the groups that it covers.
func (s Slot) MustExist(replica, made uint64, t *pb.Takeover) bool {
	since := s.Assigned(replica)
	return since < made || ForkOf(t, s.Group()).GetAbsent() && since < uint64(t.Incarnation)*versionsPerIncarnation
}
