package raft

import (
	etcd "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// caughtUpTicks is how far a follower may lag, and still count as caught up.
const caughtUpTicks = 10

// tenure is what a replica remembers about one term in which it leads.
//
// A tenure begins with the first tick after raft has won the election. Until that tick, term is not raft's term, and the
// leader has no leases and begins no transfer. A tenure stays after the leader has stepped down, until the next one
// replaces it. So nothing that followers have said in one term counts in another. Before the first tenure of this
// process, term is 0 and leases is nil.
type tenure struct {
	term uint64

	leases         map[uint64]uint64 // by follower: the session that it has confirmed last
	reliesOnLeases bool              // they have stopped raft's clock in the last tick

	commit             uint64 // the commit index at the last tick
	ticksWithoutCommit int    // counted while it relies on leases
	caughtUpIndex      uint64 // a recent commit index; a follower of a busy group rarely has the very latest

	diskLag              diskLag
	noTransferBeforeTick int

	confChangePending bool // it has proposed one, which is not applied yet
	answers           answersSinceTarget
}

// noteCommit is called once in each tick.
func (t *tenure) noteCommit(commit uint64, now int) {
	t.commit = commit
	if now%caughtUpTicks == 0 || t.caughtUpIndex == 0 {
		t.caughtUpIndex = commit
	}
}

// countTickWithoutCommit must come before the noteCommit of the same tick.
func (t *tenure) countTickWithoutCommit(commit uint64) {
	if commit == t.commit {
		t.ticksWithoutCommit++
	} else {
		t.ticksWithoutCommit = 0
	}
}

// suspectsLoss is true once in every lossTicks without a commit.
func (t *tenure) suspectsLoss() bool {
	return t.ticksWithoutCommit > 0 && t.ticksWithoutCommit%lossTicks == 0
}

func (t *tenure) noteHeartbeatResp(m *raftpb.Message, policy *Policy, now int) {
	t.answers.note(m.GetFrom(), now)
	session := m.GetIndex() // see grantedLease.confirm
	if t.leases != nil && m.GetTerm() == t.term && policy.isInSession(m.GetFrom(), session) {
		t.leases[m.GetFrom()] = session
	}
}

func (g *Group) tickLeader(status etcd.BasicStatus) {
	g.timers.ledAt = g.clock.now
	if g.tenure.term != status.GetTerm() {
		g.tenure = tenure{term: status.GetTerm(), leases: map[uint64]uint64{}}
		g.election.eagerTicks = 0
		g.timers.heardAt = 0
	}
	isExcused := !g.storage.hasFiles() || g.loop.isBusyWithFiles() // new files take many syncs
	if g.tenure.commit > g.log.applied.index && len(g.writes) > 0 && !isExcused {
		g.tenure.diskLag.noteLateTick()
	} else {
		g.tenure.diskLag.skip(1)
	}
	g.tenure.noteCommit(status.GetCommit(), g.clock.now)
	g.resendSnapshotsIfDue()
	g.handOverIfDue()
	if g.leadership.Here && !g.tenure.confChangePending {
		g.followTarget()
	}
}

// progress returns what a leader knows about a replica. It is zero for a replica outside the configuration.
func (g *Group) progress(replica uint64) (found tracker.Progress) {
	g.node.WithProgress(func(id uint64, _ etcd.ProgressType, p tracker.Progress) {
		if id == replica {
			found = p
		}
	})
	return found
}

// visitHeardFollowers leaves out the replicas on silent members. Otherwise one member that is down would keep all groups awake.
func (g *Group) visitHeardFollowers(visit func(id uint64, p tracker.Progress)) {
	g.node.WithProgress(func(id uint64, _ etcd.ProgressType, p tracker.Progress) {
		if g.policy.hears(id) {
			visit(id, p)
		}
	})
}

func (g *Group) isCaughtUp(id uint64) bool {
	p := g.progress(id)
	return p.State == tracker.StateReplicate && p.Match >= g.tenure.caughtUpIndex && g.policy.isLive(id)
}
