package raft

import (
	etcd "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// While leases stop raft's clock, raft sends no periodic heartbeats, and so repairs no lost message. A session
// says nothing about one group either. So each side of a group looks after itself:
//
//   - The leader sends heartbeats only to the followers from which it needs an answer.
//   - A follower that misses something sends queries until it has it. A query wakes the leader, which answers with a heartbeat.
//
// A leader sends no query. So a query from a former leader also tells its sleeping followers to give it up.

// msgQuery is the type of a query. Raft itself sends no such message, and never gets this one.
const msgQuery = raftpb.MsgForgetLeader

// lossTicks is the time without progress after which a member suspects a lost message.
const lossTicks = 6

// tickRaft advances raft's clock, except where a timeout would be needless, too late or harmful.
func (g *Group) tickRaft() {
	status := g.node.BasicStatus()
	leads := status.RaftState == etcd.StateLeader
	transfers := status.LeadTransferee != 0 // only raft's clock ends a transfer that fails
	reliedOnLeases := g.tenure.reliesOnLeases
	g.tenure.reliesOnLeases = leads && !transfers && g.holdsMajorityOfLeases()
	g.election.patience.observe(status, g.storage.hasFiles(), g.clock.now)

	switch {
	case g.tenure.reliesOnLeases:
		g.sendNeededHeartbeats(status.GetCommit())
	case leads && reliedOnLeases && !g.members.isMajority(g.policy.hears):
		// The majority has been silent for an election timeout already.
		g.stepDown()
	case g.grantsLease():
		// A follower that lacks nothing, or waits for its own disk, has no reason for a query.
		if g.log.machineIndex >= max(g.log.last, g.lease.leaderLast) || len(g.writes) > 0 {
			g.timers.heardAt = g.clock.now
		}
	case g.lease.isFor(g.leadership.Term, g.leader) && !g.policy.hears(g.leader):
		// The leader has been silent for an election timeout already.
		g.giveUpLeader()
	case g.election.isYielding(status.GetTerm(), g.clock.now):
		// The preferred leader of a new group campaigns first.
	case status.RaftState == etcd.StateCandidate && g.clock.now < g.election.patience.until:
		// The votes may wait in a line.
	case status.Lead == 0 && len(g.writes) > 0:
		// A member that timed out before its vote is durable might end each election.
	default:
		g.node.Tick()
	}
}

// stepDown makes a leader fail raft's check of the quorum. The first check only forgets the earlier answers.
func (g *Group) stepDown() {
	for range 2 {
		g.node.Step(&raftpb.Message{Type: raftpb.MsgCheckQuorum.Enum(), From: new(etcd.LocalApplyThread)})
	}
}

// sendNeededHeartbeats replaces raft's tick on a leader that relies on leases.
func (g *Group) sendNeededHeartbeats(commit uint64) {
	g.tenure.countTickWithoutCommit(commit)
	suspectsLoss := g.tenure.suspectsLoss()
	due := g.clock.now%heartbeatTicks == 0
	if !due && !suspectsLoss {
		return
	}
	atTarget := g.members.isAtTarget()
	g.visitHeardFollowers(func(id uint64, p tracker.Progress) {
		lags := p.State != tracker.StateReplicate || p.Next <= g.log.applied.index // only an answer makes raft send more
		holdsUpChange := !atTarget && !g.tenure.answers.has(id)
		needsAnswer := lags || holdsUpChange || !g.holdsLeaseOf(id)
		if due && needsAnswer || suspectsLoss && p.Match < g.log.last {
			g.sendHeartbeat(id, min(p.Match, commit))
		}
	})
}

// sendHeartbeat sends one heartbeat. Raft can only send them to all members.
func (g *Group) sendHeartbeat(to, commit uint64) {
	g.send(&raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(), From: &g.Self, To: &to, Term: new(g.tenure.term), Commit: &commit})
}

// queryIfDue is called in each tick of a member that does not lead.
func (g *Group) queryIfDue(status etcd.BasicStatus) {
	if status.RaftState == etcd.StateCandidate { // it may lead in this term when the query arrives
		return
	}
	now := g.clock.now
	seeksLeader := status.Lead == 0 && now%electionTicks == 2*heartbeatTicks // after a start, a session takes two pings
	switch {
	case seeksLeader || g.timers.hasJustSteppedDown(now):
		for _, id := range replicasIn(g.members.conf) {
			g.sendQuery(id, status.GetTerm())
		}
	case g.timers.suspectsLoss(now):
		g.sendQuery(status.Lead, status.GetTerm())
	}
}

func (g *Group) sendQuery(to, term uint64) {
	if g.policy.sessionWith(to) != 0 {
		g.send(&raftpb.Message{Type: msgQuery.Enum(), From: &g.Self, To: new(to), Term: new(term)})
	}
}

func (g *Group) answerQuery(m *raftpb.Message) {
	status := g.node.BasicStatus()
	from := m.GetFrom()
	switch {
	case status.Lead == from && m.GetTerm() >= status.GetTerm():
		g.giveUpLeader()
	case status.RaftState == etcd.StateLeader && status.GetTerm() == g.tenure.term:
		if p := g.progress(from); p.Next != 0 { // it is in the configuration
			g.sendHeartbeat(from, min(p.Match, status.GetCommit()))
		}
	}
}
