package moves

import (
	"slices"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/service/internal/engine/internal/placement"
)

// Rebalance relieves the members that lack room, gives each partition its [logs.Goal], and evens the replicas and
// the preferred leaders out. It returns the number of partitions that only get another preferred leader.
func (e *Editor) Rebalance() (reordered int) {
	e.avoid(func(member uint64) bool { return e.census.Spare[member] < 0 })
	e.relieve()
	eligible := rosters.Eligible(e.Roster)
	e.plan(placement.Balance, func(s logs.Slot, p *placement.Partition) bool {
		goal := logs.GoalOf(s.Log, e.draft.get(s), eligible)
		if goal.VotersLacking > 0 {
			return false
		}
		p.Factor = goal.Factor
		p.Replicas = goal.Kept
		return true
	})
	for _, p := range e.draft.changed {
		if len(p.Next) == 0 {
			reordered++
		}
	}
	return reordered
}

// Vacate moves the placed partitions of a member that is no longer eligible. If heir is not 0, that member
// gets them. It returns a partition that ends with fewer replicas or stays on the member, or nil.
func (e *Editor) Vacate(member, heir uint64) (short *logs.Slot) {
	had := map[logs.Slot]int{} // the number of replicas, for the partitions that need another member
	e.plan(placement.Fill, func(s logs.Slot, p *placement.Partition) bool {
		i := slices.Index(p.Replicas, member)
		if i < 0 {
			return false
		}
		if heir != 0 {
			p.Replicas[i] = heir
		} else {
			had[s] = p.Factor
			p.Replicas = slices.Delete(p.Replicas, i, i+1)
		}
		return true
	})
	if m := rosters.PeerByID(e.Roster, member); m.Role == pb.Peer_REMOVED {
		m.Draining = hasPlacedReplica(e.view, member) // it is emptying until Advance finds none
	}
	for s := range e.view.Slots {
		members := e.draft.finalMembers(s)
		if had[s] > 0 && (len(members) < had[s] || slices.Contains(members, member)) {
			return &s
		}
	}
	return nil
}

func hasPlacedReplica(v logs.View, member uint64) bool {
	for s := range v.Slots {
		if s.IsPlaced() && s.ReplicaOn(member) != 0 {
			return true
		}
	}
	return false
}

// Refill gives placed partitions the replicas that they lack because there were too few voters.
func (e *Editor) Refill() {
	e.plan(placement.Fill, func(s logs.Slot, p *placement.Partition) bool {
		if len(p.Replicas) > 0 {
			p.Factor = max(p.Factor, e.draft.factor(s))
		}
		return false
	})
}
