package catalog

import (
	"cmp"
	"maps"
	"slices"

	"github.com/tidemark/tidemark/service/reason"
)

// The planner counts replicas. This file corrects its plans by the bytes that a census has found.

// A ledger is the state of the members once all planned moves have ended.
type ledger struct {
	*Editor
	room     Room
	freed    map[uint64]int64 // bytes, of the replicas that leave
	replicas map[uint64]int
}

func (e *Editor) ledger() ledger {
	l := ledger{e, maps.Clone(e.Census.Spare), map[uint64]int64{}, map[uint64]int{}}
	for s := range e.view.Slots {
		l.book(s, final(e.get(s)), 1)
	}
	return l
}

// book adds a partition that ends on some members, or takes it out if sign is -1.
func (l ledger) book(s Slot, members []uint64, sign int) {
	if len(members) == 0 {
		return
	}
	for _, member := range members {
		l.room.Take(member, int64(sign)*l.Census.missing(s, member))
		l.replicas[member] += sign
	}
	for member, size := range l.Census.Partitions[s.Group()].Held {
		if !slices.Contains(members, member) {
			l.freed[member] += int64(sign) * size
		}
	}
}

// move is Editor.queue, and keeps the ledger.
func (l ledger) move(s Slot, members []uint64) {
	l.book(s, final(l.get(s)), -1)
	l.queue(s, members)
	l.book(s, members, 1)
}

// fits reports whether a member has room for a partition, or has booked it already.
func (l ledger) fits(s Slot, member uint64) bool {
	return slices.Contains(final(l.get(s)), member) || l.room.Lacks(member, l.Census.missing(s, member)) == 0
}

func (l ledger) hasRoom(s Slot, member uint64) bool { return l.Usable(member) && l.fits(s, member) }

func (l ledger) hasCopy(s Slot, member uint64) bool {
	_, answers := l.Census.Partitions[s.Group()].Held[member]
	return answers && l.Census.missing(s, member) == 0
}

// substitute returns a member that suits, to take the place of members[i], or 0. The partition is then
// spread over the racks at least as well. It prefers a member that needs no copy, and then one with few replicas.
func (l ledger) substitute(s Slot, members []uint64, i int, suits func(Slot, uint64) bool) (best uint64) {
	others := votesByRack(l.Roster, slices.Concat(members[:i], members[i+1:]))
	most := others[PeerByID(l.Roster, members[i]).GetRack()]
	var least []int64
	for _, m := range l.Roster.Members {
		if !takesReplicas(m) || slices.Contains(members, m.Id) || others[m.Rack] > most || !suits(s, m.Id) {
			continue
		}
		cost := []int64{int64(others[m.Rack]), min(1, l.Census.missing(s, m.Id)), int64(l.replicas[m.Id])}
		if best == 0 || slices.Compare(cost, least) < 0 {
			best, least = m.Id, cost
		}
	}
	return best
}

// A proposal is the planner's choice for a partition.
type proposal struct {
	Slot
	members []uint64
}

// queueFitted queues moves, the largest first. A copy that does not fit goes to another member, or the
// replica stays where it is. If neither is possible, the move will wait.
func (e *Editor) queueFitted(all []proposal) {
	if e.Census.Spare == nil {
		for _, p := range all {
			e.queue(p.Slot, p.members)
		}
		return
	}
	l := e.ledger()
	slices.SortStableFunc(all, func(a, b proposal) int { return cmp.Compare(e.Census.size(b.Slot), e.Census.size(a.Slot)) })
	for _, p := range all {
		for i, member := range p.members {
			if l.fits(p.Slot, member) {
				continue
			}
			other := l.substitute(p.Slot, p.members, i, l.hasRoom)
			if other == 0 && !l.hasCopy(p.Slot, member) {
				other = l.substitute(p.Slot, p.members, i, l.hasCopy)
			}
			p.members[i] = cmp.Or(other, member)
		}
		l.move(p.Slot, p.members)
	}
}

// relieve takes replicas from the members that lack room: first the copies that they have not made, and
// then the largest. They take turns, since a partition needs room on a majority. A member that is
// short of space also gives up what it has above the average, because the planner will leave it alone.
func (e *Editor) relieve() {
	l := e.ledger()
	offers, total := map[uint64][]Slot{}, 0
	for s := range e.view.Slots {
		for _, member := range final(e.get(s)) {
			total++
			if l.room[member] < 0 {
				offers[member] = append(offers[member], s)
			}
		}
	}
	c := e.Census
	for member, slots := range offers {
		slices.SortStableFunc(slots, func(a, b Slot) int {
			return cmp.Or(cmp.Compare(c.missing(b, member), c.missing(a, member)), cmp.Compare(c.size(b), c.size(a)))
		})
	}
	average := total / max(1, len(idsOf(e.Roster, takesReplicas)))
	for len(offers) > 0 {
		for _, member := range slices.Sorted(maps.Keys(offers)) {
			needy := l.room[member]+l.freed[member] < 0 || c.Spare[member] < 0 && l.replicas[member] > average
			if needy && len(offers[member]) > 0 {
				offers[member] = l.giveOne(member, offers[member])
			} else {
				delete(offers, member)
			}
		}
	}
}

// giveOne moves the first partition that another member can take, and returns those after it.
func (l ledger) giveOne(member uint64, offers []Slot) []Slot {
	for n, s := range offers {
		members := final(l.get(s))
		i := slices.Index(members, member)
		if to := l.substitute(s, members, i, l.hasRoom); to != 0 {
			members[i] = to
			l.move(s, members)
			return offers[n+1:]
		}
	}
	return nil
}

// StayShort names the members that will still have less than their margin after all planned moves.
func (e *Editor) StayShort() (names []string) {
	l := e.ledger()
	for _, m := range e.Roster.Members {
		if e.Census.Spare[m.Id] < 0 && l.room[m.Id]+l.freed[m.Id] < 0 {
			names = append(names, m.Name)
		}
	}
	return names
}

// CheckRoom refuses the edit if its copies do not fit, or if appends would then fail for lack of space.
func (e *Editor) CheckRoom() error {
	if err := e.obstacle(); err != nil {
		return reason.New(reason.NoSpace, "nothing has changed, for lack of %v; add a member, or trim or delete a log", err)
	}
	return nil
}

func (e *Editor) obstacle() error {
	l := e.ledger()
	for s := range e.view.Slots {
		p := e.changed[s.Group()]
		if len(p.GetNext()) == 0 {
			continue
		}
		for _, member := range p.Next {
			isNew := e.Census.missing(s, member) > 0 && !slices.Contains(final(s.Placement()), member)
			if lacks := l.room.Lacks(member, 0); isNew && lacks > 0 {
				return NeedsRoom(PeerByID(e.Roster, member).GetName(), lacks)
			}
		}
		if err := e.Census.checkAppends(e.Roster, s.Voters(e.all.Roster), p.Next); err != nil {
			return err
		}
	}
	return e.Census.checkAppends(e.Roster, idsOf(e.all.Roster, isVoter), idsOf(e.Roster, isVoter))
}
