package member

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tidemark/tidemark/service/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/engine/internal/catalog/moves"
	"github.com/tidemark/tidemark/service/engine/internal/replica"
	"github.com/tidemark/tidemark/service/engine/internal/storage"
	"github.com/tidemark/tidemark/service/engine/raft"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

// A repair is a move within one member. The damaged replica has stopped, so a barrier at the leader
// proves that the others are a majority. Only then the member gives the replica up, and asks for a new one.
// Without that proof it keeps its id, and can run again once the operator has repaired its files.

const (
	repairTimeout = 5 * time.Second
	maxWarnings   = 5 // of one kind, in a status
)

func (m *Member) repair() {
	if roster, _ := m.Peers.Roster(); !roster.GetPlaces() {
		return
	}
	turns, self := moves.MaxCopies-m.copying(), m.Peers.Self().Id
	view, damages, groups := m.Catalog.View(), map[[2]uint64]*replica.Damage{}, map[uint64][]uint64{}
	census := m.census(m.Life, view, func(s logs.Slot) bool { return m.Damages.Of(s.Group()) != nil })
	room := census.Room(view)
	for _, d := range m.Damages.All() {
		s, found := view.Slot(d.Group())
		if !found || len(damages) >= turns || slices.Contains(s.Placement().Leaving, d.Replica) {
			continue
		}
		leader := m.leaders().Of(d.Group(), s.Placement()).Leader
		if _, measured := census.Partitions[d.Group()].Held[leader]; !measured {
			continue
		}
		d.Lacks.Store(room.Lacks(self, census.CopySize(s, self)))
		if d.Lacks.Load() == 0 {
			room.Take(self, census.CopySize(s, self))
			damages[[2]uint64{leader, d.Group()}], groups[leader] = d, append(groups[leader], d.Group())
		}
	}
	ctx, cancel := context.WithTimeout(m.Life, repairTimeout)
	defer cancel()
	confirmed := m.probe(ctx, groups, true)
	if len(confirmed) == 0 {
		return
	}
	command, _ := m.decide(ctx, func(c *catalog.Catalog) (*pb.Command, error) { // the next attempt follows soon
		e := m.edit(c, census)
		for key, d := range damages {
			if confirmed[key] != nil && m.Damages.Of(d.Group()) == d {
				e.Renew(d.Group(), d.Replica)
			}
		}
		return e.Command(), nil
	})
	if n := len(command.GetSetPlacements().GetChanges()); n > 0 {
		m.Dir.Logger.Warn("copying damaged partitions again from their leaders", "partitions", n)
	}
}

// copying counts the repairs of this member that have a leader to copy from.
func (m *Member) copying() (n int) {
	for _, p := range m.groups.logs.Published() {
		if !p.Group.Joining() || p.Leader().Peer == nil {
			continue
		} else if before := logs.MembersBeforeMove(p.Slot().Placement()); before == nil || slices.Contains(before, m.Peers.Self().Id) {
			n++
		}
	}
	return n
}

// isRepairing reports whether a partition lacks this member's vote, and will get it back without the operator.
func (m *Member) isRepairing() bool {
	roster, _ := m.Peers.Roster()
	return m.copying() > 0 || roster.GetPlaces() && slices.ContainsFunc(m.Damages.All(), func(d *replica.Damage) bool {
		return d.Lacks.Load() == 0 && m.leaders().Of(d.Group(), d.Placement()).Leader != 0 && !slices.Contains(d.Placement().Leaving, d.Replica)
	})
}

// damageWarnings says what the operator has to do for the damaged replicas of this member.
func (m *Member) damageWarnings() (warnings []string) {
	roster, _ := m.Peers.Roster()
	view, name := m.Catalog.View(), m.Dir.Name
	for _, d := range m.Damages.All() {
		s, found := view.Slot(d.Group())
		if !found {
			continue
		}
		next := "It copies the partition again by itself"
		if m.leaders().Of(d.Group(), s.Placement()).Leader == 0 {
			next = fmt.Sprintf("The others (%s) are no sound majority, so it keeps the files. ", m.othersOf(s, roster)) + m.Dir.CopyAdvice(d.At, reason.InfoOf(d.Cause).Message)
		} else if !roster.GetPlaces() {
			next = "It copies the partition again once all members are upgraded"
		} else if lacks := d.Lacks.Load(); lacks > 0 {
			next = fmt.Sprintf("The new copy waits for %v. Free space, or delete the damaged files in %s: the others are a majority",
				moves.NeedsRoom(name, lacks), d.At.Dir)
		}
		warnings = append(warnings, reason.Text(fmt.Sprintf("%s is damaged on %s: %s. %s", d.At.Name, name, reason.InfoOf(d.Cause).Message, next)))
	}
	m.groups.mu.Lock()
	defer m.groups.mu.Unlock()
	for _, c := range view.Logs {
		warnings = append(warnings, m.groups.mu.strays[c.LogId]...)
	}
	return abridge(warnings, "more partitions need attention on "+name)
}

func (m *Member) othersOf(s logs.Slot, roster *pb.Roster) string {
	var names []string
	for _, id := range s.Replicas(roster).Members {
		if id != m.Peers.Self().Id {
			names = append(names, m.Peers.Peer(id).GetName())
		}
	}
	return cmp.Or(strings.Join(names, ", "), "none")
}

// orphanWarnings names the placed partitions that wait for members that are down.
func (m *Member) orphanWarnings(view logs.View, groups []raft.Standing) (warnings []string) {
	live := m.Peers.Live()
	for _, g := range groups {
		s, found := view.Slot(g.Group)
		if !found || !g.Placed || g.Leader != 0 {
			continue
		}
		var down []string
		for _, id := range logs.MembersOf(slices.Concat(g.Seats.Voters, g.Seats.Learners)) {
			if !slices.Contains(live, id) {
				down = append(down, m.Peers.Peer(id).GetName())
			}
		}
		if 2*len(down) >= len(g.Seats.Voters) && down != nil {
			warnings = append(warnings, fmt.Sprintf("%s has no leader: start %s. If they are lost, run tidemark promote --force for a member that has it, or delete the log",
				storage.PartitionName(s.Log, s.N), strings.Join(down, " or ")))
		}
	}
	return abridge(warnings, "more partitions wait for members that are down")
}

func abridge(warnings []string, rest string) []string {
	if len(warnings) <= maxWarnings {
		return warnings
	}
	return append(warnings[:maxWarnings], fmt.Sprint(len(warnings)-maxWarnings, " ", rest))
}
