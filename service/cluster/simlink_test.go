package cluster_test

import (
	"time"

	"github.com/tidemark/tidemark/service/cluster"
	"github.com/tidemark/tidemark/service/engine"
)

// simLink is the way of limited speed from one server to another. Heartbeats, votes, pings and calls
// pass it freely, since they have connections of their own.
type simLink struct {
	rate    int // bytes a second; 0: any
	carried int // bytes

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
