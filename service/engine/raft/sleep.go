package raft

import (
	"maps"
	"slices"

	etcd "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// Two members that stay in touch have a bond: see Policy.Bonds. It stands for the heartbeats of all
// their groups, busy or idle.
//
// A heartbeat names the bond, and its answer repeats it. From then on the follower trusts the leader,
// and the leader counts it as a backer. Raft's clock stands still on a follower that trusts, and on a
// leader whose backers are a majority. So no late message causes an election. If the bond ends, the
// clocks run again. The leader sends a heartbeat only to a member that is no backer, or lacks entries.
//
// A bond says nothing about one group. So a member that misses something sends a query, until it has
// it. A leader answers with a heartbeat. A leader sends no query, so a query also tells the followers
// of a former leader to give it up.
//
// A group sleeps if its clock stands still and it waits for nothing. It then gets no ticks. A message,
// a request, a finished write or another policy wakes it.
//
// None of this bears on safety: raft allows any clock, and a barrier still asks a majority.

// msgQuery is the type of a query. Raft itself sends no such message, and never gets this one.
const msgQuery = raftpb.MsgForgetLeader

// repairTicks is the time without progress after which a member suspects a lost message.
const repairTicks = 6

// trust is what a follower has from the last heartbeat that named the present bond.
type trust struct {
	term, leader, bond uint64
	last               uint64 // the index of the leader's last entry
	acked              uint64 // the index that it has confirmed since; 0: none
}

// orphan is the state of a follower that has given up its leader.
type orphan struct {
	term  uint64
	until int // it campaigns in the ticks before this one; 0: it leaves that to another member
}

// wakes reports whether sleeping groups must look at policy p, which follows old.
func (p *Policy) wakes(old *Policy) bool {
	return p.Roster != old.Roster || p.Favorite != old.Favorite || p.Resign != old.Resign ||
		!slices.Equal(p.Full, old.Full) || !slices.Equal(p.Short, old.Short) || !maps.Equal(p.Bonds, old.Bonds)
}

// rouse gives a group its ticks again, and counts those that it has missed.
func (l *Loop) rouse(g *Group) {
	if g.awake {
		return
	}
	g.awake, l.awake = true, append(l.awake, g)
	missed, s := l.ticks-g.sleptAt, &g.asLeader
	g.ticks, s.led, s.late = g.ticks+missed, s.led+missed, s.late<<missed
	if s.left != 0 {
		s.left += missed
	}
}

// fallAsleep reports whether the group needs no more ticks. The loop must then take it off its list.
func (g *Group) fallAsleep() bool {
	if len(g.writes)+len(g.reads) > 0 || g.shown < g.last || g.Stall() != nil || !g.leaderRests() && !g.followerRests() {
		return false
	}
	g.awake, g.sleptAt = false, g.loop.ticks
	g.current.Store(true) // a bond may have returned since the last step
	l := &g.asLeader      // as the next ticks would leave it
	l.led, l.mark, l.backed, l.stalled, l.hurry = g.ticks, g.last, g.leadership.Here, 0, 0
	return true
}

func (g *Group) followerRests() bool {
	return g.hasAll() && g.asLeader.left == 0 && g.staysVoter(g.leader)
}

func (g *Group) leaderRests() bool {
	p := &g.loop.policy
	if g.hears(g.voterOn(p.Favorite)) || p.Resign || g.lacksRoomToLead() || !g.leadership.Here || !g.isBacked() || !g.isSeated() {
		return false
	}
	rests := true
	g.followers(func(id uint64, p tracker.Progress) {
		rests = rests && g.backs(id) && p.State == tracker.StateReplicate && p.Match == g.last
	})
	return rests
}

// Current reports whether this member leads, or is known to have applied all that its leader had a
// moment ago. It costs no message. If it is false, only [Group.Barrier] can tell.
func (g *Group) Current() bool { return g.current.Load() }

// follows reports whether g.trust is about the present leader.
func (g *Group) follows() bool {
	return g.trust.bond != 0 && g.trust.term == g.leadership.Term && g.trust.leader == g.leader
}

func (g *Group) trusts() bool {
	return g.follows() && g.trust.bond == g.bondWith(g.trust.leader)
}
func (g *Group) hasAll() bool { return g.trusts() && g.shown >= g.trust.last }

func (g *Group) bondWith(id uint64) uint64 { return g.loop.policy.Bonds[MemberOf(id)] }

func (g *Group) backs(id uint64) bool {
	bond := g.bondWith(id)
	return bond != 0 && g.asLeader.backers[id] == bond
}

func (g *Group) hears(id uint64) bool {
	_, heard := g.loop.policy.Bonds[MemberOf(id)]
	return heard
}

// isBacked reports whether a leader and its backers are a majority.
func (g *Group) isBacked() bool {
	return g.loop.policy.Bonds != nil && g.asLeader.term == g.leadership.Term && g.isMajority(g.backs)
}

// isMajority reports whether this member and those that count are a majority of the voters.
func (g *Group) isMajority(counts func(id uint64) bool) bool {
	return g.isMajorityOf(g.seats.Voters, counts) && (len(g.seats.Outgoing) == 0 || g.isMajorityOf(g.seats.Outgoing, counts))
}

func (g *Group) isMajorityOf(voters []uint64, counts func(id uint64) bool) bool {
	n := 0
	for _, id := range voters {
		if id == g.Self || counts(id) {
			n++
		}
	}
	return 2*n > len(voters)
}

// followers visits the other seats of a leader, except for silent members. Those would keep all groups awake.
func (g *Group) followers(visit func(id uint64, p tracker.Progress)) {
	g.node.WithProgress(func(id uint64, _ etcd.ProgressType, p tracker.Progress) {
		if g.hears(id) {
			visit(id, p)
		}
	})
}

// tickRaft advances raft's clock, unless bonds make that needless.
func (g *Group) tickRaft() {
	status, l := g.node.BasicStatus(), &g.asLeader
	leads, wasBacked := status.RaftState == etcd.StateLeader, l.backed
	l.backed = leads && status.LeadTransferee == 0 && g.isBacked() // the clock ends a transfer that fails
	switch {
	case l.backed:
		g.beatWhereNeeded(status.GetCommit())
	case leads && wasBacked && !g.isMajority(g.hears):
		for range 2 { // the first check forgets the answers from before the silence
			g.node.Step(&raftpb.Message{Type: raftpb.MsgCheckQuorum.Enum(), From: new(etcd.LocalApplyThread)})
		}
	case g.trusts():
		if g.shown >= max(g.last, g.trust.last) || len(g.writes) > 0 {
			l.led = g.ticks
		}
	case g.follows() && !g.hears(g.trust.leader):
		g.giveUpLeader()
	case status.GetTerm() == g.claims.founded && g.ticks < g.claims.yield: // see Found
	case status.Lead != 0 || len(g.writes) == 0: // a member that gave up before its vote is durable might end each election
		g.node.Tick()
	}
}

func (g *Group) beatWhereNeeded(commit uint64) {
	l := &g.asLeader
	if l.stalled++; commit != l.commit {
		l.stalled = 0
	}
	due, overdue := g.ticks%heartbeatTicks == 0, l.stalled > 0 && l.stalled%repairTicks == 0
	if !due && !overdue {
		return
	}
	seated := g.isSeated()
	g.followers(func(id uint64, p tracker.Progress) {
		lags := p.State != tracker.StateReplicate || p.Next <= g.applied.index // only an answer makes raft send more
		if due && (lags || !g.backs(id) || !seated && !slices.Contains(l.witnesses, id)) || overdue && p.Match < g.last {
			g.beat(id, min(p.Match, commit))
		}
	})
}

// beat sends one heartbeat. Raft can only send them to all members.
func (g *Group) beat(to, commit uint64) {
	g.send(&raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(), From: &g.Self, To: &to, Term: new(g.asLeader.term), Commit: &commit})
}

// nameBond adds the bond to a heartbeat or its answer, in fields that raft does not use there.
func (g *Group) nameBond(m *raftpb.Message) {
	switch m.GetType() {
	case raftpb.MsgHeartbeat:
		m.Index, m.LogTerm = new(g.bondWith(m.GetTo())), new(g.last)
	case raftpb.MsgHeartbeatResp:
		if g.trust.term == m.GetTerm() {
			m.Index = new(g.trust.bond)
		}
	}
}

// noteBond is the other side of nameBond.
func (g *Group) noteBond(m *raftpb.Message) {
	from, bond, l := m.GetFrom(), m.GetIndex(), &g.asLeader
	switch {
	case bond == 0 || bond != g.bondWith(from):
	case m.GetType() == raftpb.MsgHeartbeat && m.GetTerm() >= g.trust.term:
		g.trust = trust{term: m.GetTerm(), leader: from, bond: bond, last: m.GetLogTerm()}
	case m.GetType() == raftpb.MsgHeartbeatResp && m.GetTerm() == l.term && l.backers != nil:
		l.backers[from] = bond
	}
}

// repeatsAck reports whether m only repeats the last acknowledgement. Raft answers the news of each
// commit with one. If the first one was lost, a heartbeat comes, and the next one passes.
func (g *Group) repeatsAck(m *raftpb.Message) bool {
	if m.GetType() != raftpb.MsgAppResp || m.GetTerm() != g.trust.term || !g.trusts() {
		return false
	}
	last := g.trust.acked
	if g.trust.acked = m.GetIndex(); m.GetReject() {
		g.trust.acked = 0
	}
	return last != 0 && last == g.trust.acked
}

// queryIfDue is called in each tick of a member that does not lead.
func (g *Group) queryIfDue(status etcd.BasicStatus) {
	query := func(to uint64) {
		if g.bondWith(to) != 0 {
			g.send(&raftpb.Message{Type: msgQuery.Enum(), From: &g.Self, To: &to, Term: new(status.GetTerm())})
		}
	}
	switch l := &g.asLeader; {
	case status.RaftState == etcd.StateCandidate: // it may lead in this term when the query arrives
	case l.left != 0 && g.ticks == l.left+1, status.Lead == 0 && g.ticks%electionTicks == 2*heartbeatTicks: // a start takes two pings
		for _, id := range seated(g.seats) {
			query(id)
		}
	case g.ticks > l.led && (g.ticks-l.led)%repairTicks == 0:
		query(status.Lead)
	}
}

func (g *Group) answerQuery(m *raftpb.Message) {
	switch status, from := g.node.BasicStatus(), m.GetFrom(); {
	case status.Lead == from && m.GetTerm() >= status.GetTerm():
		g.giveUpLeader()
	case status.RaftState == etcd.StateLeader && status.GetTerm() == g.asLeader.term:
		if p := g.progress(from); p.Next != 0 { // it has a seat
			g.beat(from, min(p.Match, status.GetCommit()))
		}
	}
}

// giveUpLeader forgets a leader that is known to be gone. All followers do that at about the same
// time, in many groups. So only one of them campaigns at once, and the id of the group says which.
func (g *Group) giveUpLeader() {
	status := g.node.BasicStatus()
	g.node.ForgetLeader()
	heirs := slices.DeleteFunc(slices.Sorted(slices.Values(g.seats.Voters)), func(id uint64) bool {
		return id == status.Lead || id != g.Self && !g.hears(id)
	})
	g.trust.bond, g.orphan = 0, orphan{term: status.GetTerm()}
	if len(heirs) > 0 && heirs[(g.ID+g.ID>>16)%uint64(len(heirs))] == g.Self {
		g.orphan.until = g.ticks + electionTicks
	}
}

// noteRefusal lets an orphan campaign once it has refused another one, whose log must be shorter.
func (g *Group) noteRefusal(m *raftpb.Message) {
	if m.GetType() == raftpb.MsgPreVoteResp && m.GetReject() && g.orphan == (orphan{term: m.GetTerm()}) {
		g.orphan.until = g.ticks + electionTicks
	}
}
