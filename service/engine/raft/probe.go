package raft

import (
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// cheapProbe is the size of a probe that may well be sent once too often, in bytes.
const cheapProbe = 1 << 10

// probe is a message with entries that a leader has sent to find the end of a follower's log.
//
// Raft repeats it for each answer to a heartbeat, even while it still waits for a slow link. A leader
// sends a check instead: a message without entries that continues the probe, and travels after it. A
// follower that has the probe acknowledges both. Only a refused check makes the leader probe again.
//
// The probe itself needs its entries, since the follower compares them with its own: see admitsEntries.
type probe struct {
	term, index    uint64 // of the message
	last, lastTerm uint64 // of its last entry

	noCheckBeforeTick int
	checked, lost     bool
}

// probeAt returns the last probe for a replica, if it is of this term and has that index.
func (g *Group) probeAt(to, index uint64) *probe {
	if p := g.probes[to]; p != nil && p.index == index && p.term == g.node.BasicStatus().GetTerm() {
		return p
	}
	return nil
}

func (p *probe) isUnderWay() bool { return p != nil && !p.lost }

// limitProbes returns the message to send for a MsgApp of raft, or nil.
func (g *Group) limitProbes(m *raftpb.Message) *raftpb.Message {
	if at := g.progress(m.GetTo()); at.State != tracker.StateProbe || at.Next != m.GetIndex()+1 {
		return m
	}
	p := g.probeAt(m.GetTo(), m.GetIndex())
	switch {
	case p.isUnderWay() && g.ticks < p.noCheckBeforeTick:
		return nil
	case p.isUnderWay():
		p.checked, p.noCheckBeforeTick = true, g.ticks+1
		return &raftpb.Message{Type: m.Type, From: m.From, To: m.To, Term: m.Term, Commit: m.Commit, Index: new(p.last), LogTerm: new(p.lastTerm)}
	case len(m.Entries) == 0 && m.GetIndex() < g.applied.index: // its entries wait for their turn
		return nil
	case len(m.Entries) == 0:
		return m
	}
	last := m.Entries[len(m.Entries)-1]
	next := &probe{term: m.GetTerm(), index: m.GetIndex(), last: last.GetIndex(), lastTerm: last.GetTerm()}
	if bulkOf(m.Entries) > cheapProbe { // the refusal of an earlier message would look like that of a check
		next.noCheckBeforeTick = g.ticks + electionTicks
	}
	if g.probes == nil {
		g.probes = map[uint64]*probe{}
	}
	g.probes[m.GetTo()] = next
	return m
}

// settleProbe returns the message that raft gets for a MsgAppResp. Raft knows nothing of checks.
func (g *Group) settleProbe(m *raftpb.Message) *raftpb.Message {
	p := g.probes[m.GetFrom()]
	switch {
	case p == nil || p.term != m.GetTerm():
	case !m.GetReject() && m.GetIndex() >= p.index:
		delete(g.probes, m.GetFrom())
		if m.GetIndex() <= p.last {
			break
		}
		// Unless it has got a snapshot, the follower names its commit index. It has not compared the entries after the probe.
		if _, kept := g.termAt(p.last); kept && g.progress(m.GetFrom()).State == tracker.StateProbe {
			return &raftpb.Message{Type: m.Type, From: m.From, Term: m.Term, Index: new(p.last)}
		}
	case m.GetReject() && m.GetIndex() == p.last && p.checked:
		p.checked, p.lost = false, true
		if m.GetRejectHint() >= p.index {
			return nudge(m.GetFrom())
		}
		// The follower would refuse the probe too.
		return &raftpb.Message{Type: m.Type, From: m.From, Term: m.Term, Reject: m.Reject, RejectHint: m.RejectHint, LogTerm: m.LogTerm, Index: new(p.index)}
	}
	return m
}

// skipCommitted returns a MsgApp without the entries that this follower has committed. A probe has such
// entries after an acknowledgement was lost, and raft would then ignore its other entries too.
func (g *Group) skipCommitted(m *raftpb.Message) *raftpb.Message {
	if m.GetIndex() >= g.last {
		return m
	}
	commit := g.node.BasicStatus().GetCommit()
	if commit <= m.GetIndex() || commit >= m.GetIndex()+uint64(len(m.Entries)) {
		return m
	}
	n := commit - m.GetIndex()
	return &raftpb.Message{Type: m.Type, From: m.From, Term: m.Term, Commit: m.Commit, Index: &commit, LogTerm: m.Entries[n-1].Term, Entries: m.Entries[n:]}
}

// nudge returns a message that makes a leader's raft send the next entries to a replica.
func nudge(to uint64) *raftpb.Message {
	return &raftpb.Message{Type: raftpb.MsgHeartbeatResp.Enum(), From: &to}
}
