package cluster_test

import (
	"bytes"
	"fmt"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/cluster"
	"github.com/tidemark/tidemark/service/internal/engine"
)

// simLink is the way of limited speed from one server to another. Heartbeats, votes, pings and calls
// pass it freely, since they have connections of their own.
type simLink struct {
	rate    int // bytes a second; 0: any
	carried int // bytes
	weight  int // of a byte in Queued, so that a few records can crowd the link

	sender  *process // of the backlog
	backlog cluster.Backlog
	busy    bool
}

// setRate limits the link from one server to another, in bytes a second. 0 ends the limit, and so does
// the end of the faults.
func (s *sim) setRate(from, to *simServer, rate int) {
	if s.links == nil {
		s.links = map[[2]*simServer]*simLink{}
	}
	way := [2]*simServer{from, to}
	if s.links[way] == nil {
		s.links[way] = new(simLink)
	}
	s.links[way].rate = rate
	s.logf("the link from %v to %v carries %d bytes a second", from, to, rate)
}

// throttle queues the messages that must wait for a slow link. It returns the rest of the packet.
func (s *sim) throttle(from *process, to *simServer, packet engine.Packet) engine.Packet {
	l := s.links[[2]*simServer{from.simServer, to}]
	if l == nil || !l.busy && (l.rate == 0 || s.calm) {
		return packet
	}
	if l.sender != from {
		l.sender, l.backlog = from, cluster.Backlog{}
	}
	rest := l.backlog.Add(packet)
	if !l.busy {
		s.transmit(l, to)
	}
	return rest
}

// transmit carries the backlog of a link, in order, until it is empty or the connection fails.
func (s *sim) transmit(l *simLink, to *simServer) {
	if l.sender.ended() || !to.process.running() || s.isCut(l.sender.simServer, to) {
		l.backlog = cluster.Backlog{}
	}
	rate := l.rate
	if rate == 0 || s.calm {
		rate = 1 << 30
	}
	size, packet := l.backlog.Next(max(rate/50, 1))
	l.carried += size
	l.busy = size > 0
	if !l.busy {
		return
	}
	sent := s.now()
	s.after(time.Duration(size)*time.Second/time.Duration(rate), func() {
		s.after(s.plan.latency, func() {
			if len(packet.Messages) > 0 && sent >= s.moved {
				s.deliver(to, packet)
			}
		})
		if sent < s.moved {
			l.backlog = cluster.Backlog{}
		}
		s.transmit(l, to)
	})
}

// Queued is Transport.Queued. Only steps and ticks call it.
func (p *process) Queued(to *pb.Peer) int {
	l := p.sim.links[[2]*simServer{p.simServer, p.sim.at(to.PeerAddress)}]
	if l == nil || l.sender != p {
		return 0
	}
	return l.weight * l.backlog.Held()
}

// planSlow puts the faults off, since each of them makes a link carry more.
func planSlow(s *sim) {
	s.planScene()
	p := &s.plan
	p.servers, p.partitions, p.votersOnly = 3, oneOf[uint32](s, 1, 2, 4), true
	p.trims, p.compacts, p.retains, p.meta = false, false, false, false
	p.producers, p.think, p.padding = 1, 400*time.Millisecond, 20
	p.dropEvery, p.repeatEvery, p.delayEvery = 0, 0, 0
	s.lull = time.Hour
}

// catchUpSlowly lets a member catch up over slow links. Then the faults meet crowded links.
func catchUpSlowly(a *actor) {
	const rate, missed = 100_000, 200_000
	a.takeAppends("before the split")
	late := oneOf(a.sim, a.members()...)
	a.separate("splits", []*simServer{late}, a.servers, time.Hour)
	a.sleep(6 * time.Second) // the preferred leaders have taken over
	a.takeAppends("in the split")
	ends := map[stream]uint64{}
	for n := range a.plan.partitions {
		id := stream{mainLog, n}
		for range 10 {
			a.eventually("take a large append", func() error { return a.appendLarge(id, missed/10/int(a.plan.partitions)) })
		}
		for _, p := range a.up() {
			if v := p.view(id); v != nil {
				ends[id] = v.end()
			}
		}
	}

	weight := oneOf(a.sim, 1, 1<<10, 1<<14)
	for _, from := range a.members() {
		for _, to := range a.members() {
			a.setRate(from, to, rate)
			a.links[[2]*simServer{from, to}].weight = weight
		}
	}
	clear(a.cuts)
	a.eventually("catch up", func() error {
		for n := range a.plan.partitions {
			id := stream{mainLog, n}
			if v := late.process.view(id); v == nil || v.bounds.HighWatermark < ends[id] {
				return fmt.Errorf("%v lags in %v", late, id)
			}
		}
		return nil
	})
	sent := 0
	for _, from := range a.members() {
		l := a.links[[2]*simServer{from, late}]
		sent += l.carried + l.backlog.Held()
	}
	a.check(sent <= missed*1.3, "flooded link: %v has missed %d bytes, and gets %d", late, missed, sent)
	a.note("slow catch-ups", late, sent)

	a.lull = 0
	a.repeat(200*time.Millisecond, func(a *actor) { a.appendLarge(a.anyStream(), 20_000) })
	a.sleep(a.about(3 * time.Second))
}

func (a *actor) appendLarge(id stream, size int) error {
	v := a.leaderOf(id)
	if v == nil {
		return fmt.Errorf("%v has no leader", id)
	}
	b := a.newBatch(id, engine.Conditions{})
	b.records[0].Value = append(b.records[0].Value, bytes.Repeat([]byte("~"), size)...)
	a.pack(b)
	if t := a.send(v, b); !a.await(t, time.Second) {
		return fmt.Errorf("%v: %v", v, t.err)
	}
	return nil
}
