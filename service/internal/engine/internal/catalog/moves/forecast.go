package moves

import (
	"maps"
	"slices"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/rosters"
)

// A forecast is the state of the members' disks once all moves in a draft have ended.
type forecast struct {
	draft  *draft // changes only through move
	roster *pb.Roster
	census Census
	usable func(member uint64) bool

	// By member.
	room     Room
	freed    map[uint64]int64 // bytes, of the replicas that leave
	replicas map[uint64]int
}

func (e *Editor) forecast() *forecast {
	f := &forecast{
		draft:    e.draft,
		roster:   e.Roster,
		census:   e.census,
		usable:   e.usable,
		room:     maps.Clone(e.census.Spare),
		freed:    map[uint64]int64{},
		replicas: map[uint64]int{},
	}
	for s := range e.view.Slots {
		f.book(s, e.draft.finalMembers(s), 1)
	}
	return f
}

// book adds a partition that ends on some members, or takes it out if sign is -1.
func (f *forecast) book(s logs.Slot, members []uint64, sign int) {
	if len(members) == 0 {
		return
	}
	for _, member := range members {
		f.room.Take(member, int64(sign)*f.census.missing(s, member))
		f.replicas[member] += sign
	}
	for member, size := range f.census.Partitions[s.Group()].Held {
		if !slices.Contains(members, member) {
			f.freed[member] += int64(sign) * size
		}
	}
}

// move queues a move, and keeps the forecast up to date.
func (f *forecast) move(s logs.Slot, members []uint64) {
	f.book(s, f.draft.finalMembers(s), -1)
	f.draft.queue(s, members)
	f.book(s, members, 1)
}

// fits reports whether a member has room for a partition, or has booked it already.
func (f *forecast) fits(s logs.Slot, member uint64) bool {
	return slices.Contains(f.draft.finalMembers(s), member) || f.room.Lacks(member, f.census.missing(s, member)) == 0
}

func (f *forecast) hasRoom(s logs.Slot, member uint64) bool {
	return f.usable(member) && f.fits(s, member)
}

func (f *forecast) hasCopy(s logs.Slot, member uint64) bool {
	_, answers := f.census.Partitions[s.Group()].Held[member]
	return answers && f.census.missing(s, member) == 0
}

// substitute returns a member that suits, to take the place of members[i], or 0. The partition is then
// spread over the racks at least as well. It prefers a member that needs no copy, and then one with few replicas.
func (f *forecast) substitute(s logs.Slot, members []uint64, i int, suits func(logs.Slot, uint64) bool) (best uint64) {
	others := rosters.VotesByRack(f.roster, slices.Concat(members[:i], members[i+1:]))
	most := others[rosters.PeerByID(f.roster, members[i]).GetRack()]
	var lowestCost []int64
	for _, m := range f.roster.Members {
		if !rosters.IsEligible(m) || slices.Contains(members, m.Id) || others[m.Rack] > most || !suits(s, m.Id) {
			continue
		}
		cost := []int64{int64(others[m.Rack]), min(1, f.census.missing(s, m.Id)), int64(f.replicas[m.Id])}
		if best == 0 || slices.Compare(cost, lowestCost) < 0 {
			best = m.Id
			lowestCost = cost
		}
	}
	return best
}

// moveOneOff moves the first of a member's partitions that another member can take, and returns those after it.
func (f *forecast) moveOneOff(member uint64, slots []logs.Slot) []logs.Slot {
	for n, s := range slots {
		members := f.draft.finalMembers(s)
		i := slices.Index(members, member)
		if to := f.substitute(s, members, i, f.hasRoom); to != 0 {
			members[i] = to
			f.move(s, members)
			return slots[n+1:]
		}
	}
	return nil
}
