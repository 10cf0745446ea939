package raft

import "go.etcd.io/raft/v3/raftpb"

// Two members that stay in touch have a session: see Policy.Bonds. The server keeps it alive with pings, outside
// this package. A lease ties one group to that session, so the pings stand for the heartbeats of all groups, busy or idle.
//
//	leader                                     follower
//	sends a heartbeat that names the session
//	                                           grants the lease, and names the session in its answer
//	holds the lease of that follower
//
// A lease has no duration. It ends with the session or the term. Raft's clock stands still on a follower
// that grants a lease, and on a leader that holds those of a majority. So no late message causes an election.
// heartbeat.go has what a group does in place of raft's clock.
//
// None of this bears on safety. Raft allows any clock, and a barrier asks a majority even if the leader has leases.

// requestLease adds the session and the index of the leader's last entry to a heartbeat.
// They travel in the fields Index and LogTerm. The answer has the session in Index too.
func requestLease(heartbeat *raftpb.Message, policy *Policy, last uint64) {
	heartbeat.Index = new(policy.sessionWith(heartbeat.GetTo()))
	heartbeat.LogTerm = new(last)
}

// grantedLease is the follower's side of a lease. It comes from the last heartbeat that named the present session.
//
//	none     The lease is revoked, or is for another term or leader. Raft's clock runs.
//	valid    Its session is the present one. Raft's clock stands still, and the follower may sleep.
//	expired  Its session has ended. If the leader's member is silent, the follower gives the leader up at once,
//	         and revokes the lease. Otherwise raft's clock runs until a heartbeat names the new session.
//
// Validity is computed from the policy, and not stored. So the end of a session ends all its leases without a message.
type grantedLease struct {
	term, leader uint64
	session      uint64 // 0: there is no lease
	leaderLast   uint64 // the index of the leader's last entry, at that heartbeat
	lastAck      uint64 // the index that the follower has acknowledged since any heartbeat; 0: none
}

// isFor reports whether the lease was granted to that leader. It may have expired.
func (l *grantedLease) isFor(term, leader uint64) bool {
	return l.session != 0 && l.term == term && l.leader == leader
}

func (l *grantedLease) isValid(term, leader uint64, policy *Policy) bool {
	return l.isFor(term, leader) && policy.isInSession(leader, l.session)
}

// noteHeartbeat grants the lease, unless the heartbeat is from another session or an earlier term.
func (l *grantedLease) noteHeartbeat(m *raftpb.Message, policy *Policy) {
	l.lastAck = 0
	session := m.GetIndex()
	if policy.isInSession(m.GetFrom(), session) && m.GetTerm() >= l.term {
		*l = grantedLease{term: m.GetTerm(), leader: m.GetFrom(), session: session, leaderLast: m.GetLogTerm()}
	}
}

// confirm adds the session to the answer to a heartbeat.
func (l *grantedLease) confirm(answer *raftpb.Message) {
	if l.term == answer.GetTerm() {
		answer.Index = new(l.session)
	}
}

func (l *grantedLease) revoke() { l.session = 0 }

// noteAck reports whether a MsgAppResp only repeats the last one, and need not be sent. Raft answers the
// news of each commit with one. If the first one was lost, a heartbeat comes, and the next one passes.
func (l *grantedLease) noteAck(m *raftpb.Message) (repeated bool) {
	if m.GetTerm() != l.term {
		return false
	}
	if m.GetReject() {
		l.lastAck = 0
		return false
	}
	repeated = l.lastAck != 0 && l.lastAck == m.GetIndex()
	l.lastAck = m.GetIndex()
	return repeated
}

// Current reports whether this member leads, or is known to have applied all that its leader had a
// moment ago. It costs no message. If it is false, only [Group.Barrier] can tell.
func (g *Group) Current() bool { return g.current.Load() }

// grantsLease reports whether this replica follows a leader under a valid lease.
func (g *Group) grantsLease() bool { return g.lease.isValid(g.leadership.Term, g.leader, g.policy) }

// hasLeadersEntries reports whether a follower grants a lease, and has applied all that the leader had at its last heartbeat.
func (g *Group) hasLeadersEntries() bool {
	return g.grantsLease() && g.log.machineIndex >= g.lease.leaderLast
}

func (g *Group) holdsLeaseOf(follower uint64) bool {
	return g.policy.isInSession(follower, g.tenure.leases[follower])
}

// holdsMajorityOfLeases reports whether a leader and the followers that grant it a lease are a majority.
func (g *Group) holdsMajorityOfLeases() bool {
	return g.policy.Bonds != nil && g.tenure.term == g.leadership.Term && g.members.isMajority(g.holdsLeaseOf)
}
