package raft

import (
	"cmp"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// A joining replica takes the leader's old entries at a limited rate. It holds their messages back, and
// raft's flow control then slows the leader down. Newer entries pass freely, so a busy partition arrives too.
//
// The leader sends its first 4 MiB at once. So a copy begins only when the others leave some of the rate, and only one in each tick.

// backlog has the messages that a joining replica holds back.
type backlog struct {
	messages []*raftpb.Message // each continues the one before
	old      uint64            // the commit index when the copy began
	begun    bool
}

// Joining reports whether this replica has a generation, and has neither voted nor caught up so far.
func (g *Group) Joining() bool { return g.joining.Load() }

func (g *Group) noteJoined() {
	if !g.Joining() {
		return
	}
	if seat := seatOf(g.seats, g.Self); seat == pb.Peer_VOTER || seat == pb.Peer_LEARNER && g.hasAll() {
		g.joining.Store(false)
		g.beginWrite(etcdraft.Update{}, func(s *pb.ReplicaState) { s.Joined = true }, nil)
	}
}

// defers reports whether m must wait. It drops a repeated probe, which would count against the rate again.
func (g *Group) defers(m *raftpb.Message) bool {
	b, l := &g.backlog, g.loop
	if m.GetType() != raftpb.MsgApp || m.GetTo() != g.Self {
		return false
	} else if n := len(b.messages); n > 0 {
		if last := b.messages[n-1]; m.GetIndex() == last.GetIndex()+uint64(len(last.Entries)) && len(m.Entries) > 0 {
			b.messages = append(b.messages, m)
		}
		return true
	} else if !g.Joining() || l.policy.CopyRoom == 0 {
		return false
	}
	if b.old = cmp.Or(b.old, m.GetCommit()); !b.begun {
		b.messages, l.queued = append(b.messages, m), append(l.queued, g)
		return true
	} else if m.GetIndex() >= b.old || len(m.Entries) == 0 {
		return false
	} else if l.owed < l.policy.CopyRoom && len(l.copying) == 0 {
		l.owed += bulkOf(m.Entries)
		return false
	}
	b.messages, l.copying = append(b.messages, m), append(l.copying, g)
	return true
}

// invitesProbe reports whether m would make the leader read and send again what the backlog has already.
func (g *Group) invitesProbe(m *raftpb.Message) bool {
	return m.GetType() == raftpb.MsgHeartbeatResp && len(g.backlog.messages) > 0
}

// feedCopies passes on the messages that the rate allows in this tick.
func (l *Loop) feedCopies() {
	room := l.policy.CopyRoom
	l.owed = max(l.owed-room, 0)
	if len(l.copying) == 0 && len(l.queued) > 0 && (l.owed < room || room == 0) {
		l.queued[0].backlog.begun = true
		l.copying, l.queued = append(l.copying, l.queued[0]), slices.Delete(l.queued, 0, 1)
	}
	l.copying = slices.DeleteFunc(l.copying, func(g *Group) bool {
		for b := &g.backlog; len(b.messages) > 0 && (l.owed < room || room == 0); {
			m := b.messages[0]
			if b.messages = slices.Delete(b.messages, 0, 1); m.GetIndex() < b.old {
				l.owed += bulkOf(m.Entries)
			}
			l.touch(g)
			g.try(func() { g.receive(m) })
		}
		return len(g.backlog.messages) == 0
	})
}

// MayCopy reports whether the rate allows a joining replica to take more bytes in another way, and books them if so.
func (l *Loop) MayCopy(size int) bool {
	l.turn.Lock()
	defer l.turn.Unlock()
	if l.policy.CopyRoom == 0 {
		return true
	} else if l.owed >= l.policy.CopyRoom {
		return false
	}
	l.owed += int64(size)
	return true
}
