package raft

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"
)

// A copy is a learner that catches up for a move, a repair or a new voter. No commit depends on it, so
// it pauses before it takes the room for appends. Only the leader knows that a replica has no vote yet. It
// says so in the field Reject, which raft does not read in appends and heartbeats.

// copyRetryTicks is the time between two attempts of a paused copy. The leader may have trimmed its log meanwhile.
const copyRetryTicks = 200

func isAppendOrHeartbeat(m *raftpb.Message) bool {
	return m.GetType() == raftpb.MsgApp || m.GetType() == raftpb.MsgHeartbeat
}

// markCopy marks a leader's message to a copy.
func (g *Group) markCopy(m *raftpb.Message) {
	to := m.GetTo()
	if g.ID == 0 || !isAppendOrHeartbeat(m) || !slices.Contains(g.seats.Learners, to) || g.caughtUp(to) {
		return
	}
	if g.staysVoter(to) || g.target.Placement.GetMoving() {
		m.Reject = new(true)
	}
}

// pausesCopy reports whether to drop a message with size bytes of records, since a copy has no room for them.
func (g *Group) pausesCopy(m *raftpb.Message, size int64) bool {
	spare := g.loop.policy.Spare
	g.stall.isCopy = m.GetReject()
	switch {
	case !g.stall.isCopy || spare == 0:
		g.stall.refused.Store(0)
	case size > max(spare, 0):
		g.stall.refused.Store(size)
		return true
	case size > 0:
		g.stall.refused.Store(0)
		return g.loop.taken+size > spare
	}
	return false
}

// unwrittenCopies returns the bytes that copies have taken, and that the free space may not show yet.
func (l *Loop) unwrittenCopies() (size int64) {
	for _, g := range l.awake {
		if g.running && g.stall.isCopy && len(g.writes) > 0 {
			size += bulkOf(g.recent)
		}
	}
	return size
}

// declinesCopy reports whether m would make the leader send again what a paused copy has no room for.
func (g *Group) declinesCopy(m *raftpb.Message) bool {
	return m.GetType() == raftpb.MsgHeartbeatResp && g.CopyIsPaused() &&
		g.stall.refused.Load() > g.loop.policy.Spare && g.ticks%copyRetryTicks >= heartbeatTicks
}

// CopyIsPaused reports whether this replica is a copy that waits for room.
func (g *Group) CopyIsPaused() bool { return g.stall.refused.Load() > 0 }
