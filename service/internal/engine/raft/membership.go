package raft

import (
	"slices"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// membership says which replicas a group has, and which it should have.
//
// The configuration comes from the group's own log. The target and the roster come from the meta log, and reach
// each member at another time. A placed group belongs on the replicas of its placement. Any other group belongs
// on all members, in the roles of the roster.
//
// A configuration records the versions of the roster and the placement that its last change has followed. A member that
// knows only older ones begins no change. So a new leader that lags in the meta log cannot undo a move.
type membership struct {
	// Set by Open.
	group, self uint64
	policy      *Policy

	conf        *pb.Seats // as applied; replaced, never changed
	durableConf *pb.Seats // the same pointer as conf, once that is on the disk
	target      Target
}

func (m *membership) roleOf(id uint64) pb.Peer_Role {
	return highestRole(m.conf, func(replica uint64) bool { return replica == id })
}

// isVoter is false for a voter that leaves in the present joint change.
func (m *membership) isVoter(id uint64) bool { return slices.Contains(m.conf.Voters, id) }

func (m *membership) isJoint() bool { return len(m.conf.Outgoing) > 0 }

// voterOn returns the newest voter on a member, or 0.
func (m *membership) voterOn(member uint64) (newest uint64) {
	for _, id := range m.conf.Voters {
		if MemberOf(id) == member {
			newest = max(newest, id)
		}
	}
	return newest
}

// isMajority reports whether this replica and those that count are a majority. A joint configuration needs two.
func (m *membership) isMajority(counts func(id uint64) bool) bool {
	return m.isMajorityOf(m.conf.Voters, counts) && (!m.isJoint() || m.isMajorityOf(m.conf.Outgoing, counts))
}

func (m *membership) isMajorityOf(voters []uint64, counts func(id uint64) bool) bool {
	n := 0
	for _, id := range voters {
		if id == m.self || counts(id) {
			n++
		}
	}
	return 2*n > len(voters)
}

func (m *membership) isPlaced() bool { return len(m.target.Placement.GetReplicas()) > 0 }

func (m *membership) roster() *pb.Roster {
	if m.group == metaGroup && m.policy.MetaRoster != nil {
		return m.policy.MetaRoster
	}
	return m.policy.Roster
}

// knowsTarget reports whether this member's target and roster are at least as new as those of the last change.
func (m *membership) knowsTarget() bool {
	roster := m.roster()
	if roster == nil || m.target.Placement.GetEpoch() < m.conf.Epoch {
		return false
	}
	return m.isPlaced() || roster.Version >= m.conf.Roster
}

// isAtTarget reports whether a leader has nothing to change, as far as this member knows.
func (m *membership) isAtTarget() bool {
	switch {
	case m.isJoint():
		return false
	case !m.knowsTarget():
		return true
	case m.conf.Epoch != m.target.Placement.GetEpoch():
		return false
	case m.isPlaced():
		wanted := m.target.Placement.Replicas
		return len(m.conf.Learners) == 0 && len(m.conf.Voters) == len(wanted) && len(without(wanted, m.conf.Voters)) == 0
	}
	for id, wanted := range m.wantedRoles {
		if m.roleOf(id) != wanted {
			return false
		}
	}
	return true
}

// wantedRoles yields the role that the roster gives to each replica of a group on all members.
func (m *membership) wantedRoles(yield func(id uint64, role pb.Peer_Role) bool) {
	if len(m.target.Placement.GetRenewed()) > 0 {
		for _, id := range filter(replicasIn(m.conf), m.isReplaced) {
			if !yield(id, pb.Peer_REMOVED) {
				return
			}
		}
	}
	for _, p := range m.roster().GetMembers() {
		if !yield(ReplicaOn(m.target.Placement, p.Id), p.Role) {
			return
		}
	}
}

// isReplaced reports whether a group on all members should have a newer replica on the same member.
func (m *membership) isReplaced(id uint64) bool {
	return id < ReplicaOn(m.target.Placement, MemberOf(id))
}

// staysVoter reports whether the target lets a replica vote.
func (m *membership) staysVoter(id uint64) bool {
	if m.isPlaced() {
		return slices.Contains(m.target.Placement.Replicas, id)
	}
	return !m.isReplaced(id) && !slices.ContainsFunc(m.roster().GetMembers(), func(p *pb.Peer) bool {
		return p.Id == MemberOf(id) && p.Role != pb.Peer_VOTER
	})
}

// preferredLeader returns the replica that should lead, or 0.
func (m *membership) preferredLeader() uint64 {
	rotation := m.policy.Rotation
	switch {
	case len(rotation) == 0 || m.group == metaGroup:
		return 0
	case m.isPlaced():
		return m.target.Placement.Replicas[0]
	default:
		return ReplicaOn(m.target.Placement, rotation[m.target.Turn%uint64(len(rotation))])
	}
}

// mustTakeOverFrom reports whether this replica must ask for the leadership, because the roster no longer wants
// the leader. That leader may never learn the roster, since the meta log may have removed its member already.
func (m *membership) mustTakeOverFrom(leader uint64) bool {
	if !m.knowsTarget() {
		return false
	}
	if m.isPlaced() { // it may have been on all members when the leader was removed
		return !m.followsMetaLog(leader) && m.followsMetaLog(m.self)
	}
	return !m.staysVoter(leader) && m.staysVoter(m.self)
}

// followsMetaLog reports whether the member of a replica still learns of new targets.
func (m *membership) followsMetaLog(id uint64) bool {
	return !slices.ContainsFunc(m.roster().GetMembers(), func(p *pb.Peer) bool {
		return p.Id == MemberOf(id) && p.Role == pb.Peer_REMOVED && !p.Draining
	})
}
