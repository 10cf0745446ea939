package raft

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// A replica has the id of its member, plus its generation in the higher bits. So a member that gets a
// group again is another node to raft, and meets no message or vote of the earlier one.
const memberBits = 20

// MaxMemberID is the highest id of a member.
const MaxMemberID = 1<<memberBits - 1

// ReplicaID returns the id of a replica in raft.
func ReplicaID(member, generation uint64) uint64 { return generation<<memberBits | member }

// MemberOf returns the member that has a replica.
func MemberOf(replica uint64) uint64 { return replica & MaxMemberID }

// GenerationOf returns the generation of a replica.
func GenerationOf(replica uint64) uint64 { return replica >> memberBits }

// Seat returns the role that a member has in a configuration.
func Seat(s *pb.Seats, id uint64) pb.Peer_Role {
	return highestRole(s, func(replica uint64) bool { return MemberOf(replica) == id })
}

// highestRole returns the highest role among the replicas that match. An outgoing voter still votes.
func highestRole(conf *pb.Seats, matches func(replica uint64) bool) pb.Peer_Role {
	switch {
	case slices.ContainsFunc(conf.Voters, matches), slices.ContainsFunc(conf.Outgoing, matches):
		return pb.Peer_VOTER
	case slices.ContainsFunc(conf.Learners, matches):
		return pb.Peer_LEARNER
	}
	return pb.Peer_REMOVED
}

// replicasIn returns each replica of a configuration once.
func replicasIn(conf *pb.Seats) []uint64 {
	return slices.Concat(conf.Voters, conf.Learners, without(conf.Outgoing, conf.Voters))
}

// confState returns a configuration in raft's form. A voter that leaves in a joint change always becomes a learner.
func confState(conf *pb.Seats) *raftpb.ConfState {
	return raftpb.EnsureConfState(&raftpb.ConfState{
		Voters:         slices.Clone(conf.GetVoters()),
		Learners:       slices.Clone(conf.GetLearners()),
		VotersOutgoing: slices.Clone(conf.GetOutgoing()),
		LearnersNext:   without(conf.GetOutgoing(), conf.GetVoters()),
	})
}

// filter returns the ids that match, in a new slice.
func filter(ids []uint64, matches func(id uint64) bool) (found []uint64) {
	for _, id := range ids {
		if matches(id) {
			found = append(found, id)
		}
	}
	return found
}

// without returns the ids that are not among the others, in a new slice.
func without(ids, others []uint64) []uint64 {
	return filter(ids, func(id uint64) bool { return !slices.Contains(others, id) })
}
