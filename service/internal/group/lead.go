package group

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/group/modern"
	"github.com/tidemark/tidemark/service/reason"
)

// Err returns nil if this server coordinates the groups, as far as it knows. Otherwise the reason
// is NotLeader.
func (c *Coordinator) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.follow()
}

// Confirm is like [Coordinator.Err], but also asks a majority. After it returns nil, the engine has
// all offsets that any coordinator had accepted before the call.
func (c *Coordinator) Confirm(ctx context.Context) error {
	if err := c.Err(); err != nil {
		return err
	} else if err := c.store.Barrier(ctx); err != nil {
		return err
	}
	return c.Err()
}

const watchEvery = 5 * engine.TickEvery

// watch follows the lead while no request and no alarm does.
func (c *Coordinator) watch(ctx context.Context) {
	ticker := time.NewTicker(watchEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			c.Err()
		case <-ctx.Done():
			return
		}
	}
}

// follow drops the groups if this server has lost the lead, and loads them if it has taken the
// lead. It returns the result of Err. Each request, alarm and finished save calls it first, under
// mu.
func (c *Coordinator) follow() error {
	leader := c.store.Coordinator()
	if c.leads && (!leader.Here || leader.Epoch != c.epoch) {
		c.leads, c.emptied = false, emptied{}
		for _, g := range c.groups {
			g.drop()
		}
	}
	if !leader.Here {
		return leader.Err("the meta log, which has the groups,")
	}
	if !c.leads {
		// A dropped group stays until its writes have ended. They may still change the saved state.
		if len(c.groups) > 0 || c.closed {
			return reason.New(reason.NotLeader, "this server has not loaded the groups yet")
		}
		c.leads, c.epoch = true, leader.Epoch
		c.load()
	}
	return nil
}

func (c *Coordinator) load() {
	for _, saved := range c.store.Groups() {
		if len(saved.GetMembership().GetMembers()) == 0 {
			continue
		}
		g := c.open(saved.Group)
		if saved.Membership.Modern {
			g.modern = runModern(modern.Restore(saved.Membership, c.session, time.Now()))
		} else {
			g.restore(saved.Membership)
		}
		g.advance()
	}
}

// halt stops the alarms of g, and sends its waiting members to the next coordinator.
func (g *group) halt() {
	if g.modern != nil {
		g.modern.halt(kerr.NotCoordinator)
	}
	g.phase.stop()
	for _, expiry := range g.pending {
		expiry.stop()
	}
	for _, m := range g.members {
		m.release(kerr.NotCoordinator)
		m.session.stop()
	}
}

// drop forgets the members without a save. They stay members for the next coordinator.
func (g *group) drop() {
	g.halt()
	g.dropModern()
	g.state, g.unsaved, g.members, g.pending = Empty, false, nil, nil
	g.advance()
}
