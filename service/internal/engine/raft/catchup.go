package raft

import (
	etcd "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// A follower that lags needs old entries: the leader has applied them, and must read them from the disk. That
// happens within a step. So the leader reads only what it can send now, and only so much in each tick.

func (g *Group) needsOldEntries(id uint64) bool { return g.progress(id).Next <= g.log.applied.index }

// exceedsReadBudget reports whether a leader drops the answer of a follower that lags. Such an answer makes
// raft read and send entries. After a network partition, hundreds arrive at once, and would stall
// the loop. Dropping is safe, because the answer to a later heartbeat has the same effect.
func (g *Group) exceedsReadBudget(m *raftpb.Message) bool {
	return g.loop.bytesRead >= maxReadPerTick && m.GetTerm() == g.leadership.Term && g.needsOldEntries(m.GetFrom())
}

// readOldEntries returns no entries if their follower must wait. Raft then sends a message without entries, or none.
// Raft does not say for which follower it reads, but lo is the next index of that follower.
func (g *Group) readOldEntries(lo, hi, maxSize uint64) ([]*raftpb.Entry, error) {
	var carrier *link
	g.node.WithProgress(func(id uint64, _ etcd.ProgressType, p tracker.Progress) {
		if id == g.Self || p.Next != lo || p.IsPaused() {
			return
		}
		if p.State == tracker.StateProbe && g.probes.underWay(id, g.term(), lo-1) != nil {
			return
		}
		k := g.loop.links.to(id)
		if g.needsTurnFor(id) && (g.turns.isWaitingAt(k) || !g.log.fitsIn(lo, hi, smallLagBytes)) {
			k.enqueue(g)
			return
		}
		carrier = k
	})
	if carrier == nil {
		return nil, nil
	}
	entries, err := g.log.Entries(lo, hi, maxSize)
	carrier.charge(entries) // the step may read for many groups before it sends
	return entries, err
}

// heartbeatRespFrom returns a message that makes a leader's raft send the next entries to a replica.
func heartbeatRespFrom(id uint64) *raftpb.Message {
	return &raftpb.Message{Type: raftpb.MsgHeartbeatResp.Enum(), From: &id}
}
