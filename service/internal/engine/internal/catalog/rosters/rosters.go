// Package rosters has the rules for a pb.Roster, which lists the members of a cluster. It does no I/O.
//
// The roster says what the operator wants. The leader of each raft group then changes that group's voters and
// learners to match. A member is in one of these states:
//
//	state     Role     Draining
//	eligible  VOTER    false     it votes, and may get replicas of placed partitions
//	draining  VOTER    true      it votes, and the planner moves its placed replicas away
//	learner   LEARNER  any       it copies the partitions that are on all members, and does not vote
//	emptying  REMOVED  true      it runs its placed replicas until their moves have ended
//	removed   REMOVED  false     the roster may prune it
//
// The operator moves a member among the first three states, or removes it. A removal is final.
//
// The members are sorted by id, and a new one gets the next id. So a missing id below the last one was
// removed. A server that has lost its data returns under a new id, since raft relies on its old votes.
package rosters

import (
	"strings"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

// FounderID is the id of the first member.
const FounderID = 1

// PeerByID returns nil if the roster does not list that id.
func PeerByID(r *pb.Roster, id uint64) *pb.Peer {
	for _, p := range r.GetMembers() {
		if p.Id == id {
			return p
		}
	}
	return nil
}

// PeerByName returns the member with that name, unless it is removed.
func PeerByName(r *pb.Roster, name string) (*pb.Peer, error) {
	for _, p := range r.GetMembers() {
		if p.Name == name && p.Role != pb.Peer_REMOVED {
			return p, nil
		}
	}
	return nil, reason.New(reason.Invalid, "the cluster has no member %.60q", name)
}

// IsRemoved reports whether a roster lists an id as removed, or has pruned it.
func IsRemoved(r *pb.Roster, id uint64) bool {
	for _, p := range r.GetMembers() {
		if p.Id >= id {
			return p.Id > id || p.Role == pb.Peer_REMOVED
		}
	}
	return false
}

// IsEmptying reports whether a member is removed, and still has placed partitions.
func IsEmptying(m *pb.Peer) bool { return m.Role == pb.Peer_REMOVED && m.Draining }

func isVoter(m *pb.Peer) bool { return m.Role == pb.Peer_VOTER }

// IsEligible reports whether a member may get replicas of placed partitions.
func IsEligible(m *pb.Peer) bool { return isVoter(m) && !m.Draining }

// IDs returns the ids of the members that match, in order.
func IDs(r *pb.Roster, match func(*pb.Peer) bool) (ids []uint64) {
	for _, m := range r.GetMembers() {
		if match(m) {
			ids = append(ids, m.Id)
		}
	}
	return ids
}

// Voters returns the ids of the members that vote.
func Voters(r *pb.Roster) []uint64 { return IDs(r, isVoter) }

// Eligible returns the ids of the members that may get replicas of placed partitions. They also take turns as the
// preferred leaders of the partitions on all members.
func Eligible(r *pb.Roster) []uint64 { return IDs(r, IsEligible) }

// Names joins the names of some members, for a message.
func Names(r *pb.Roster, ids []uint64) string {
	var names []string
	for _, id := range ids {
		names = append(names, PeerByID(r, id).GetName())
	}
	return strings.Join(names, " and ")
}
