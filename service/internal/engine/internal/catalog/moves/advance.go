package moves

import (
	"slices"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/rosters"
)

// These limits keep moves from crowding out appends.
const (
	MaxCopies   = 8        // that go to one member at a time
	maxMoves    = 256      // that run at a time
	DefaultRate = 32 << 20 // bytes a second that a member takes for new replicas
	MinRate     = 1 << 10  // the lowest rate that an operator may set
)

// Advance finishes the moves that have arrived, and begins those that have their turn and fit. It also ends the
// removal of each member whose last placed replica has left.
//
// arrived has, by group, the epoch of the placement that the raft group has reached. A partition
// without a leader makes no progress, so its move does not count against the limits.
func (e *Editor) Advance(arrived map[uint64]uint64, hasLeader func(logs.Slot) bool) {
	running := load{copies: map[uint64]int{}}
	var waiting []logs.Slot
	emptied := rosters.IDs(e.Roster, rosters.IsEmptying) // the loop drops those that still have a replica
	for s := range e.view.Slots {
		p := s.Placement()
		if p.Moving && arrived[s.Group()] == p.Epoch {
			e.draft.finish(s)
			p = e.draft.get(s)
		}
		if p.Moving && hasLeader(s) {
			running.add(copyingMembers(p))
		}
		if len(p.Next) > 0 {
			waiting = append(waiting, s)
		}
		emptied = slices.DeleteFunc(emptied, func(member uint64) bool {
			return logs.ReplicaAmong(p.Replicas, member) != 0 || logs.ReplicaAmong(p.Leaving, member) != 0
		})
	}
	for _, id := range emptied {
		rosters.PeerByID(e.Roster, id).Draining = false
	}
	e.beginWaiting(waiting, &running)
}

// beginWaiting begins moves in the order of their groups. One that cannot begin does not hold up the later ones.
func (e *Editor) beginWaiting(waiting []logs.Slot, running *load) {
	room := e.census.Room(e.view)
	for _, s := range waiting {
		if e.draft.hasChanged(s) { // it has just arrived, and the census counts the replicas that go now
			continue
		}
		newcomers := s.Newcomers()
		redirects := s.Placement().Moving // such a move has had its turn
		if !redirects && !running.allows(newcomers) {
			continue
		}
		obstacle := e.census.admit(s, e.Roster, room)
		if obstacle == nil {
			e.draft.begin(s, e.Roster)
			running.add(newcomers)
		}
	}
}

// copyingMembers returns the members that a running move gives a new replica.
func copyingMembers(p *pb.Placement) []uint64 {
	if len(p.Origin) == 0 { // all members had the partition, or this is a repair, which its member limits
		return nil
	}
	return logs.MembersOf(without(p.Replicas, p.Origin))
}

// A load counts the running moves.
type load struct {
	moves  int
	copies map[uint64]int // by the member that gets them
}

// add counts a move that copies its partition to some members.
func (l *load) add(members []uint64) {
	l.moves++
	for _, member := range members {
		l.copies[member]++
	}
}

// allows reports whether such a move stays within the limits.
func (l *load) allows(members []uint64) bool {
	for _, member := range members {
		if l.copies[member] >= MaxCopies {
			return false
		}
	}
	return l.moves < maxMoves
}
