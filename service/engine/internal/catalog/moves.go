package catalog

import (
	"cmp"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/service/engine/raft"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

// A move waits in Placement.next, begins when its members have room for it, and ends when the leader of
// its group has the new seats. Each of these steps is a command, so a plan outlasts any member.
//
// The partition takes appends during the whole move:
//
//  1. The new replica copies it as a learner. It has a new id and a new directory, even on a member that had the partition before.
//  2. Once a majority of the final voters has caught up, one joint change makes it a voter, and the old replica a learner.
//  3. The leader removes the old replica, and commits that fact in the meta log.
//  4. Only then the old member deletes its files.
//
// Each command makes each member look at all partitions. So moves get slow before a cluster reaches its limit of partitions.

const (
	MaxCopies       = 8        // that go to one member at a time
	maxMoves        = 256      // that run at a time
	DefaultMoveRate = 32 << 20 // bytes a second
	MinMoveRate     = 1 << 10
)

// An Editor collects changes of placements and of the roster, for one command.
type Editor struct {
	Roster *pb.Roster               // a copy, which the caller may change
	Usable func(member uint64) bool // it answers, and has room
	Census Census

	all     *Catalog
	view    View
	changed map[uint64]*pb.Placement // by group
}

// Edit begins a command. The editor lives only as long as the call of its plan.
func (all *Catalog) Edit(usable func(member uint64) bool) *Editor {
	return &Editor{Roster: proto.CloneOf(all.Roster), Usable: usable, all: all, view: all.view(), changed: map[uint64]*pb.Placement{}}
}

func (e *Editor) changes() *pb.Placements {
	c := new(pb.Placements)
	for _, group := range slices.Sorted(maps.Keys(e.changed)) {
		c.Changes = append(c.Changes, &pb.Placements_Change{Group: group, To: e.changed[group]})
	}
	return c
}

// Command returns nil if nothing has changed.
func (e *Editor) Command() *pb.Command {
	c := e.changes()
	if !proto.Equal(e.Roster, e.all.Roster) {
		if command := SetRoster(e.Roster); c.Changes == nil { // older members know that command
			return command
		}
		c.Roster = e.Roster
	} else if c.Changes == nil {
		return nil
	}
	return &pb.Command{Command: &pb.Command_SetPlacements{SetPlacements: c}}
}

// Preview returns the logs as they would be after the command.
func (e *Editor) Preview() View {
	after := Catalog{Logs: map[string]*pb.LogCommand{}, byID: e.view.Logs}
	after.setPlacements(e.changes())
	return after.view()
}

func (e *Editor) get(s Slot) *pb.Placement { return cmp.Or(e.changed[s.Group()], s.Placement()) }

func (e *Editor) edit(s Slot) *pb.Placement {
	if e.changed[s.Group()] == nil {
		e.changed[s.Group()] = proto.CloneOf(s.Placement())
	}
	return e.changed[s.Group()]
}

func (e *Editor) epoch() uint64 { return e.all.Version + 1 }

// queue makes some members the final ones of a partition. Another order alone needs no move.
func (e *Editor) queue(s Slot, members []uint64) {
	if slices.Equal(members, final(e.get(s))) {
		return
	}
	p, replicas := e.edit(s), make([]uint64, len(members))
	for i, member := range members {
		replicas[i] = idOn(p.Replicas, member)
	}
	if p.Next = members; len(members) == len(p.Replicas) && !slices.Contains(replicas, 0) {
		p.Replicas, p.Next = replicas, nil
	}
}

// begin starts the move that waits. It may redirect one that runs.
func (e *Editor) begin(s Slot) {
	p := e.edit(s)
	running := slices.Concat(p.Replicas, p.Leaving)
	if len(p.Replicas) == 0 {
		for _, m := range e.Roster.Members {
			running = append(running, raft.ReplicaOn(p, m.Id))
		}
	} else if len(p.Origin) == 0 {
		p.Origin = p.Replicas
	}
	replicas := make([]uint64, len(p.Next))
	for i, member := range p.Next {
		replicas[i] = cmp.Or(idOn(running, member), raft.ReplicaID(member, e.epoch()))
	}
	e.retarget(p, replicas, running)
}

func (e *Editor) retarget(p *pb.Placement, replicas, running []uint64) {
	p.Replicas, p.Leaving = replicas, slices.DeleteFunc(running, func(id uint64) bool { return slices.Contains(replicas, id) })
	p.Next, p.Renewed, p.Epoch, p.Moving = nil, nil, e.epoch(), true
}

// Advance ends the moves that have arrived, and begins those that have their turn and fit. arrived has an
// epoch for each of its groups. A partition without a leader makes no progress, so no other waits for it.
func (e *Editor) Advance(arrived map[uint64]uint64, isLed func(Slot) bool) {
	moves, copies := 0, map[uint64]int{}
	var waiting []Slot
	emptied := idsOf(e.Roster, IsEmptying)
	for s := range e.view.Slots {
		p := s.Placement()
		if p.Moving && arrived[s.Group()] == p.Epoch {
			p = e.edit(s)
			p.Moving, p.Leaving, p.Origin = false, nil, nil
		}
		emptied = slices.DeleteFunc(emptied, func(member uint64) bool { return idOn(p.Replicas, member)+idOn(p.Leaving, member) != 0 })
		if p.Moving && isLed(s) {
			for _, id := range p.Replicas {
				if !slices.Contains(p.Origin, id) && len(p.Origin) > 0 {
					copies[raft.MemberOf(id)]++
				}
			}
			moves++
		}
		if len(p.Next) > 0 {
			waiting = append(waiting, s)
		}
	}
	for _, id := range emptied {
		PeerByID(e.Roster, id).Draining = false
	}
	room := e.Census.Room(e.view)
	for _, s := range waiting {
		if e.changed[s.Group()] != nil { // it has just arrived, and the census counts the replicas that go now
			continue
		}
		gets := s.newcomers()
		busy := moves >= maxMoves || slices.ContainsFunc(gets, func(member uint64) bool { return copies[member] >= MaxCopies })
		if busy && !s.Placement().Moving {
			continue
		}
		obstacle := e.Census.admit(s, e.Roster, room)
		if obstacle == nil {
			e.begin(s)
			for _, member := range gets {
				copies[member]++
			}
			moves++
		}
	}
}

// Renew replaces a damaged replica by a new one on the same member. That waits for no other move.
func (e *Editor) Renew(group, damaged uint64) {
	member := raft.MemberOf(damaged)
	s, found := e.view.Slot(group)
	if !found || s.ReplicaOn(member) != damaged || slices.Contains(s.Placement().Leaving, damaged) {
		return
	}
	p, fresh := e.edit(s), raft.ReplicaID(member, e.epoch())
	if len(p.Replicas) == 0 {
		p.Renewed = append(slices.DeleteFunc(p.Renewed, func(id uint64) bool { return id == damaged || PeerByID(e.Roster, raft.MemberOf(id)) == nil }), fresh)
	}
	for _, list := range [][]uint64{p.Replicas, p.Origin} {
		if i := slices.Index(list, damaged); i >= 0 {
			list[i] = fresh
		}
	}
	p.Epoch, p.Moving = e.epoch(), true
}

// Cancel sends a partition back to the members that it had before its move, unless one of them is removed.
// It reports whether it has done so.
func (e *Editor) Cancel(s Slot) bool {
	p := s.Placement()
	back := p.Origin
	if len(back) == 0 {
		back = p.Replicas
	}
	if slices.Equal(MembersOf(back), final(p)) || slices.ContainsFunc(back, func(id uint64) bool { return IsRemoved(e.Roster, raft.MemberOf(id)) }) {
		return false
	}
	if p = e.edit(s); len(p.Origin) > 0 {
		e.retarget(p, slices.Clone(back), slices.Concat(p.Replicas, p.Leaving))
	}
	if p.Next = nil; p.Factor != 0 {
		p.Factor = uint32(len(back))
	}
	return true
}

// CancelAll also ends each drain.
func (e *Editor) CancelAll() {
	for s := range e.view.Slots {
		e.Cancel(s)
	}
	for _, m := range e.Roster.Members {
		m.Draining = IsEmptying(m)
	}
}

// Find returns a partition by the name of its log.
func (e *Editor) Find(log string, n uint32) (Slot, error) {
	c := e.all.Logs[log]
	if c == nil {
		return Slot{}, NoSuchLog(log)
	} else if n >= c.Config.Partitions {
		return Slot{}, NoSuchPartition(log, c.Config, n)
	}
	return Slot{c, int(n)}, nil
}

// Assign moves a partition to the members that the operator has chosen.
func (e *Editor) Assign(s Slot, members []uint64) error {
	for i, id := range members {
		if m := PeerByID(e.Roster, id); m == nil || m.Role != pb.Peer_VOTER || slices.Contains(members[:i], id) {
			return reason.New(reason.Invalid, "log %s, partition %d: the replicas must be different voters out of %v", s.Log.Log, s.N, idsOf(e.Roster, isVoter))
		}
	}
	if len(members) == 0 || len(members) > MaxReplicas {
		return reason.New(reason.Invalid, "log %s, partition %d: got %d replicas, want 1 to %d", s.Log.Log, s.N, len(members), MaxReplicas)
	} else if n := uint32(len(members)); n != cmp.Or(e.get(s).Factor, s.Log.Config.GetReplicationFactor()) {
		e.edit(s).Factor = n
	}
	e.queue(s, slices.Clone(members))
	return nil
}

// factor returns how many replicas a partition should have; 0: one on each member.
func (e *Editor) factor(s Slot) int {
	p := e.get(s)
	return cmp.Or(int(p.Factor), int(s.Log.Config.GetReplicationFactor()), len(final(p)))
}
