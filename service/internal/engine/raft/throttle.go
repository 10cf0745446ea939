package raft

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// copyThrottle limits the rate at which the joining replicas of a loop take their leaders' old entries. It holds
// their messages back, and raft's flow control then slows the leaders down. Newer entries cost nothing, so the
// copy of a busy partition ends too. The rate is Policy.CopyRoom.
//
// The backlog of each joining replica is in one of these states:
//
//	new       No append has come yet. The first one makes it waiting.
//	waiting   It is in the list waiting. A leader sends maxInflightBytes at once after the first answer. So a copy
//	          begins only when the others leave some of the rate, and only one in each tick.
//	draining  It is in the list draining. Each tick releases as many messages as the rate allows, until it is empty.
//	empty     Old entries pass while some of the rate is left and no backlog drains. Otherwise it drains again.
//
// What holds: a backlog with messages is in exactly one list, and no append overtakes it. A message passes whole if
// any of the rate is left, and later ticks pay for the excess. So a message that is larger than the rate passes too.
type copyThrottle struct {
	usedBytes int64      // the bytes that have passed, less the rate for each tick; never negative
	waiting   []*backlog // oldest first
	draining  []*backlog // oldest first
}

// backlog has the appends that one joining replica has not got yet. A group that stops empties it.
type backlog struct {
	messages     []Message // each continues the one before
	lastOldIndex uint64    // the leader's commit index in the first append
	begun        bool      // it is draining or empty
}

// extend drops m unless it continues the backlog. A repeated probe would count against the rate again.
func (b *backlog) extend(m Message) {
	last := b.messages[len(b.messages)-1]
	if len(m.Entries) > 0 && m.GetIndex() == last.GetIndex()+uint64(len(last.Entries)) {
		b.messages = append(b.messages, m)
	}
}

func (b *backlog) hasOldEntries(m Message) bool {
	return len(m.Entries) > 0 && m.GetIndex() < b.lastOldIndex
}

func (t *copyThrottle) hasRoom(rate int64) bool { return rate == 0 || t.usedBytes < rate }

// hold takes an append that must wait. If it returns false, the caller passes the append on.
func (t *copyThrottle) hold(b *backlog, m Message, rate int64) (held bool) {
	if len(b.messages) > 0 {
		b.extend(m)
		return true
	}
	if rate == 0 {
		return false
	}
	if b.lastOldIndex == 0 {
		b.lastOldIndex = m.GetCommit()
	}
	switch {
	case !b.begun:
		t.waiting = append(t.waiting, b)
	case !b.hasOldEntries(m):
		return false
	case t.hasRoom(rate) && len(t.draining) == 0:
		t.usedBytes += payloadBytes(m.Entries)
		return false
	default:
		t.draining = append(t.draining, b)
	}
	b.messages = append(b.messages, m)
	return true
}

// tick calls release for the messages that the rate allows in this tick. release may empty a backlog.
func (t *copyThrottle) tick(rate int64, release func(Message)) {
	t.usedBytes = max(t.usedBytes-rate, 0)
	if len(t.draining) == 0 && len(t.waiting) > 0 && t.hasRoom(rate) {
		next := t.waiting[0]
		next.begun = true
		t.waiting = slices.Delete(t.waiting, 0, 1)
		t.draining = append(t.draining, next)
	}
	for _, b := range t.draining {
		for len(b.messages) > 0 && t.hasRoom(rate) {
			m := b.messages[0]
			b.messages = slices.Delete(b.messages, 0, 1)
			if b.hasOldEntries(m) {
				t.usedBytes += payloadBytes(m.Entries)
			}
			release(m)
		}
	}
	t.draining = slices.DeleteFunc(t.draining, func(b *backlog) bool { return len(b.messages) == 0 })
}

// MayCopy reports whether the rate allows a joining replica to take more bytes in another way, and counts them if so.
func (l *Loop) MayCopy(size int) bool {
	l.stepMu.Lock()
	defer l.stepMu.Unlock()
	rate := l.policy.CopyRoom
	if !l.throttle.hasRoom(rate) {
		return false
	}
	if rate != 0 {
		l.throttle.usedBytes += int64(size)
	}
	return true
}

func (l *Loop) releaseBacklogs() {
	l.throttle.tick(l.policy.CopyRoom, func(m Message) {
		g := l.group(m.Group) // only a group in the loop has messages in its backlog
		l.touch(g)
		g.try(func() { g.receive(m.Message) })
	})
}

// Joining reports whether this replica has a generation, and has neither voted nor caught up so far.
func (g *Group) Joining() bool { return g.joining.Load() }

// isThrottled reports whether m must go through the throttle. A replica that has just joined may still have a backlog.
func (g *Group) isThrottled(m *raftpb.Message) bool {
	return m.GetType() == raftpb.MsgApp && m.GetTo() == g.Self && (g.Joining() || len(g.backlog.messages) > 0)
}

// noteJoined ends the joining for good, once the replica votes or has caught up.
func (g *Group) noteJoined() {
	if !g.Joining() {
		return
	}
	role := g.members.roleOf(g.Self)
	if role == pb.Peer_VOTER || role == pb.Peer_LEARNER && g.hasLeadersEntries() {
		g.joining.Store(false)
		g.beginWrite(etcdraft.Update{}, func(s *pb.ReplicaState) { s.Joined = true }, nil)
	}
}
