package moves

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
	"github.com/tidemark/tidemark/service/reason"
)

// An Editor collects changes of placements and of the roster, for one command.
type Editor struct {
	// The catalog before the command. The editor changes none of it.
	table     *logs.Table
	view      logs.View // PlaceLog replaces it by a view with its log
	oldRoster *pb.Roster

	// The condition of the members.
	usable func(member uint64) bool // it answers, and has room
	census Census

	// The changes.
	Roster *pb.Roster // a copy, which the caller may change
	draft  *draft
}

// NewEditor begins a command for that version of the catalog. The table must not change while the editor lives.
func NewEditor(table *logs.Table, roster *pb.Roster, version uint64, usable func(member uint64) bool, census Census) *Editor {
	return &Editor{
		table:     table,
		view:      table.View(version),
		oldRoster: roster,
		usable:    usable,
		census:    census,
		Roster:    proto.CloneOf(roster),
		draft:     &draft{changed: map[uint64]*pb.Placement{}, epoch: version + 1},
	}
}

// Command returns nil if nothing has changed. Call it once, since it raises the version of a changed roster.
func (e *Editor) Command() *pb.Command {
	c := &pb.Placements{Changes: e.draft.changes()}
	var setRoster *pb.Command
	if !proto.Equal(e.Roster, e.oldRoster) {
		setRoster = rosters.NextVersion(e.Roster)
		c.Roster = e.Roster
	}
	if len(c.Changes) == 0 {
		return setRoster
	}
	return &pb.Command{Command: &pb.Command_SetPlacements{SetPlacements: c}}
}

// Preview returns the logs as they would be after the command.
func (e *Editor) Preview() logs.View { return e.view.WithPlacements(e.draft.changes()) }

// Find returns a partition by the name of its log.
func (e *Editor) Find(log string, n uint32) (logs.Slot, error) {
	c := e.table.Find(log)
	if c == nil {
		return logs.Slot{}, logs.NoSuchLog(log)
	} else if n >= c.Config.Partitions {
		return logs.Slot{}, logs.NoSuchPartition(log, c.Config, n)
	}
	return logs.Slot{Log: c, N: int(n)}, nil
}

// Assign moves a partition to the members that the operator has chosen.
func (e *Editor) Assign(s logs.Slot, members []uint64) error {
	for i, id := range members {
		if m := rosters.PeerByID(e.Roster, id); m == nil || m.Role != pb.Peer_VOTER || slices.Contains(members[:i], id) {
			return reason.New(reason.Invalid, "log %s, partition %d: the replicas must be different voters out of %v",
				s.Log.Log, s.N, rosters.Voters(e.Roster))
		}
	}
	if len(members) == 0 || len(members) > logs.MaxReplicas {
		return reason.New(reason.Invalid, "log %s, partition %d: got %d replicas, want 1 to %d",
			s.Log.Log, s.N, len(members), logs.MaxReplicas)
	}
	if n := uint32(len(members)); n != cmp.Or(e.draft.get(s).Factor, s.Log.Config.GetReplicationFactor()) {
		e.draft.edit(s).Factor = n
	}
	e.draft.queue(s, slices.Clone(members))
	return nil
}

// Cancel sends a partition back to the members that it had before its move, unless one of them is removed.
// It reports whether it has done so.
func (e *Editor) Cancel(s logs.Slot) bool {
	p := s.Placement()
	back := p.Origin
	if len(back) == 0 {
		back = p.Replicas
	}
	members := logs.MembersOf(back)
	isRemoved := func(member uint64) bool { return rosters.IsRemoved(e.Roster, member) }
	if slices.Equal(members, logs.FinalMembers(p)) || slices.ContainsFunc(members, isRemoved) {
		return false
	}
	e.draft.cancel(s, back)
	return true
}

// CancelAll cancels each move that can be cancelled, ends each drain, and counts both.
func (e *Editor) CancelAll() *pb.Cancelled {
	cancelled := new(pb.Cancelled)
	for s := range e.view.Slots {
		goesBack := e.Cancel(s)
		if goesBack {
			cancelled.Moves++
		}
	}
	for _, m := range e.Roster.Members {
		if m.Draining && !rosters.IsEmptying(m) {
			m.Draining = false
			cancelled.Drains++
		}
	}
	return cancelled
}

// Renew replaces a damaged replica by a new one on the same member. That waits for no other move.
// It does nothing if the replica is replaced already, or is leaving.
func (e *Editor) Renew(group, damaged uint64) {
	s, found := e.view.Slot(group)
	if !found || s.ReplicaOn(raft.MemberOf(damaged)) != damaged || slices.Contains(s.Placement().Leaving, damaged) {
		return
	}
	e.draft.renew(s, damaged, e.Roster)
}
