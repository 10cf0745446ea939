package raft

import (
	"slices"

	etcd "go.etcd.io/raft/v3"
)

// headStartTicks is the time that the preferred leader of a new group has to campaign first.
const headStartTicks = 20

// election says when a replica without a leader campaigns earlier or later than raft would.
//
//	normal    It campaigns after raft's random election timeout.
//	eager     It campaigns in each tick. It has created the group, is the preferred leader of a new group, or is
//	          the first candidate in a failover.
//	yielding  Raft's clock stands still, so that the preferred leader of a new group can win the first election.
//
// A failover begins when the leader is known to be gone. All followers learn that at about the same time, and would
// split the votes. So only one becomes eager: see firstCandidate. If another one refuses it, that one becomes eager too.
//
// Each state returns to normal after some ticks, so a candidate that is down only delays the election. An eager
// campaign begins with a pre-vote, and so disturbs no leader.
type election struct {
	isNewGroup bool // from Found to the next tick
	eagerTicks int  // it is eager for so many more ticks, in any term

	yieldTerm  uint64 // in this term it yields,
	yieldUntil int    // before this tick

	failoverTerm       uint64 // the term of the leader that it has given up
	failoverEagerUntil int    // in that term it is eager before this tick; 0: it leaves that to another replica

	patience patience
}

const maxPatienceTicks = 2 * stuckTicks

// patience lets a candidate wait about twice as long after each campaign that has failed. It is for groups
// without files. Their votes do not all share a sync, so those of many logs can take longer than an election
// timeout. Each new campaign would then add a write, and no vote would ever come in time.
type patience struct {
	term      uint64 // of the last campaign
	until     int    // raft's clock stands still for that candidate before this tick
	nextTicks int    // the wait in the next campaign
}

func (p *patience) observe(status etcd.BasicStatus, hasFiles bool, now int) {
	switch {
	case status.Lead != 0, hasFiles:
		*p = patience{}
	case status.RaftState == etcd.StateCandidate && status.GetTerm() != p.term:
		p.term = status.GetTerm()
		p.until = now + p.nextTicks
		p.nextTicks = min(2*p.nextTicks+electionTicks, maxPatienceTicks)
	}
}

func (e *election) isEager(term uint64, now int) bool {
	return e.eagerTicks > 0 || term == e.failoverTerm && now < e.failoverEagerUntil
}

func (e *election) isYielding(term uint64, now int) bool {
	return term == e.yieldTerm && now < e.yieldUntil
}

func (e *election) tick() { e.eagerTicks = max(0, e.eagerTicks-1) }

func (e *election) yield(term uint64, now int) {
	e.eagerTicks = 0
	e.yieldTerm = term
	e.yieldUntil = now + headStartTicks
}

func (e *election) beginFailover(term uint64) {
	e.failoverTerm = term
	e.failoverEagerUntil = 0
}

func (e *election) campaignInFailover(now int) { e.failoverEagerUntil = now + electionTicks }

// noteRefusedPreVote makes the replica eager, once in a failover. The refused candidate must have a shorter log.
func (e *election) noteRefusedPreVote(term uint64, now int) {
	if term == e.failoverTerm && e.failoverEagerUntil == 0 {
		e.campaignInFailover(now)
	}
}

// firstCandidate returns the voter that campaigns at once in a failover, or 0. Followers that hear the same
// members agree on it without a message. The id of the group chooses, so the groups spread over the members.
func firstCandidate(m *membership, formerLeader uint64) uint64 {
	var candidates []uint64
	for _, id := range m.conf.Voters {
		if id != formerLeader && (id == m.self || m.policy.hears(id)) {
			candidates = append(candidates, id)
		}
	}
	if len(candidates) == 0 {
		return 0
	}
	slices.Sort(candidates)
	return candidates[(m.group+m.group>>16)%uint64(len(candidates))]
}

// Hurry lets the member campaign at once. The member that has created a group does that.
func (g *Group) Hurry() {
	g.loop.stepMu.Lock()
	defer g.loop.stepMu.Unlock()
	g.election.eagerTicks = electionTicks
}

// Found says that the group is new. Its preferred leader then campaigns first, whoever has called Hurry.
func (g *Group) Found() {
	g.loop.stepMu.Lock()
	defer g.loop.stepMu.Unlock()
	g.election.isNewGroup = true
}

// beginFirstElection runs in the first tick of a new group, which has the latest policy.
func (g *Group) beginFirstElection() {
	g.election.isNewGroup = false
	preferred := g.members.preferredLeader()
	if !g.members.isVoter(preferred) {
		return
	}
	if preferred == g.Self {
		g.election.eagerTicks = 2 * headStartTicks
	} else if g.policy.hears(preferred) {
		g.election.yield(g.term(), g.clock.now)
	}
}

// giveUpLeader forgets a leader that is known to be gone, and begins the failover.
func (g *Group) giveUpLeader() {
	status := g.node.BasicStatus()
	g.node.ForgetLeader()
	g.lease.revoke()
	g.election.beginFailover(status.GetTerm())
	if firstCandidate(&g.members, status.Lead) == g.Self {
		g.election.campaignInFailover(g.clock.now)
	}
}

func (g *Group) campaignIfEager(status etcd.BasicStatus) {
	eager := g.election.isEager(status.GetTerm(), g.clock.now) || g.policy.Eager || len(g.members.conf.Voters) == 1
	g.election.tick()
	if eager && status.Lead == 0 && status.RaftState != etcd.StateCandidate && g.members.isVoter(g.Self) {
		g.node.Campaign()
	}
}
