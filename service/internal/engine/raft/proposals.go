package raft

import (
	"slices"
	"time"

	etcd "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

type proposal struct {
	term uint64 // 0: for any leader
	data []byte
}

// proposalQueue has the proposals that raft has not seen yet, oldest first.
type proposalQueue struct {
	waiting []proposal
	size    int // of their data, in bytes
}

func (q *proposalQueue) add(p proposal) {
	q.waiting = append(q.waiting, p)
	q.size += len(p.data)
}

// take removes the oldest proposals, up to limit bytes. It takes the first one even if that is larger.
func (q *proposalQueue) take(limit int) []proposal {
	all := q.waiting
	size := 0
	for i, p := range all {
		if i > 0 && size+len(p.data) > limit {
			q.waiting = slices.Clone(all[i:])
			q.size -= size
			return all[:i]
		}
		size += len(p.data)
	}
	*q = proposalQueue{}
	return all
}

// Propose queues encoded entries, and never blocks. They are dropped unless this member leads in
// that term. If term is 0, they go to any leader. Only [Machine.Apply] shows the outcome.
func (g *Group) Propose(term uint64, entries ...[]byte) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.mu.stopped {
		return
	}
	for _, data := range entries {
		g.mu.proposals.add(proposal{term, data})
	}
	g.loop.schedule(g)
}

func (g *Group) queuedProposals() (n, size int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.mu.proposals.waiting), g.mu.proposals.size
}

// propose passes about limit bytes of proposals to raft, in one message. The others get another step.
func (g *Group) propose(limit int) {
	g.mu.Lock()
	proposals := g.mu.proposals.take(limit)
	if len(g.mu.proposals.waiting) > 0 {
		g.loop.schedule(g)
	}
	g.mu.Unlock()
	if len(proposals) == 0 {
		return
	}
	status := g.node.BasicStatus()
	entries := make([]*raftpb.Entry, 0, len(proposals))
	for _, p := range proposals {
		if p.term == 0 || p.term == status.GetTerm() && status.RaftState == etcd.StateLeader {
			entries = append(entries, &raftpb.Entry{Data: p.data})
		}
	}
	if len(entries) == 0 {
		return
	}
	g.rounds.begin(time.Now(), len(entries))
	if g.Gather {
		g.loop.lastRounds.note(g.ID)
	}
	g.node.Step(&raftpb.Message{Type: raftpb.MsgProp.Enum(), From: &g.Self, Entries: entries})
}
