package transact

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/consumers"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/transactors"
	"github.com/tidemark/tidemark/service/reason"
)

// The functions of this file are for the engine. They are no methods, since those of a Coordinator are public.

const (
	sweepEvery  = 500 * time.Millisecond
	sweptAtOnce = 500 // ids in one rule, which bounds the size of its commands
)

// Run calls Sweep until the coordinator's life ends. A server that has never had a transactional id sets no timer.
func Run(c *Coordinator) {
	select {
	case <-c.table.Used():
	case <-c.life.Done():
		return
	}
	for tick := time.Tick(sweepEvery); ; {
		select {
		case <-tick:
			Sweep(c) // Maintain reports a lasting error
		case <-c.life.Done():
			return
		}
	}
}

// Sweep does what no request asks for, if this server coordinates. It aborts the transactions that have exceeded their
// timeouts, takes over the markers of an earlier coordinator, and saves which transactions are complete.
func Sweep(c *Coordinator) error {
	if c.checkLeads() != nil {
		return nil
	}
	now := time.Now()
	overdue := slices.DeleteFunc(c.table.Unfinished(), func(t *pb.Transactor) bool { return !transactors.IsOverdue(t, now) })
	aborting := inSteps(c, overdue, func(d *transactors.Draft, step []*pb.Transactor) {
		for _, t := range step {
			d.TimeOut(t.Name, t.Number)
		}
	})
	for _, t := range overdue {
		if after := c.table.Find(t.Name); after.GetNumber() == t.Number && !transactors.IsOngoing(after) && !transactors.IsCommitted(after) {
			c.config.Logs.Dir.Logger.Info("a transaction has exceeded its timeout, and is aborted",
				"transactional_id", t.Name, "timeout", time.Duration(t.TimeoutMs)*time.Millisecond)
		}
	}
	for _, t := range c.table.Unfinished() {
		if transactors.IsEnding(t) {
			c.beginMarking(t)
		}
	}
	return errors.Join(aborting, c.saveCompletions())
}

func (c *Coordinator) saveCompletions() error {
	return inSteps(c, c.table.Marked(), func(d *transactors.Draft, names []string) {
		for _, name := range names {
			d.SaveCompletion(name)
		}
	})
}

// inSteps runs a rule for some of the items at a time. If this server loses the lead, it leaves the rest to the next coordinator.
func inSteps[Item any](c *Coordinator, items []Item, step func(*transactors.Draft, []Item)) error {
	for some := range slices.Chunk(items, sweptAtOnce) {
		err := c.run(func(d *transactors.Draft, _ *consumers.Draft) error {
			step(d, some)
			return nil
		})
		if reason.Of(err) == reason.NotLeader {
			return nil
		} else if err != nil {
			return err
		}
	}
	return nil
}

// Maintain is Sweep with the rarer work. It forgets the ids that have expired, and ends the orphans in the partitions of this server.
func Maintain(ctx context.Context, c *Coordinator) error {
	if err := c.passLostNumbers(); err != nil {
		return err
	}
	if c.table.Counter() == 0 && len(c.table.All()) == 0 {
		return nil
	}
	defer c.config.Logs.Dir.Space.KeepRoomForAborts() // last, so that the ends get the room first
	return errors.Join(Sweep(c), c.expire(), c.endOrphans(ctx))
}

func (c *Coordinator) expire() error {
	if c.checkLeads() != nil {
		return nil
	}
	var expired []string
	for _, t := range c.table.All() {
		if !transactors.IsUnfinished(t) && time.Since(time.UnixMilli(t.UsedMs)) >= transactors.Life {
			expired = append(expired, t.Name)
		}
	}
	slices.Sort(expired)
	return inSteps(c, expired, (*transactors.Draft).Expire)
}

// Close waits for the goroutines, after the coordinator's life has ended. It then saves which transactions are complete, so
// the next start of a single server repeats no marker. An error costs only such markers.
func Close(c *Coordinator) {
	c.mu.Lock()
	running := slices.Collect(maps.Values(c.mu.marking))
	c.mu.Unlock()
	for _, done := range running {
		<-done
	}
	c.saveCompletions()
}
