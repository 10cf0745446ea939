package member

import (
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/member/hosted"
	"github.com/tidemark/tidemark/service/internal/engine/internal/member/probe"
	"github.com/tidemark/tidemark/service/internal/engine/internal/member/repair"
	"github.com/tidemark/tidemark/service/internal/engine/internal/peers"
	"github.com/tidemark/tidemark/service/internal/engine/internal/replica"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
)

const lagCheckEvery = 2 * time.Second

var errNotInGroup = errors.New("this member takes no part in some group")

// lagChecker finds out whether this member has caught up: see engine.Engine.CaughtUp. Its hellos tell the others.
//
// A check is a barrier in the meta log, and in each partition in which the member may lack entries. The member is
// behind until one has passed, and again when none has passed for 10 s. A barrier fails after 3 s. So under load,
// one or two checks may fail without any effect.
type lagChecker struct {
	host     *replica.Host
	groups   *hosted.Groups
	repairer *repair.Repairer
}

// run checks until the member stops.
func (c *lagChecker) run() {
	for {
		pause := peers.TickEvery
		if err := c.check(); err == nil {
			c.host.Peers.NoteCaughtUp()
			pause = lagCheckEvery
		}
		if err := c.host.Sleep(pause); err != nil {
			return
		}
	}
}

// check returns nil once this member has applied all that was committed before the call.
func (c *lagChecker) check() error {
	// While a group lacks this member's vote, the next member of a rolling restart must wait.
	if c.groups.Shortage() != nil || len(c.groups.Diverged()) > 0 || c.repairer.InProgress() {
		return errNotInGroup
	}
	if _, err := c.host.Confirm(c.host.Life); err != nil {
		return err
	}
	// All members take long to make the files of a large new log. That alone is no lag.
	if c.host.Peers.Behind() {
		if err := c.checkJoinedAll(); err != nil {
			return err
		}
	}
	return c.checkPartitions()
}

// checkJoinedAll waits until the logs are published. It returns nil if each group on all members has added this one.
func (c *lagChecker) checkJoinedAll() error {
	if err := c.host.Backlog.AwaitPublished(c.host.Life); err != nil {
		return err
	}
	self := c.host.Peers.Self().Id
	for _, g := range c.host.Loop.Survey() {
		if !g.Placed && !g.Joining && raft.Seat(g.Seats, self) == pb.Peer_REMOVED {
			return errNotInGroup
		}
	}
	return nil
}

// checkPartitions leaves out the replicas that a move brings or takes away.
func (c *lagChecker) checkPartitions() error {
	barriers, checking := errgroup.WithContext(c.host.Life)
	barriers.SetLimit(probe.MaxBarriers) // in a failover, most partitions are current before their turn comes

	// Once a barrier has waited for a leader in vain, the other partitions have had that time too.
	var waitedInVain atomic.Bool
	for _, p := range c.groups.Replicas() {
		if waitedInVain.Load() && p.Leader().Peer == nil {
			continue
		}
		if p.Group.Joining() || slices.Contains(p.Slot().Placement().Leaving, p.Group.Self) {
			continue
		}
		if !p.Group.Current() && checking.Err() == nil {
			barriers.Go(func() error { return c.checkPartition(p, &waitedInVain) })
		}
	}
	if err := barriers.Wait(); err != nil {
		return err
	}
	return c.host.Life.Err()
}

// checkPartition passes a partition that is deleted or has no leader. No wait would help there, and one
// partition must not make all members unready.
func (c *lagChecker) checkPartition(p *replica.Replica, waitedInVain *atomic.Bool) error {
	err := p.Group.Barrier(c.host.Life)
	if errors.Is(err, raft.ErrStopped) && c.host.Life.Err() == nil {
		return nil
	}
	if errors.Is(err, raft.ErrNoMajority) && p.Leader().Peer == nil {
		waitedInVain.Store(true)
		_, err = c.host.Confirm(c.host.Life) // the member itself may be cut off
	}
	return err
}
