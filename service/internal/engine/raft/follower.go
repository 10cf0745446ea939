package raft

import (
	etcd "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// Times, in ticks.
const (
	abandonAppendsTicks  = 10 // for a former leader to learn the outcome of its proposals
	abandonCommandsTicks = 60 // the same for commands: a producer repeats its append, but an operator cannot just repeat one
	forgetLeaderTicks    = 20 // until a follower forgets a silent leader, even if it cannot campaign
)

// leaderTimers measure how long a replica has been without news of a leader, and how long ago it has led.
// Both stand still during sleep, since a silent leader is normal then, and a sleeping leader still leads.
type leaderTimers struct {
	heardAt int // the last tick in which it heard a leader, or had a lease and no reason to hear one
	ledAt   int // the last tick in which it led; 0: never, or its proposals are abandoned
}

// noteMessage notes the time of a message that only a leader sends.
func (t *leaderTimers) noteMessage(m *raftpb.Message, now int) {
	switch m.GetType() {
	case raftpb.MsgHeartbeat, raftpb.MsgApp, raftpb.MsgSnap:
		t.heardAt = now
	}
}

// skip leaves the ticks of a sleep out of both timers.
func (t *leaderTimers) skip(ticks int) {
	t.heardAt += ticks
	if t.ledAt != 0 {
		t.ledAt += ticks
	}
}

// suspectsLoss is true once in every lossTicks of silence.
func (t *leaderTimers) suspectsLoss(now int) bool {
	return now > t.heardAt && (now-t.heardAt)%lossTicks == 0
}

// mayHaveProposals reports whether callers may still wait for proposals that this replica took as the leader.
func (t *leaderTimers) mayHaveProposals() bool { return t.ledAt != 0 }

func (t *leaderTimers) hasJustSteppedDown(now int) bool { return t.ledAt != 0 && now == t.ledAt+1 }

// tickFollower is the work of a follower, a learner or a candidate in each tick.
func (g *Group) tickFollower(status etcd.BasicStatus) {
	g.queryIfDue(status)
	if status.Lead != 0 && g.clock.now-g.timers.heardAt >= forgetLeaderTicks && !g.grantsLease() {
		g.node.ForgetLeader()
	}
	g.abandonIfDue()
	if status.RaftState == etcd.StatePreCandidate && g.clock.now%electionTicks == 0 {
		g.askLearnersForCommitHints(status.GetTerm())
	}
	if status.Lead != 0 && g.clock.now%transferTicks == 0 && g.members.mustTakeOverFrom(status.Lead) {
		g.node.TransferLeader(g.Self)
	}
	g.campaignIfEager(status)
}

// abandonIfDue ends the wait for a former leader's proposals. Until then, the next leader may commit them.
func (g *Group) abandonIfDue() {
	timeout := abandonAppendsTicks
	if g.Forward {
		timeout = abandonCommandsTicks
	}
	if g.timers.mayHaveProposals() && g.clock.now-g.timers.ledAt >= timeout {
		g.timers.ledAt = 0
		g.machine.Abandon()
	}
}
