package modern

import (
	"maps"
	"slices"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/group/assign"
	"github.com/tidemark/tidemark/service/internal/outline"
)

// A Revision counts the changes of a group that must be saved.
type Revision uint64

// saves tracks what the store lacks. It holds that saved <= saving <= latest.
type saves struct {
	latest Revision
	saving Revision // the last save that has begun includes it
	saved  Revision

	epochRevision Revision        // of the group's present epoch
	changed       map[string]bool // the ids of the members that are changed or removed since the last save began
	whole         bool            // it is unknown which members the store has, so the next save has all
}

func (s *saves) next() Revision {
	s.latest++
	return s.latest
}

// touch notes that the next save must have m, or its removal.
func (g *Group) touch(m *member) {
	g.saves.changed[m.id()] = true
	m.revision = g.saves.next()
}

// Latest returns the revision of the last change.
func (g *Group) Latest() Revision { return g.saves.latest }

// IsSaved reports whether all changes up to a revision are durable.
func (g *Group) IsSaved(r Revision) bool { return r <= g.saves.saved }

// BeginSave returns the changes that the store lacks. The caller sets the name of the group, stores them,
// and calls [Group.EndSave]. A group may have one save at a time.
func (g *Group) BeginSave() *pb.MembersChange {
	s := &g.saves
	c := &pb.MembersChange{Epoch: g.epoch, Whole: s.whole}
	ids := maps.Keys(s.changed)
	if s.whole {
		ids = maps.Keys(g.members)
	}
	for _, id := range slices.Sorted(ids) {
		if m := g.members[id]; m != nil {
			c.Members = append(c.Members, g.stateOf(m))
		} else {
			c.Removed = append(c.Removed, id)
		}
	}
	s.saving = s.latest
	s.changed = map[string]bool{}
	return c
}

// EndSave notes that a save is durable.
func (g *Group) EndSave(c *pb.MembersChange) {
	g.saves.saved = g.saves.saving
	g.saves.whole = false
	for _, s := range c.Members {
		if m := g.members[s.Member.Id]; m != nil {
			m.isStored = true
		}
	}
}

// FailSave notes that a save may or may not be durable. The caller drops the answers that wait.
func (g *Group) FailSave() {
	g.saves.whole = true
	for _, m := range g.members {
		m.untold = m.untold || !g.IsSaved(m.revision)
	}
}

// RemoveUnstored removes the new members that no save has had, and returns their ids. It makes room after a save has found none.
func (g *Group) RemoveUnstored() []string {
	return g.removeIf(func(m *member) bool { return !m.isStored })
}

func (g *Group) stateOf(m *member) *pb.MemberState {
	s := withoutOwnership(m.profile)
	s.Ownership = &pb.Ownership{
		Epoch:         m.epoch,
		PreviousEpoch: m.previous,
		Away:          m.away,
		Assigned:      g.encode(m.assigned),
		Revoking:      g.encode(m.revoking),
	}
	return s
}

// withoutOwnership returns a shallow copy of the other fields that a modern group uses.
func withoutOwnership(s *pb.MemberState) *pb.MemberState {
	return &pb.MemberState{
		Member:             s.Member,
		SessionTimeoutMs:   s.SessionTimeoutMs,
		RebalanceTimeoutMs: s.RebalanceTimeoutMs,
		Protocols:          s.Protocols,
		Subscription:       s.Subscription,
	}
}

func (g *Group) encode(partitions assign.Partitions) (encoded []*pb.OwnedPartitions) {
	for log, indexes := range partitions.ByLog() {
		owned := &pb.OwnedPartitions{LogUuid: log[:], Partitions: indexes}
		for _, i := range indexes {
			owned.Epochs = append(owned.Epochs, g.held[assign.Partition{Log: log, Index: i}].since)
		}
		encoded = append(encoded, owned)
	}
	return encoded
}

// Restore returns a saved group. The sessions of its members, and their time to revoke, start again.
func Restore(saved *pb.Membership, session time.Duration, now time.Time) *Group {
	g := New(saved.Generation, session)
	g.saves.whole = false
	g.targets.outdate()
	for _, s := range saved.Members {
		o := s.Ownership
		m := &member{epoch: o.GetEpoch(), previous: o.GetPreviousEpoch(), away: o.GetAway(), isStored: true, untold: true}
		m.mayHave = g.epoch
		g.list(m, withoutOwnership(s))
		m.assigned = g.restoreHeld(m, o.GetAssigned())
		m.revoking = g.restoreHeld(m, o.GetRevoking())
		m.target = m.assigned
		g.renew(m, now)
		if len(m.revoking) > 0 {
			g.demand(m, now)
		}
	}
	g.bookTargets()
	return g
}

func (g *Group) restoreHeld(m *member, encoded []*pb.OwnedPartitions) assign.Partitions {
	var all []assign.Partition
	for _, owned := range encoded {
		var log outline.ID
		copy(log[:], owned.LogUuid)
		for i := range min(len(owned.Partitions), len(owned.Epochs)) {
			p := assign.Partition{Log: log, Index: owned.Partitions[i]}
			g.held[p] = holding{m, owned.Epochs[i]}
			all = append(all, p)
		}
	}
	return assign.SetOf(all)
}
