package raft

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// cheapProbeBytes is the size of a probe that may well be sent once too often.
const cheapProbeBytes = 1 << 10

// probe is a message with entries that a leader has sent to find the end of a follower's log.
//
// Raft repeats it for each answer to a heartbeat, even while it still waits for a slow link. A leader
// sends a check instead: a message without entries that continues the probe, and travels after it. A
// follower that has the probe acknowledges both. Only a refused check makes the leader probe again.
//
//	sent     It is under way. Raft's repetitions are dropped before noCheckBeforeTick, and then become checks.
//	checked  It is under way, and so is a check. A refusal of the check makes it lost.
//	lost     Raft's next repetition is sent, as a new probe.
//
// An acknowledgement ends the probe in any state. The probe itself needs its entries, since the follower
// compares them with its own: see compareAppend.
type probe struct {
	term, index    uint64 // of the message
	last, lastTerm uint64 // of its last entry

	state             probeState
	noCheckBeforeTick int
}

type probeState int

const (
	probeSent probeState = iota
	probeChecked
	probeLost
)

// probes stands between a leader's raft and the followers that it probes. Raft knows nothing of checks.
type probes struct {
	latest           map[uint64]*probe // by replica
	answeredThisTick []uint64          // these replicas have answered a heartbeat
}

func (ps *probes) beginTick() { ps.answeredThisTick = ps.answeredThisTick[:0] }

// underWay returns the probe with that term and index that a replica may still get, or nil.
func (ps *probes) underWay(to, term, index uint64) *probe {
	p := ps.latest[to]
	if p == nil || p.term != term || p.index != index || p.state == probeLost {
		return nil
	}
	return p
}

// translateProbe returns the message to send for a probe of raft: the probe, a check, or nil.
// term and applied are the leader's.
func (ps *probes) translateProbe(m *raftpb.Message, term, applied uint64, now int) *raftpb.Message {
	p := ps.underWay(m.GetTo(), term, m.GetIndex())
	switch {
	case p != nil && now < p.noCheckBeforeTick:
		return nil
	case p != nil:
		p.state = probeChecked
		p.noCheckBeforeTick = now + 1
		return &raftpb.Message{
			Type: m.Type, From: m.From, To: m.To, Term: m.Term, Commit: m.Commit,
			Index: new(p.last), LogTerm: new(p.lastTerm),
		}
	case len(m.Entries) > 0:
		ps.noteSent(m, now)
		return m
	case m.GetIndex() < applied: // its entries wait for their turn at the link
		return nil
	default:
		return m
	}
}

func (ps *probes) noteSent(m *raftpb.Message, now int) {
	last := m.Entries[len(m.Entries)-1]
	p := &probe{term: m.GetTerm(), index: m.GetIndex(), last: last.GetIndex(), lastTerm: last.GetTerm(), state: probeSent}
	if payloadBytes(m.Entries) > cheapProbeBytes { // the refusal of an earlier message would look like that of a check
		p.noCheckBeforeTick = now + electionTicks
	}
	if ps.latest == nil {
		ps.latest = map[uint64]*probe{}
	}
	ps.latest[m.GetTo()] = p
}

// translateAnswer returns the message that raft gets for a MsgAppResp.
func (ps *probes) translateAnswer(m *raftpb.Message, canResumeAfter func(id, index uint64) bool) *raftpb.Message {
	from := m.GetFrom()
	p := ps.latest[from]
	if p == nil || p.term != m.GetTerm() {
		return m
	}
	switch {
	case !m.GetReject() && m.GetIndex() >= p.index:
		delete(ps.latest, from)
		if m.GetIndex() > p.last && canResumeAfter(from, p.last) {
			// The follower names its commit index. It has not compared the entries after the probe.
			return &raftpb.Message{Type: m.Type, From: m.From, Term: m.Term, Index: new(p.last)}
		}
	case m.GetReject() && m.GetIndex() == p.last && p.state == probeChecked:
		p.state = probeLost
		if m.GetRejectHint() >= p.index {
			return heartbeatRespFrom(from)
		}
		// The follower would refuse the probe too.
		return &raftpb.Message{
			Type: m.Type, From: m.From, Term: m.Term, Reject: m.Reject, RejectHint: m.RejectHint, LogTerm: m.LogTerm,
			Index: new(p.index),
		}
	}
	return m
}

func (g *Group) isProbing(id uint64) bool { return g.progress(id).State == tracker.StateProbe }

// canResumeAfter reports whether the leader can send a follower the entries after a probe, and needs no snapshot for it.
func (g *Group) canResumeAfter(id, index uint64) bool {
	_, kept := g.log.termAt(index)
	return kept && g.isProbing(id)
}

// sendAppend sends a MsgApp of raft, unless it repeats a probe.
func (g *Group) sendAppend(m *raftpb.Message) {
	if p := g.progress(m.GetTo()); p.State == tracker.StateProbe && p.Next == m.GetIndex()+1 {
		m = g.probes.translateProbe(m, g.term(), g.log.applied.index, g.clock.now)
	}
	if m != nil {
		g.send(m)
	}
}

// limitHeartbeatResps returns m, or nil if a probed follower has answered in this tick already. Raft sends a
// probe for each answer.
func (g *Group) limitHeartbeatResps(m *raftpb.Message) *raftpb.Message {
	if m.GetTerm() != g.leadership.Term || !g.isProbing(m.GetFrom()) {
		return m
	}
	if slices.Contains(g.probes.answeredThisTick, m.GetFrom()) {
		return nil
	}
	g.probes.answeredThisTick = append(g.probes.answeredThisTick, m.GetFrom())
	return m
}

// skipCommitted returns a MsgApp without the entries that this follower has committed. A probe has such
// entries after an acknowledgement was lost, and raft would then ignore its other entries too.
func (g *Group) skipCommitted(m *raftpb.Message) *raftpb.Message {
	if m.GetIndex() >= g.log.last {
		return m
	}
	commit := g.node.BasicStatus().GetCommit()
	if commit <= m.GetIndex() || commit >= m.GetIndex()+uint64(len(m.Entries)) {
		return m
	}
	n := commit - m.GetIndex()
	return &raftpb.Message{
		Type: m.Type, From: m.From, Term: m.Term, Commit: m.Commit,
		Index: &commit, LogTerm: m.Entries[n-1].Term, Entries: m.Entries[n:],
	}
}
