package moves

import (
	"cmp"
	"maps"
	"slices"

	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/service/reason"
)

// The planner counts replicas. This file corrects its plans by the bytes that a census has found.

// A choice has the members that the planner wants for a partition.
type choice struct {
	slot    logs.Slot
	members []uint64
}

// queueFitted queues moves, the largest first. A copy that does not fit goes to another member, or the
// replica stays where it is. If neither is possible, the move will wait.
func (e *Editor) queueFitted(all []choice) {
	if e.census.Spare == nil {
		for _, c := range all {
			e.draft.queue(c.slot, c.members)
		}
		return
	}
	f := e.forecast()
	slices.SortStableFunc(all, func(a, b choice) int { return cmp.Compare(e.census.size(b.slot), e.census.size(a.slot)) })
	for _, c := range all {
		for i, member := range c.members {
			if f.fits(c.slot, member) {
				continue
			}
			other := f.substitute(c.slot, c.members, i, f.hasRoom)
			if other == 0 && !f.hasCopy(c.slot, member) {
				other = f.substitute(c.slot, c.members, i, f.hasCopy)
			}
			c.members[i] = cmp.Or(other, member)
		}
		f.move(c.slot, c.members)
	}
}

// relieve takes replicas from the members that lack room: first the copies that they have not made, and
// then the largest. They take turns, since a partition needs room on a majority. A member that is
// short of space also gives up what it has above the average, because the planner will leave it alone.
func (e *Editor) relieve() {
	f := e.forecast()
	movable := map[uint64][]logs.Slot{} // by member that lacks room
	total := 0                          // replicas
	for s := range e.view.Slots {
		for _, member := range e.draft.finalMembers(s) {
			total++
			if f.room[member] < 0 {
				movable[member] = append(movable[member], s)
			}
		}
	}
	c := e.census
	for member, slots := range movable {
		slices.SortStableFunc(slots, func(a, b logs.Slot) int {
			return cmp.Or(cmp.Compare(c.missing(b, member), c.missing(a, member)), cmp.Compare(c.size(b), c.size(a)))
		})
	}
	average := total / max(1, len(rosters.Eligible(e.Roster)))
	for len(movable) > 0 {
		for _, member := range slices.Sorted(maps.Keys(movable)) {
			overfull := f.room[member]+f.freed[member] < 0 || c.Spare[member] < 0 && f.replicas[member] > average
			if overfull && len(movable[member]) > 0 {
				movable[member] = f.moveOneOff(member, movable[member])
			} else {
				delete(movable, member)
			}
		}
	}
}

// StayShort names the members that will still have less than their margin after all planned moves.
func (e *Editor) StayShort() (names []string) {
	f := e.forecast()
	for _, m := range e.Roster.Members {
		if e.census.Spare[m.Id] < 0 && f.room[m.Id]+f.freed[m.Id] < 0 {
			names = append(names, m.Name)
		}
	}
	return names
}

// CheckRoom refuses the edit if its copies do not fit, or if appends would then fail for lack of space.
func (e *Editor) CheckRoom() error {
	if err := e.firstObstacle(); err != nil {
		return reason.New(reason.NoSpace, "nothing has changed, for lack of %v; add a member, or trim or delete a log that is not compacted", err)
	}
	return nil
}

func (e *Editor) firstObstacle() error {
	f := e.forecast()
	for s := range e.view.Slots {
		p := e.draft.changed[s.Group()]
		if len(p.GetNext()) == 0 {
			continue
		}
		for _, member := range p.Next {
			isNew := e.census.missing(s, member) > 0 && !slices.Contains(logs.FinalMembers(s.Placement()), member)
			if lacks := f.room.Lacks(member, 0); isNew && lacks > 0 {
				return NeedsRoom(rosters.PeerByID(e.Roster, member).GetName(), lacks)
			}
		}
		if err := e.census.checkAppends(e.Roster, s.Voters(e.oldRoster), p.Next); err != nil {
			return err
		}
	}
	return e.census.checkAppends(e.Roster, rosters.Voters(e.oldRoster), rosters.Voters(e.Roster))
}
