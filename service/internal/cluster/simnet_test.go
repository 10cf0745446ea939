package cluster_test

import (
	"context"
	"errors"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
)

// Send implements engine.Network.
func (p *process) Send(to *pb.Peer, packet engine.Packet) {
	s := p.sim
	s.post(p, to.PeerAddress, func() {
		if p.ended() || p.disk.Killed() {
			return
		}
		target, sent := s.at(to.PeerAddress), s.now()
		s.counts["packets"]++
		p.countSleeps(packet)
		p.noteProgress(packet)
		s.checkVotes(p, packet)
		s.checkPromises(p, packet)
		if s.onPacket != nil {
			s.onPacket(p, packet)
		}
		if target == nil || s.isCut(p.simServer, target) {
			return
		} else if !s.calm && s.oneIn(s.plan.dropEvery) {
			s.counts["packets dropped"]++
			return
		}
		packet := s.throttle(p, target, packet)
		arrive := func() {
			if sent >= s.moved {
				s.deliver(target, packet)
			}
		}
		s.after(s.delay(), arrive)
		if !s.calm && s.oneIn(s.plan.repeatEvery) {
			s.counts["packets repeated"]++
			s.after(s.delay()*time.Duration(oneOf(s, 1, 10, 100)), arrive)
		}
	})
}

// countSleeps counts the leaders that go on after a silence which raft alone would not have borne.
func (p *process) countSleeps(packet engine.Packet) {
	for _, m := range packet.Messages {
		key, now := [2]uint64{m.Group, m.GetTerm()}, p.sim.now()
		if last, ok := p.spoke[key]; ok && m.GetType() == raftpb.MsgApp && last > p.pausedUntil && now-last > 10*engine.TickEvery {
			p.sim.counts["sleeps"]++
		}
		p.spoke[key] = now
	}
}

// delay returns the time that a packet takes. Packets overtake each other.
func (s *sim) delay() time.Duration {
	if !s.calm && s.oneIn(s.plan.delayEvery) {
		return s.about(oneOf(s, 30*time.Millisecond, 200*time.Millisecond, 1500*time.Millisecond))
	}
	return s.about(s.plan.latency)
}

func (s *sim) deliver(to *simServer, packet engine.Packet) {
	p := to.process
	if !p.running() {
		return
	} else if s.now() < p.pausedUntil+20*time.Millisecond { // see pause
		s.after(p.pausedUntil-s.now()+s.about(50*time.Millisecond), func() {
			if !p.ended() {
				s.deliver(to, packet)
			}
		})
		return
	}
	for _, m := range packet.Messages {
		if s.trace != nil {
			text := raft.DescribeMessage(m.Message, func([]byte) string { return "" })
			s.logf("%s to %v, group %x: %s", packet.Hello.From.Name, to, m.Group, text)
		}
		if m.GetType() == raftpb.MsgSnap && m.Group == 0 {
			s.counts["snapshots of the meta log"]++
		} else if m.GetType() == raftpb.MsgSnap {
			s.counts["snapshots of a partition"]++
		}
	}
	p.engine.Receive(p.unlessLagging(packet))
	p.stepSoon()
}

// Call implements engine.Network.
func (p *process) Call(ctx context.Context, to *pb.Peer, req *peerpb.PeerRequest) (*peerpb.PeerResponse, error) {
	s, answer := p.sim, make(chan *peerpb.PeerResponse, 1)
	s.post(p, to.PeerAddress, func() {
		if p.ended() { // a select decides whether an ending process still calls, so that must draw no number
			return
		}
		s.spawn(func(a *actor) { answer <- a.carry(p, s.at(to.PeerAddress), req) })
	})
	select {
	case response := <-answer:
		if response != nil {
			return response, nil
		}
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-p.ctx.Done():
	}
	return nil, errors.New("the connection has failed")
}

// carry takes a call to a server, and returns the answer. It returns nil if either gets lost.
func (a *actor) carry(from *process, to *simServer, req *peerpb.PeerRequest) *peerpb.PeerResponse {
	if a.sleep(a.delay()); to == nil {
		return nil
	}
	p := to.process
	if from.ended() || !p.running() || p.paused() || a.isCut(from.simServer, to) {
		return nil
	}
	var response *peerpb.PeerResponse
	err := a.call(p, 5*time.Second, func(ctx context.Context) error {
		response = p.engine.Answer(ctx, req)
		return nil
	})
	a.sleep(a.delay())
	if err != nil || a.isCut(to, from.simServer) || !a.calm && a.oneIn(a.plan.dropEvery) {
		return nil
	}
	a.post(from, "step", from.step)
	return response
}

// ballot is the vote of a member in one term, or the leader of that term if voter is 0.
type ballot struct {
	incarnation            uint32
	by, group, term, voter uint64
}

// checkVotes checks that a member votes once in a term, and that one member leads in it.
func (s *sim) checkVotes(p *process, packet engine.Packet) {
	takeover := packet.Hello.GetTakeover()
	for _, m := range packet.Messages {
		key, chosen := ballot{takeover.GetIncarnation(), takeover.GetBy(), m.Group, m.GetTerm(), 0}, m.GetFrom()
		switch kind := m.GetType(); {
		case kind == raftpb.MsgVoteResp && !m.GetReject():
			key.voter, chosen = m.GetFrom(), m.GetTo()
		case kind != raftpb.MsgApp:
			continue
		}
		if first, ok := s.ledger.votes[key]; ok && first != chosen {
			s.check(false, "two leaders: %v is for member %d, and before it was %d: %+v", p, chosen, first, key)
		}
		s.ledger.votes[key] = chosen
	}
}

// checkPromises checks that a member's disk has each vote and each entry of the main log that it
// confirms. A power loss at just that moment would be rare.
func (s *sim) checkPromises(p *process, packet engine.Packet) {
	for _, m := range packet.Messages {
		kind := m.GetType()
		if m.Group>>16 != 1 || m.GetReject() || kind != raftpb.MsgVoteResp && kind != raftpb.MsgAppResp {
			continue
		}
		id := stream{mainLog, uint32(uint16(m.Group))}
		if len(p.lost) > 0 && !s.ledger.forced {
			starts, lost := p.lost[copyDir(id.partition, m.GetFrom())]
			s.check(!lost || starts == p.starts, "not durable: %v sends %v for replica %x of %v, which has lost its files", p, kind, m.GetFrom(), id)
		}
		v := p.view(id)
		if v == nil || v.era != p.era() {
			continue
		}
		stats := v.Stats()
		stored, err := v.stored()
		kept := kind == raftpb.MsgVoteResp && stored.Vote == m.GetTo() || kind == raftpb.MsgAppResp && stored.Last >= m.GetIndex()
		if stats.Err == nil && err == nil && (stored.Term < m.GetTerm() || stored.Term == m.GetTerm() && !kept) {
			s.check(false, "not durable: %v sends %v for term %d and index %d, and has stored term %d, vote %d and %d entries",
				v, kind, m.GetTerm(), m.GetIndex(), stored.Term, stored.Vote, stored.Last)
		}
	}
}
