package group

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tidemark/tidemark/service/internal/group/modern"
)

// A modern member cannot choose its session timeout or its heartbeat interval. The defaults are Kafka's.
const (
	DefaultSession = 45 * time.Second

	maxInterval          = 5 * time.Second
	heartbeatsPerSession = 9
	waitingInterval      = 500 * time.Millisecond // of a member that waits for a partition, which nobody reads meanwhile
)

// Session returns the session timeout of a modern member.
func (c *Coordinator) Session() time.Duration { return c.session }

// Interval returns the time between two heartbeats of a modern member that has its partitions.
func (c *Coordinator) Interval() time.Duration {
	return min(c.session/heartbeatsPerSession, maxInterval)
}

// IntervalAfter returns the time until the member's next heartbeat.
func (c *Coordinator) IntervalAfter(a modern.Answer) time.Duration {
	if a.Waits {
		return min(c.Interval(), waitingInterval)
	}
	return c.Interval()
}

// ConsumerHeartbeat answers a ConsumerGroupHeartbeat. It waits for the disk only if the answer depends on an unsaved change.
// If that cannot be saved, the error is COORDINATOR_NOT_AVAILABLE, and the member keeps its partitions.
//
// A member of a group that is gone, or has become classic, gets UNKNOWN_MEMBER_ID, and joins again. Kafka
// answers GROUP_ID_NOT_FOUND, which ends a Java consumer.
func (c *Coordinator) ConsumerHeartbeat(ctx context.Context, name string, h *modern.Heartbeat) (modern.Answer, error) {
	if h.Epoch < modern.Joining {
		return modern.Answer{Epoch: h.Epoch}, c.leaveModern(ctx, name, h)
	}
	hear := c.hearMember
	if h.Epoch == modern.Joining {
		hear = c.hearJoin
	}
	v, err := hear(name, h)
	if err != nil {
		return modern.Answer{}, err
	}
	var answer modern.Answer
	err = v.finish(ctx, func() (_ modern.Revision, err error) {
		answer, err = v.mg.Answer(h, time.Now())
		return answer.Revision, err
	})
	if err == errReplaced {
		err = kerr.CoordinatorLoadInProgress
	}
	return answer, err
}

// findModern is find for a modern group.
func (c *Coordinator) findModern(name string) (*group, error) {
	g, refusal := c.find(name)
	if refusal != nil {
		return nil, refusal
	}
	if g.modern == nil {
		return nil, kerr.UnknownMemberID
	}
	return g, nil
}

func (c *Coordinator) hearMember(name string, h *modern.Heartbeat) (visit, error) {
	logs := c.store.Outline()
	c.mu.Lock()
	defer c.mu.Unlock()
	g, err := c.findModern(name)
	if err != nil {
		return visit{}, err
	}
	defer g.advance()
	err = g.modern.Hear(h, time.Now(), g.roomFor(h.Principal))
	return g.visit(h.Member.Id, logs), err
}

// hearJoin also makes the group modern, if the member gets in.
func (c *Coordinator) hearJoin(name string, h *modern.Heartbeat) (visit, error) {
	if h.Denied != nil {
		return visit{}, h.Denied
	}
	logs := c.store.Outline()
	draft, err := c.draftUpgrade(name, h.Principal, logs)
	if err != nil {
		return visit{}, err
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed || c.follow() != nil {
		return visit{}, kerr.NotCoordinator
	}
	g := c.open(name)
	defer g.advance()
	if g.modern != nil {
		err = g.modern.Hear(h, time.Now(), g.roomFor(h.Principal))
	} else {
		err = g.upgrade(draft, h)
	}
	if err != nil {
		return visit{}, err
	}
	return g.visit(h.Member.Id, logs), nil
}

// leaveModern returns once the leave is durable. Otherwise a crash could lock out the next process of a static member.
func (c *Coordinator) leaveModern(ctx context.Context, name string, h *modern.Heartbeat) error {
	saved, err := c.beginLeave(name, h)
	if err != nil {
		return err
	}
	return await(ctx, saved)
}

func (c *Coordinator) beginLeave(name string, h *modern.Heartbeat) (saved <-chan error, _ error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	g, err := c.findModern(name)
	if err != nil {
		return nil, err
	}
	defer g.advance()
	revision, err := g.modern.Leave(h, time.Now())
	if err != nil {
		return nil, err
	}
	if h.Epoch == modern.Leaving {
		g.noteRemoved([]string{h.Member.Id}, "it has left")
	}
	return g.modern.waitFor(revision, h.Member.Id), nil
}
