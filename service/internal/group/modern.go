package group

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/group/modern"
	"github.com/tidemark/tidemark/service/reason"
)

// saveAfter is the longest time for which a change without a waiting request stays unsaved. It is
// also the pause after a failed save, since clients repeat their requests at once.
const saveAfter = time.Second

// modernGroup runs the rules of package modern: it has the clock, the saves and the waiting requests.
// Coordinator.mu guards it.
type modernGroup struct {
	*modern.Group

	planning chan struct{} // has a value while a request computes the targets; it needs no mu
	waiters  []waiter

	expiry   alarm
	expiryAt time.Time // of that alarm
	saveDue  alarm     // runs while changes are unsaved, and no save is in flight
	failed   bool      // the last save has failed, so the next one waits for that alarm
}

// waiter is a request whose answer waits for a save.
type waiter struct {
	revision modern.Revision
	memberID string
	outcome  chan error // has room for the one outcome
}

func runModern(rules *modern.Group) *modernGroup {
	return &modernGroup{Group: rules, planning: make(chan struct{}, 1)}
}

func (mg *modernGroup) isUnsaved() bool { return !mg.IsSaved(mg.Latest()) }

// waitFor returns the channel that gets the outcome of a revision's save, or nil if it is saved.
func (mg *modernGroup) waitFor(revision modern.Revision, memberID string) <-chan error {
	if mg.IsSaved(revision) {
		return nil
	}
	w := waiter{revision, memberID, make(chan error, 1)}
	mg.waiters = append(mg.waiters, w)
	return w.outcome
}

func await(ctx context.Context, saved <-chan error) error {
	if saved == nil {
		return nil
	}
	select {
	case err := <-saved:
		return err
	case <-ctx.Done():
		return kerr.NotCoordinator
	}
}

// answer ends the waits that match.
func (mg *modernGroup) answer(outcome error, match func(waiter) bool) {
	mg.waiters = slices.DeleteFunc(mg.waiters, func(w waiter) bool {
		if !match(w) {
			return false
		}
		w.outcome <- outcome
		return true
	})
}

// halt stops the alarms, and ends all waits.
func (mg *modernGroup) halt(outcome error) {
	mg.expiry.stop()
	mg.saveDue.stop()
	mg.answer(outcome, func(waiter) bool { return true })
}

// dropModern forgets the modern state of g, if it has one.
func (g *group) dropModern() {
	if g.modern != nil {
		g.modern.halt(kerr.NotCoordinator)
		g.modern = nil
	}
}

// advanceModern is advance for a modern group.
func (g *group) advanceModern() {
	mg := g.modern
	if g.c.closed || g.downgrade() {
		return
	}
	if at := mg.NextExpiry(); !at.IsZero() && (!mg.expiry.isSet() || at.Before(mg.expiryAt)) {
		mg.expiryAt = at
		mg.expiry.set(g, time.Until(at), g.expire)
	}
	switch {
	case g.saving || !mg.isUnsaved():
	case len(mg.waiters) > 0 && !mg.failed:
		g.saveModern()
	case !mg.saveDue.isSet():
		mg.saveDue.set(g, saveAfter, g.saveModern)
	}
}

func (g *group) expire() {
	silent, slow := g.modern.Expire(time.Now())
	g.noteRemoved(silent, "no heartbeat within its session timeout")
	g.noteRemoved(slow, "it has not followed a new assignment within its rebalance timeout")
}

// noteRemoved follows each removal of members from a modern group.
func (g *group) noteRemoved(ids []string, why string) {
	for _, id := range ids {
		g.logRemoval(id, why)
	}
	if len(ids) > 0 && g.modern.Members() == 0 {
		g.keep()
	}
}

// roomFor returns the check of the limits for a principal's request.
func (g *group) roomFor(principal string) modern.Room {
	return func(members, bytes int) *kerr.Error { return g.admit(principal, members, bytes) }
}

// saveModern writes the changes in the background.
//
// It first waits for the commits that are in flight now. So the next owner of a partition sees every commit that
// the group has accepted from an earlier owner. Later commits do not delay it: they were checked against these changes.
func (g *group) saveModern() {
	c, mg, tenant := g.c, g.modern, g.c.store.For(g.principal)
	change, earlierWrites := mg.BeginSave(), g.newestWrites
	change.Group = g.name
	mg.saveDue.stop()
	g.newestWrites = new(sync.WaitGroup)
	g.saving = true
	c.running.Go(func() {
		earlierWrites.Wait()
		err := tenant.ChangeMembers(change) // the commit point of a handover
		if err != nil {
			c.logger.Warn("the members of a group cannot be saved", "group", g.name, "epoch", change.Epoch, "error", err)
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.follow() // may drop g
		g.saving = false
		if g.modern == mg {
			g.savedModern(change, err)
		}
		g.advance()
	})
}

func (g *group) savedModern(change *pb.MembersChange, err error) {
	mg := g.modern
	mg.failed = err != nil
	if err == nil {
		mg.EndSave(change)
		mg.answer(nil, func(w waiter) bool { return mg.IsSaved(w.revision) })
		return
	}
	mg.FailSave()
	if reason.Of(err) == reason.TooLarge {
		refused := mg.RemoveUnstored()
		g.noteRemoved(refused, "no room")
		mg.answer(kerr.GroupMaxSizeReached, func(w waiter) bool { return slices.Contains(refused, w.memberID) })
	}
	mg.answer(kerr.CoordinatorNotAvailable, func(waiter) bool { return true })
}
