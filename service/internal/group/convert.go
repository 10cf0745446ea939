package group

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/group/modern"
	"github.com/tidemark/tidemark/service/internal/outline"
)

// A group changes its type only in memory. Its next save replaces the stored members, and comes before any member
// gets a partition. Until then, a new coordinator loads the earlier type, which still has the true owners.

var errRebalancing = fmt.Errorf("%w The group's classic members are in a rebalance", kerr.CoordinatorLoadInProgress)

// upgradeDraft is a classic group as a modern one. It holds while the classic members stay the same.
type upgradeDraft struct {
	classic *pb.Membership
	rules   *modern.Group
}

// draftUpgrade returns nil if the group has no classic members to convert. It reads their payloads without mu.
func (c *Coordinator) draftUpgrade(name, principal string, logs *outline.Logs) (*upgradeDraft, error) {
	classic, owner, err := c.classicMembers(name)
	if classic == nil {
		return nil, err
	}
	rules, err := modern.FromClassic(classic, cmp.Or(owner, principal), logs, c.session, time.Now())
	return &upgradeDraft{classic, rules}, err
}

// classicMembers returns the members of a classic group or nil, and the group's principal.
func (c *Coordinator) classicMembers(name string) (*pb.Membership, string, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed || c.follow() != nil {
		return nil, "", kerr.NotCoordinator
	}
	g := c.groups[name]
	switch {
	case g == nil || len(g.members) == 0:
		return nil, "", nil
	case !g.isAtRest():
		return nil, "", errRebalancing
	}
	return g.membership(), g.principal, nil
}

// isAtRest reports whether a classic group is stable, and no request waits.
func (g *group) isAtRest() bool {
	return g.state == Stable && !slices.ContainsFunc(g.members, func(m *member) bool { return m.join != nil })
}

// upgrade makes g modern, unless that refuses the join.
func (g *group) upgrade(draft *upgradeDraft, join *modern.Heartbeat) error {
	rules := modern.New(0, g.c.session)
	if len(g.members) > 0 {
		if draft == nil || !g.isAtRest() || !slices.Equal(draft.classic.Members, g.membership().Members) {
			return errRebalancing
		}
		rules = draft.rules
	}
	growth := max(rules.Size()-g.size, 0)
	room := func(members, bytes int) *kerr.Error { return g.admit(join.Principal, members, growth+bytes) }
	if err := rules.Hear(join, time.Now(), room); err != nil {
		return err
	}

	if len(g.members) > 0 {
		g.c.logger.Info("a group changes to the consumer protocol", "group", g.name, "classic_members", len(g.members))
	}
	g.forgetClassic()
	g.modern = runModern(rules)
	return nil
}

// forgetClassic empties the classic state of g, without a save. The pending ids stay.
func (g *group) forgetClassic() {
	g.phase.stop()
	for _, m := range g.members {
		m.session.stop()
	}
	g.state = Empty
	g.generation = 0
	g.protocolType, g.protocol = "", ""
	g.unsaved = false
	g.leader, g.members = nil, nil
	clear(g.byID)
	clear(g.byInstance)
}

// downgrade makes g classic if it has only classic members, and reports whether it has. Their own assignor then counts again.
func (g *group) downgrade() bool {
	if g.saving || len(g.modern.waiters) > 0 {
		return false
	}
	classic := g.modern.ToClassic()
	if classic == nil {
		return false
	}
	g.c.logger.Info("a group changes to the classic protocol", "group", g.name, "members", len(classic.Members))
	g.dropModern()
	g.restore(classic) // it has no leader, so it rebalances
	return true
}

// makeClassic turns a modern group without members into a new classic one.
func (g *group) makeClassic() *kerr.Error {
	if g.modern == nil {
		return nil
	}
	if len(g.modern.waiters) > 0 {
		return kerr.CoordinatorLoadInProgress
	}
	g.unsaved = g.modern.isUnsaved() // the store may still have members
	g.dropModern()
	g.keep()
	return nil
}
