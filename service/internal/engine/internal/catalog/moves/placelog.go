package moves

import (
	"slices"

	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/service/internal/engine/internal/placement"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
	"github.com/tidemark/tidemark/service/reason"
)

// PlaceLog gives a log that is being created or updated its foundings and its placements. voters begin
// each new partition that is on all members. assigned has the members of the new partitions, or is nil.
//
// The result is in c, and the caller commits that instead of [Editor.Command]. A new partition has nothing to
// copy, so it begins settled. An existing one may get a waiting move: see [Replans].
func (e *Editor) PlaceLog(c *pb.LogCommand, voters []uint64, assigned [][]uint64) error {
	old := e.table.Find(c.Log)
	existing := int(old.GetConfig().GetPartitions())
	e.addFoundings(c, old, voters)

	factor := int(c.Config.GetReplicationFactor())
	changesFactor := old != nil && factor != int(old.Config.GetReplicationFactor())
	if factor == 0 && existing > 0 {
		factor = e.draft.factor(logs.Slot{Log: old})
	}
	eligible := rosters.Eligible(e.Roster)
	canPlan := factor > 0 && factor <= len(eligible)
	if assigned == nil && !canPlan {
		return nil
	}

	others := slices.DeleteFunc(slices.Clone(e.view.Logs), func(log *pb.LogCommand) bool { return log == old })
	e.view.Logs = append(others, c)
	for i, members := range assigned {
		if err := e.assignNew(logs.Slot{Log: c, N: existing + i}, members); err != nil {
			return err
		}
	}
	if existing > 0 && !(logs.Slot{Log: old}).IsPlaced() { // the planner chooses among all members
		lags := e.census.laggards(old)
		e.avoid(func(member uint64) bool { return lags[member] })
	}
	replans := Replans(old, c.Config)
	getsFactor := func(s logs.Slot) bool {
		if s.N >= existing {
			return assigned == nil
		}
		return replans && (changesFactor || e.draft.get(s).Factor == 0) // only another factor overrules an assignment
	}
	e.plan(placement.Fill, func(s logs.Slot, p *placement.Partition) bool {
		if s.Log != c || !getsFactor(s) {
			return false
		}
		p.Factor = factor
		if e.draft.get(s).Factor != 0 {
			e.draft.edit(s).Factor = 0
		}
		if goal := logs.GoalOf(c, e.draft.get(s), eligible); goal.VotersLacking == 0 {
			p.Replicas = goal.Kept
		}
		return true
	})
	if changesFactor {
		if err := e.CheckRoom(); err != nil {
			return err
		}
	}
	e.storePlacements(c, existing)
	return nil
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
	repeats := proto.Equal(logs.WithPartitions(config, old.Config.Partitions), old.Config)
	for n := range int(old.Config.Partitions) {
		p := logs.Slot{Log: old, N: n}.Placement()
		if has := len(logs.FinalMembers(p)); p.Factor == 0 && has != factor && (repeats || 0 < has && has < factor) {
			return true
		}
	}
	return false
}

// addFoundings keeps the foundings of the old partitions, and founds the new ones on all members. old may be nil.
func (e *Editor) addFoundings(c, old *pb.LogCommand, voters []uint64) {
	existing := int(old.GetConfig().GetPartitions())
	for n := range existing {
		c.Foundings = append(c.Foundings, logs.FoundingOf(old, n))
	}
	founding := &pb.Founding{
		Version:     e.draft.epoch,
		Voters:      voters,
		Incarnation: e.Roster.Incarnation,
		Turn:        e.chooseTurn(existing, int(c.Config.Partitions)),
	}
	for range int(c.Config.Partitions) - existing {
		c.Foundings = append(c.Foundings, founding)
	}
}

// assignNew is Assign for a new partition, which may not begin on a draining member.
func (e *Editor) assignNew(s logs.Slot, members []uint64) error {
	if err := e.Assign(s, members); err != nil {
		return err
	}
	if draining := among(members, rosters.IDs(e.Roster, (*pb.Peer).GetDraining)); len(draining) > 0 {
		return reason.New(reason.Invalid, "log %s, partition %d: a drain keeps new replicas off %s",
			s.Log.Log, s.N, rosters.Names(e.Roster, draining))
	}
	return nil
}

// storePlacements puts the draft into c. The partitions from firstNew on are founded on their queued members.
func (e *Editor) storePlacements(c *pb.LogCommand, firstNew int) {
	c.Placements = logs.PlacementsOf(c)
	for n := range c.Placements {
		p := e.draft.get(logs.Slot{Log: c, N: n})
		c.Placements[n] = p
		if n >= firstNew {
			p.Replicas = p.Next // a replica of generation 0 has the id of its member
			p.Next = nil
			c.Foundings[n] = &pb.Founding{
				Version:     e.draft.epoch,
				Voters:      p.Replicas,
				Incarnation: e.Roster.Incarnation,
				Placed:      true,
			}
		}
	}
}

// chooseTurn returns the Founding.turn with which the partitions from first to end prefer the members that lead least.
func (e *Editor) chooseTurn(first, end int) *uint32 {
	rotation := rosters.Eligible(e.Roster)
	if len(rotation) == 0 || first == end {
		return nil
	}
	leads := make([]int, len(rotation))
	for s := range e.view.Slots {
		if p := s.Placement(); len(p.Replicas) == 0 {
			leads[s.TurnIn(rotation)]++
		} else if i := slices.Index(rotation, raft.MemberOf(p.Replicas[0])); i >= 0 {
			leads[i]++
		}
	}
	// Whole rounds add the same to each member, so only the remaining partitions count.
	sums := make([]int, len(rotation))
	for turn := range sums {
		for n := range (end - first) % len(rotation) {
			sums[turn] += leads[(turn+first+n)%len(rotation)]
		}
	}
	return new(uint32(slices.Index(sums, slices.Min(sums))))
}
