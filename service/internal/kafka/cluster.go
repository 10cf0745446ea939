package kafka

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/tidemark/tidemark/service/auth"
	"github.com/tidemark/tidemark/service/engine"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

const (
	electionTime = 2 * time.Second        // covers two rounds of an election
	handoverTime = 250 * time.Millisecond // covers a few round trips with their syncs
)

// waits is what one request has waited for. The zero value is a new request.
type waits struct {
	election, handover deadline
	caughtUp           bool
	barrier            error
	ends               map[epochOf]int64 // a request may ask for one search many times
}

// deadline bounds several waits together. The first one sets it.
type deadline struct{ at time.Time }

func (d *deadline) limit(ctx context.Context, total time.Duration) (context.Context, context.CancelFunc) {
	if d.at.IsZero() {
		d.at = time.Now().Add(total)
	}
	return context.WithDeadline(ctx, d.at)
}

// catchUp returns nil once this server knows all logs that existed when the request came. Otherwise
// the reason is NotLeader. It asks the other members only once for each request.
func (c *conn) catchUp() error {
	if w := &c.waits; !w.caughtUp && c.Engine.Clustered() {
		// Not the request's context: a consumer may commit, and disconnect at once.
		ctx, cancel := w.election.limit(context.Background(), electionTime)
		defer cancel()
		if w.caughtUp, w.barrier = true, c.Engine.Barrier(ctx); w.barrier != nil && ctx.Err() != nil {
			w.barrier = reason.New(reason.NotLeader, "no majority of the members has answered within %v", electionTime)
		}
	}
	return c.waits.barrier
}

// led is like partition, but this server must lead the partition. If there is no leader, led waits
// briefly, since this server may be about to lead. It does not wait for a whole election. This
// server may be cut off, and the client must then ask another one.
func (c *conn) led(ctx context.Context, action auth.Action, name string, n int32) (*engine.Log, engine.Partition, error) {
	log, p, err := c.partition(ctx, action, name, n)
	if err != nil || !c.Engine.Clustered() || p.Leader().Here {
		return log, p, err
	}
	ctx, cancel := c.waits.handover.limit(ctx, handoverTime)
	defer cancel()
	for {
		changed, leader := p.Changed(), p.Leader()
		if leader.Peer != nil || ctx.Err() != nil {
			return log, p, leader.Err(fmt.Sprintf("log %s, partition %d", name, n))
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// awaitLeaders waits until each partition has a leader that is alive, or the request's time is up.
// After a leader dies, its followers still name it until they elect another. A client that gets the
// old name, or none, may wait for seconds before it asks again: franz-go waits 5 s.
//
// It returns the members that may be named as leaders. If the time is up, a member must have given a sign of life since began.
func (c *conn) awaitLeaders(ctx context.Context, logs []*engine.Log, began engine.Hearsay) (alive map[uint64]bool) {
	ctx, cancel := c.waits.election.limit(ctx, electionTime)
	defer cancel()
	alive = map[uint64]bool{}
	for _, log := range logs {
		for n := uint32(0); n < log.Config.Partitions && ctx.Err() == nil; n++ {
			p, _ := log.Partition(n)
			if _, beyond := began.Leader(log, n); !beyond && !alive[p.Leader().Peer.GetId()] {
				peer := c.liveLeader(ctx, log, n)
				alive[peer.GetId()] = peer != nil
			}
		}
	}
	for _, peer := range c.Engine.Peers() {
		if ctx.Err() == nil || began.HeardAgain(peer.Id) || peer.Id == c.Engine.Self().Id {
			alive[peer.Id] = true
		}
	}
	return alive
}

// liveLeader returns the leader of a partition once a majority has confirmed it, or nil.
func (c *conn) liveLeader(ctx context.Context, log *engine.Log, n uint32) *pb.Peer {
	for ctx.Err() == nil {
		log = c.newest(log)
		p, _ := log.Partition(n)
		changed, leader := p.Changed(), p.Leader().Peer
		switch {
		case !mayElect(log.ReplicasOf(n), c.Engine.Peers()):
			return nil
		case !p.Stats().Remote:
			if p.ReadBarrier(ctx) == nil {
				return p.Leader().Peer
			} else if c.newest(log) == log {
				return nil
			}
			continue // the replica may have moved away
		case leader != nil && !c.remoteStats(ctx, log, n).Unknown:
			return leader
		}
		select {
		case <-changed:
		case <-time.After(handoverTime): // the leader may only have been slow
		case <-ctx.Done():
		}
	}
	return nil
}

// mayElect reports false if too few members of a placed partition are live. That may last for hours while the
// other partitions work, so no request must wait for it.
// A move may need a majority of the old members, and one of the new.
func mayElect(r engine.Replicas, live []*pb.Peer) bool {
	hasMajority := func(members []uint64) bool {
		down := slices.DeleteFunc(slices.Clone(members), func(id uint64) bool { return hasPeer(live, id) })
		return 2*len(down) < len(members)
	}
	old := slices.DeleteFunc(slices.Concat(r.Members, r.Leaving), func(id uint64) bool { return slices.Contains(r.Adding, id) })
	return !r.Placed || hasMajority(old) && hasMajority(r.Members)
}

// remoteStats asks the member that serves a partition. It gives up early, since that member may be dead.
func (c *conn) remoteStats(ctx context.Context, log *engine.Log, n uint32) engine.Stats {
	ctx, cancel := context.WithTimeout(ctx, electionTime/4)
	defer cancel()
	c.placement().Refresh(ctx, []*engine.Log{log}, func(_ *engine.Log, other uint32) bool { return other == n }, true)
	p, _ := log.Partition(n)
	return p.Stats()
}

// newest returns a log as it is now. The partitions of an older value may have moved.
func (c *conn) newest(log *engine.Log) *engine.Log {
	if now, err := c.Engine.Log(log.Name); err == nil && now.ID == log.ID && now.Config.Partitions >= log.Config.Partitions {
		return now
	}
	return log
}

func (c *conn) placement() engine.Placement { return engine.PlacementOf(c.Engine) }

// checkMember refuses the clients of a server that is in no cluster yet. It knows no broker, so the
// client must try another address.
func (c *conn) checkMember() error {
	if c.Engine.Clustered() && c.Engine.Self().Id == 0 {
		return reason.New(reason.NotLeader, "this server waits to be added to a cluster")
	}
	return nil
}

// node is a member that Kafka clients can reach.
type node struct {
	id int32
	Address
	rack *string // nil if it has none
}

// nodeOf reports false if there is no peer, or it has no Kafka listener.
func (c *conn) nodeOf(peer *pb.Peer) (node, bool) {
	n := node{id: int32(peer.GetId()), Address: c.self}
	if peer.GetRack() != "" {
		n.rack = &peer.Rack
	}
	if address, err := ParseAddress(peer.GetKafkaAddress()); err == nil {
		n.Address = address
		return n, true
	}
	return n, peer != nil && peer.Id == c.Engine.Self().Id
}

// layout is the cluster as one answer describes it.
type layout struct {
	*conn
	brokers      []node
	live, inSync []int32
	controller   int32
	hearsay      engine.Hearsay
}

func (c *conn) layout() *layout {
	// Any member takes the requests for the controller.
	l := &layout{conn: c, controller: int32(c.Engine.Self().Id), hearsay: engine.HearsayOf(c.Engine)}
	heard, caughtUp, coordinator := c.Engine.Peers(), c.Engine.InSync(), c.Engine.Coordinator().Peer
	for _, m := range c.Engine.Members() {
		same := func(p *pb.Peer) bool { return p.Id == m.Id }
		if !slices.ContainsFunc(heard, same) && !l.hearsay.Has(m.Id) {
			if coordinator == nil { // this server may be the one that is cut off
				l.list(m)
			}
			continue
		}
		l.live = append(l.live, int32(m.Id))
		if l.list(m); m.Role == pb.Peer_VOTER && slices.ContainsFunc(caughtUp, same) {
			l.inSync = append(l.inSync, int32(m.Id))
		}
	}
	l.list(c.Engine.Self()) // a new member may not have the roster yet
	coordinator = cmp.Or(coordinator, l.hearsay.Coordinator())
	if l.list(coordinator) {
		l.controller = int32(coordinator.Id)
	}
	return l
}

// leader returns the leader of a partition. It has no peer if that member may be dead.
func (l *layout) leader(log *engine.Log, n uint32, alive map[uint64]bool) engine.Leader {
	if leader, beyond := l.hearsay.Leader(log, n); beyond {
		return leader
	}
	p, _ := log.Partition(n)
	leader := p.Leader()
	if l.Engine.Clustered() && !alive[leader.Peer.GetId()] {
		leader.Peer = nil
	}
	return leader
}

// list makes sure that peer is among the brokers. It reports false if clients cannot reach it.
func (l *layout) list(peer *pb.Peer) bool {
	if slices.ContainsFunc(l.brokers, func(n node) bool { return n.id == int32(peer.GetId()) }) {
		return true
	}
	n, ok := l.nodeOf(peer)
	if ok {
		l.brokers = append(l.brokers, n)
	}
	return ok
}
