package hosted

import (
	"cmp"
	"slices"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/replica"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
)

// Replicas returns the published replicas, ordered by group. The caller must not change the slice.
func (g *Groups) Replicas() []*replica.Replica { return g.open.Published() }

// Replica returns the published replica of a group, or nil.
func (g *Groups) Replica(group uint64) *replica.Replica {
	all := g.Replicas()
	i, found := slices.BinarySearchFunc(all, group, func(p *replica.Replica, id uint64) int {
		return cmp.Compare(p.Group.ID, id)
	})
	if !found {
		return nil
	}
	return all[i]
}

// Diverged returns the published replicas that have stopped because their entries differ.
func (g *Groups) Diverged() []*replica.Replica {
	if !g.host.AnyDiverged() {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(g.Replicas()), func(p *replica.Replica) bool { return !p.HasDiverged() })
}

// Shortage returns an error if the last pass has left replicas closed, for lack of space or descriptors.
func (g *Groups) Shortage() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.mu.shortage
}

// Moves returns the moves that the last pass has seen.
func (g *Groups) Moves() Moves {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.mu.moves
}

// StrayWarnings names the copies on the disk that a takeover has dropped from the catalog. They may have the only records.
func (g *Groups) StrayWarnings(view logs.View) (warnings []string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, log := range view.Logs {
		warnings = append(warnings, g.mu.strayWarnings[log.LogId]...)
	}
	return warnings
}

// Survey describes the groups, and reports whether these are all that the catalog has. It reads
// the roster before the version, so the roster is never the newer one.
//
// A partition that is placed or damaged has the voters that the catalog names, since this member may not run it.
func (g *Groups) Survey() (all []raft.Standing, complete bool) {
	_, rosterIsCurrent := g.host.Peers.Roster()
	g.mu.Lock()
	allOpen := g.host.Backlog.IsPublished() && g.mu.shortage == nil
	g.mu.Unlock()

	all = g.host.Loop.Survey()
	running := len(all)
	for s := range g.host.Catalog.View().Slots {
		if !s.IsPlaced() && g.host.Damages.Of(s.Group()) == nil {
			continue
		}
		i, found := slices.BinarySearchFunc(all[:running], s.Group(), func(standing raft.Standing, id uint64) int {
			return cmp.Compare(standing.Group, id)
		})
		if !found {
			i = len(all)
			all = append(all, raft.Standing{Group: s.Group()})
		}
		all[i].Placed = true
		all[i].Seats = &pb.Seats{Voters: s.Placement().Replicas, Learners: s.Placement().Leaving}
		if all[i].Leader == 0 {
			all[i].Leadership = g.host.AnnouncedLeader(s)
		}
	}
	return all, rosterIsCurrent && allOpen && running > 0
}
