package moves

import (
	"slices"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/service/internal/engine/internal/placement"
)

// A planner is placement.Fill or placement.Balance. It chooses members by the numbers of their replicas, and by racks.
type planner func([]placement.Member, []placement.Partition) []placement.Move

// An adjustment changes a partition before the planner sees it. p has the final members, and their number as its factor.
// If the adjustment returns true, the members in p are queued even if the planner leaves them alone.
type adjustment func(s logs.Slot, p *placement.Partition) bool

// plannerInput is the catalog in the terms of package placement.
type plannerInput struct {
	members    []placement.Member
	partitions []placement.Partition // without those that stay on all members
	slots      []logs.Slot           // one for each of the partitions
	adjusted   []int                 // the indexes for which the adjustment has returned true
}

// plan adjusts each partition, lets a planner choose the members, and queues the moves.
func (e *Editor) plan(choose planner, adjust adjustment) {
	in := e.inputFor(adjust)
	changed := in.adjusted
	for _, move := range choose(in.members, in.partitions) {
		in.partitions[move.Partition].Replicas = move.To
		changed = append(changed, move.Partition)
	}
	slices.Sort(changed)
	var choices []choice
	for _, i := range slices.Compact(changed) {
		if members := in.partitions[i].Replicas; len(members) > 0 {
			choices = append(choices, choice{slot: in.slots[i], members: slices.Clone(members)})
		}
	}
	e.queueFitted(choices)
}

func (e *Editor) inputFor(adjust adjustment) plannerInput {
	in := plannerInput{
		partitions: make([]placement.Partition, 0, e.table.Partitions()),
		slots:      make([]logs.Slot, 0, e.table.Partitions()),
	}
	rotation := rosters.Eligible(e.Roster)
	leads := map[uint64]int{} // by member: the partitions on all members that prefer it
	highestFactor := 0        // of the partitions that lack replicas

	// Each new log comes here, so all partitions share these two.
	var ids []uint64
	var p placement.Partition
	for s := range e.view.Slots {
		first := len(ids)
		ids = logs.AppendFinalMembers(ids, e.draft.get(s))
		p = placement.Partition{Log: s.Log.LogId, Replicas: slices.Clip(ids[first:]), Factor: len(ids) - first}
		adjusted := adjust(s, &p)
		if p.Factor == 0 { // it stays on all members
			if len(rotation) > 0 {
				leads[rotation[s.TurnIn(rotation)]]++
			}
			continue
		}
		e.dropUnfit(s, &p)
		if p.Factor > len(p.Replicas) {
			highestFactor = max(highestFactor, p.Factor)
		}
		if adjusted {
			in.adjusted = append(in.adjusted, len(in.partitions))
		}
		in.partitions = append(in.partitions, p)
		in.slots = append(in.slots, s)
	}

	candidates := e.candidates(highestFactor)
	for _, m := range e.Roster.Members {
		open := slices.Contains(candidates, m.Id)
		in.members = append(in.members, placement.Member{ID: m.Id, Rack: m.Rack, Open: open, Leads: leads[m.Id]})
	}
	return in
}

// dropUnfit takes surplus replicas from the members that are down, short of space, behind or still
// copying, since the planner would keep those. It keeps one that the partition needs for a third rack.
func (e *Editor) dropUnfit(s logs.Slot, p *placement.Partition) {
	for i := len(p.Replicas) - 1; i >= 0 && len(p.Replicas) > p.Factor; i-- {
		member := p.Replicas[i]
		if e.usable(member) && e.census.missing(s, member) == 0 {
			continue
		}
		votes := rosters.VotesByRack(e.Roster, p.Replicas)
		sharesRack := votes[rosters.PeerByID(e.Roster, member).GetRack()] > 1
		if p.Factor < rosters.SafeRacks || len(votes) != rosters.SafeRacks || sharesRack {
			p.Replicas = slices.Delete(p.Replicas, i, i+1)
		}
	}
}

// avoid makes some members not usable.
func (e *Editor) avoid(match func(member uint64) bool) {
	usable := e.usable
	e.usable = func(member uint64) bool { return usable(member) && !match(member) }
}

// candidates returns the members that may get replicas of a partition that needs so many. A member that is not usable
// counts only if there are too few others, or if the partition would otherwise stay without one of its racks for good.
func (e *Editor) candidates(replicas int) []uint64 {
	usable := rosters.IDs(e.Roster, func(m *pb.Peer) bool { return rosters.IsEligible(m) && e.usable(m.Id) })
	if len(usable) < replicas {
		return rosters.Eligible(e.Roster)
	}
	racks := map[string]bool{}
	for _, id := range usable {
		racks[rosters.PeerByID(e.Roster, id).Rack] = true
	}
	if len(racks) >= replicas || 2*len(racks) <= replicas { // in the second case, one usable member a rack is no majority
		return usable
	}
	return append(usable, rosters.IDs(e.Roster, func(m *pb.Peer) bool { return rosters.IsEligible(m) && !racks[m.Rack] })...)
}
