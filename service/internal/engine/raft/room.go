package raft

import (
	"slices"
	"sync/atomic"

	"go.etcd.io/raft/v3/raftpb"
)

// A write that finds no space stalls its group, and holds up later votes, trims and snapshots. So a follower
// drops the records that would not fit, before raft sees them. Raft repeats lost messages.

// Times, in ticks.
const (
	fullRetryTicks = 40  // between two attempts to send entries to a member in Policy.Full
	copyRetryTicks = 200 // between two attempts of a paused copy. The leader may have trimmed its log meanwhile
)

// isRetryDue is true for the time of one heartbeat in each period.
func isRetryDue(now, period int) bool { return now%period < heartbeatTicks }

// copyPause stops a copy before it takes the room for appends. A copy is a learner that catches up for a move, a
// repair or a new voter, so no commit depends on it. Its limit is Policy.Spare.
//
//	no copy  The leader's last message had no flag. Only the leader knows that a replica has no vote yet.
//	copying  It takes records while the bytes of this tick fit into the spare room.
//	paused   One message alone was larger than the spare room. While that is so, the replica rarely answers a heartbeat,
//	         since each answer makes the leader read and send the message again.
//
// A pause ends when a message with records fits, or when the flag or the limit is gone.
type copyPause struct {
	isCopy       bool
	refusedBytes atomic.Int64 // of the message that has paused it; 0: it is not paused. Any goroutine may read it
}

// admit reports whether the replica may take an append or a heartbeat with size bytes of records.
// The followers of the loop have taken so many bytes in this tick.
func (c *copyPause) admit(m *raftpb.Message, size, taken, spare int64) bool {
	c.isCopy = m.GetReject() // see attachCopyFlag
	switch {
	case !c.isCopy || spare == 0:
		c.refusedBytes.Store(0)
		return true
	case size == 0:
		return true
	case size > spare:
		c.refusedBytes.Store(size)
		return false
	default:
		c.refusedBytes.Store(0)
		return taken+size <= spare
	}
}

func (c *copyPause) isPaused() bool { return c.refusedBytes.Load() > 0 }

// staysSilent reports whether the replica must not answer a heartbeat.
func (c *copyPause) staysSilent(spare int64, now int) bool {
	return c.isPaused() && c.refusedBytes.Load() > spare && !isRetryDue(now, copyRetryTicks)
}

// CopyIsPaused reports whether this replica is a copy that waits for room.
func (g *Group) CopyIsPaused() bool { return g.copyPause.isPaused() }

// attachCopyFlag tells the receiver of an append or a heartbeat if it is a copy. The flag travels in the field Reject.
func (g *Group) attachCopyFlag(m *raftpb.Message) {
	to := m.GetTo()
	if g.ID == metaGroup || !slices.Contains(g.members.conf.Learners, to) || g.isCaughtUp(to) {
		return
	}
	if g.members.staysVoter(to) || g.members.target.Placement.GetMoving() {
		m.Reject = new(true)
	}
}

// takeRoomFor counts the records in m against the room of this tick. It returns false if m must be
// dropped, because this member or the sender lacks room.
func (g *Group) takeRoomFor(m *raftpb.Message) bool {
	switch m.GetType() {
	case raftpb.MsgApp:
		return g.takeRoomForAppend(m)
	case raftpb.MsgHeartbeat:
		return g.copyPause.admit(m, 0, g.loop.bytesTaken, g.policy.Spare)
	case raftpb.MsgHeartbeatResp:
		if !g.policy.isFull(m.GetFrom()) || g.ID == metaGroup || isRetryDue(g.clock.now, fullRetryTicks) {
			return true
		}
		return !g.isProbing(m.GetFrom()) // the leader would read and send the same entries again
	}
	return true
}

func (g *Group) takeRoomForAppend(m *raftpb.Message) bool {
	size := payloadBytes(m.GetEntries())
	if !g.copyPause.admit(m, size, g.loop.bytesTaken, g.policy.Spare) {
		return false
	}
	if g.Stall() != nil { // the answers would pile up
		return false
	}
	if size > 0 && !g.storage.hasFiles() && g.loop.bytesInLine.Load() >= maxBytesInLine {
		return false
	}
	room := g.policy.Room
	if g.ID == metaGroup {
		room = g.policy.CommandRoom
	}
	if size > 0 && room != 0 && g.loop.bytesTaken+size > room {
		return false
	}
	g.loop.bytesTaken += size
	return true
}

// unwrittenCopyBytes returns the bytes that copies have taken, and that the free space may not show yet.
func (l *Loop) unwrittenCopyBytes() (size int64) {
	for _, g := range l.awake {
		if g.running && g.copyPause.isCopy && len(g.writes) > 0 {
			size += payloadBytes(g.log.cached)
		}
	}
	return size
}
