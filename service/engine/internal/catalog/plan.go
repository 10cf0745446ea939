package catalog

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/service/engine/internal/placement"
	"github.com/tidemark/tidemark/service/engine/raft"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

// plan queues the moves of a planner. want gets the final state of each partition, and reports whether it has changed that.
func (e *Editor) plan(planner func([]placement.Member, []placement.Partition) []placement.Move, want func(Slot, *placement.Partition) bool) {
	var changed []int
	var ids []uint64 // one array for all, since each new log comes here
	slots, partitions := make([]Slot, 0, e.all.partitions), make([]placement.Partition, 0, e.all.partitions)
	turns, leads, most := Rotation(e.Roster), map[uint64]int{}, 0
	for s := range e.view.Slots {
		first := len(ids)
		ids = appendFinal(ids, e.get(s))
		partitions = append(partitions, placement.Partition{Log: s.Log.LogId, Replicas: slices.Clip(ids[first:]), Factor: len(ids) - first})
		p := &partitions[len(slots)]
		if want(s, p) && p.Factor > 0 {
			changed = append(changed, len(slots))
		} else if p.Factor == 0 {
			if partitions = partitions[:len(slots)]; len(turns) > 0 {
				leads[turns[s.Target().Turn%uint64(len(turns))]]++
			}
			continue
		}
		e.dropUnfit(s, p)
		if slots = append(slots, s); p.Factor > len(p.Replicas) {
			most = max(most, p.Factor)
		}
	}
	open := e.open(most)
	var members []placement.Member
	for _, m := range e.Roster.Members {
		members = append(members, placement.Member{ID: m.Id, Rack: m.Rack, Open: slices.Contains(open, m.Id), Leads: leads[m.Id]})
	}
	for _, move := range planner(members, partitions) {
		partitions[move.Partition].Replicas, changed = move.To, append(changed, move.Partition)
	}
	slices.Sort(changed)
	var proposals []proposal
	for _, i := range slices.Compact(changed) {
		if to := partitions[i].Replicas; len(to) > 0 {
			proposals = append(proposals, proposal{slots[i], slices.Clone(to)})
		}
	}
	e.queueFitted(proposals)
}

// dropUnfit takes surplus replicas from the members that are down, short of space, behind or still
// copying, since the planner would keep those. It keeps one that the partition needs for a third rack.
func (e *Editor) dropUnfit(s Slot, p *placement.Partition) {
	for i := len(p.Replicas) - 1; i >= 0 && len(p.Replicas) > p.Factor; i-- {
		member := p.Replicas[i]
		if e.Usable(member) && e.Census.missing(s, member) == 0 {
			continue
		}
		votes := votesByRack(e.Roster, p.Replicas)
		if p.Factor < safeRacks || len(votes) != safeRacks || votes[PeerByID(e.Roster, member).GetRack()] > 1 {
			p.Replicas = slices.Delete(p.Replicas, i, i+1)
		}
	}
}

// avoid makes some members not usable.
func (e *Editor) avoid(match func(member uint64) bool) {
	usable := e.Usable
	e.Usable = func(member uint64) bool { return usable(member) && !match(member) }
}

// open returns the members that may get replicas of a partition that needs so many. A member that is not usable
// counts only if there are too few others, or if the partition would otherwise stay without one of its racks for good.
func (e *Editor) open(replicas int) []uint64 {
	usable := idsOf(e.Roster, func(m *pb.Peer) bool { return takesReplicas(m) && e.Usable(m.Id) })
	if len(usable) < replicas {
		return idsOf(e.Roster, takesReplicas)
	}
	racks := map[string]bool{}
	for _, id := range usable {
		racks[PeerByID(e.Roster, id).Rack] = true
	}
	if len(racks) >= replicas || 2*len(racks) <= replicas { // the second would have no majority
		return usable
	}
	return append(usable, idsOf(e.Roster, func(m *pb.Peer) bool { return takesReplicas(m) && !racks[m.Rack] })...)
}

// Rebalance relieves the members that lack room, gives each partition its factor, and evens the replicas and
// the preferred leaders out. It returns the number of partitions that only get another preferred leader.
func (e *Editor) Rebalance() (reordered int) {
	e.avoid(func(member uint64) bool { return e.Census.Spare[member] < 0 })
	e.relieve()
	gone := idsOf(e.Roster, func(m *pb.Peer) bool { return m.Draining || m.Role == pb.Peer_REMOVED })
	voters := len(idsOf(e.Roster, takesReplicas))
	e.plan(placement.Balance, func(s Slot, p *placement.Partition) bool {
		factor := e.factor(s)
		if factor <= voters {
			p.Factor, p.Replicas = factor, slices.DeleteFunc(p.Replicas, func(id uint64) bool { return slices.Contains(gone, id) })
		}
		return factor <= voters
	})
	for _, p := range e.changed {
		if len(p.Next) == 0 {
			reordered++
		}
	}
	return reordered
}

// Vacate moves the placed partitions of a member, which the roster no longer offers for them. If heir is
// not 0, that member gets them. It returns a partition that ends with fewer replicas, or nil.
func (e *Editor) Vacate(member, heir uint64) (short *Slot) {
	had := map[Slot]int{}
	e.plan(placement.Fill, func(s Slot, p *placement.Partition) bool {
		i := slices.Index(p.Replicas, member)
		if i >= 0 && heir != 0 {
			p.Replicas[i] = heir
		} else if i >= 0 {
			had[s], p.Replicas = p.Factor, slices.Delete(p.Replicas, i, i+1)
		}
		return i >= 0
	})
	m := PeerByID(e.Roster, member)
	m.Draining = m.Draining && m.Role != pb.Peer_REMOVED
	for s := range e.view.Slots {
		m.Draining = m.Draining || m.Role == pb.Peer_REMOVED && s.IsPlaced() && s.ReplicaOn(member) != 0
		if now := final(e.get(s)); short == nil && had[s] > 0 && (len(now) < had[s] || slices.Contains(now, member)) {
			short = &s
		}
	}
	return short
}

// Refill gives placed partitions the replicas back that they have lacked for want of voters.
func (e *Editor) Refill() {
	e.plan(placement.Fill, func(s Slot, p *placement.Partition) bool {
		if len(p.Replicas) > 0 {
			p.Factor = max(p.Factor, e.factor(s))
		}
		return false
	})
}

// Replans reports whether an update gives the partitions of a log their factor. It does if it changes the
// factor. After a cancel, it also does if replicas are missing, or if it only repeats the settings. old may be nil.
func Replans(old *pb.LogCommand, config *pb.LogConfig) bool {
	factor := int(config.GetReplicationFactor())
	if old == nil || factor == 0 {
		return false
	} else if factor != int(old.Config.GetReplicationFactor()) {
		return true
	}
	repeats := proto.Equal(withPartitions(config, old.Config.Partitions), old.Config)
	for n := range int(old.Config.Partitions) {
		p := Slot{old, n}.Placement()
		if has := len(final(p)); p.Factor == 0 && has != factor && (repeats || 0 < has && has < factor) {
			return true
		}
	}
	return false
}

// PlaceLog gives a log that is being created or updated its foundings and its placements. voters begin
// each new partition that is on all members. assigned has the members of the new partitions, or is nil.
func (e *Editor) PlaceLog(c *pb.LogCommand, voters []uint64, assigned [][]uint64) error {
	old := e.all.Logs[c.Log]
	have, factor := int(old.GetConfig().GetPartitions()), int(c.Config.GetReplicationFactor())
	changes := old != nil && factor != int(old.Config.GetReplicationFactor())
	for n := range have {
		c.Foundings = append(c.Foundings, FoundingOf(old, n))
	}
	founding := &pb.Founding{Version: e.epoch(), Voters: voters, Incarnation: e.Roster.Incarnation, Turn: e.turn(have, int(c.Config.Partitions))}
	for range int(c.Config.Partitions) - have {
		c.Foundings = append(c.Foundings, founding)
	}
	if factor == 0 && have > 0 {
		factor = e.factor(Slot{old, 0})
	}
	if !e.Roster.Places || assigned == nil && (factor == 0 || factor > len(idsOf(e.Roster, takesReplicas))) {
		return nil
	}

	e.view.Logs = append(slices.DeleteFunc(slices.Clone(e.view.Logs), func(log *pb.LogCommand) bool { return log == old }), c)
	for i, members := range assigned {
		if err := e.Assign(Slot{c, have + i}, members); err != nil {
			return err
		} else if drained := among(members, idsOf(e.Roster, (*pb.Peer).GetDraining)); len(drained) > 0 {
			return reason.New(reason.Invalid, "log %s, partition %d: a drain keeps new replicas off %s", c.Log, have+i, namesOf(e.Roster, drained))
		}
	}
	if have > 0 && !(Slot{old, 0}).IsPlaced() { // the planner chooses among all members
		lags := e.Census.laggards(old)
		e.avoid(func(member uint64) bool { return lags[member] })
	}
	replans := Replans(old, c.Config)
	e.plan(placement.Fill, func(s Slot, p *placement.Partition) bool {
		if s.Log != c || s.N >= have && assigned != nil || s.N < have && (!replans || !changes && e.get(s).Factor != 0) {
			return false
		} else if p.Factor = factor; e.get(s).Factor != 0 {
			e.edit(s).Factor = 0
		}
		return true
	})
	if changes {
		if err := e.CheckRoom(); err != nil {
			return err
		}
	}
	c.Placements = withPlacements(c).Placements
	for n := range c.Placements {
		p := e.get(Slot{c, n})
		if c.Placements[n] = p; n >= have {
			p.Replicas, p.Next = p.Next, nil
			c.Foundings[n] = &pb.Founding{Version: e.epoch(), Voters: p.Replicas, Incarnation: e.Roster.Incarnation, Placed: true}
		}
	}
	return nil
}

// turn returns the Founding.turn with which the partitions from first to end prefer the members that lead least.
func (e *Editor) turn(first, end int) *uint32 {
	turns := Rotation(e.Roster)
	if len(turns) == 0 || first == end {
		return nil
	}
	leads := make([]int, len(turns))
	for s := range e.view.Slots {
		if p := s.Placement(); len(p.Replicas) == 0 {
			leads[s.Target().Turn%uint64(len(turns))]++
		} else if i := slices.Index(turns, raft.MemberOf(p.Replicas[0])); i >= 0 {
			leads[i]++
		}
	}
	sums := make([]int, len(turns))
	for turn := range sums {
		for n := range (end - first) % len(turns) {
			sums[turn] += leads[(turn+first+n)%len(turns)]
		}
	}
	return new(uint32(slices.Index(sums, slices.Min(sums))))
}
