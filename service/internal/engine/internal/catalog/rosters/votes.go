package rosters

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// SafeRacks is the lowest number of racks of which any one may fail.
const SafeRacks = 3

const maxMetaVoters = 5

// MetaVoters returns the members that vote in the meta log. They are the promoted member, and then the oldest
// ones of the racks in turn. Each command waits for a majority, so there are at most five. With
// three racks or more, there are so few that no rack has half of the votes.
func MetaVoters(r *pb.Roster) []uint64 {
	voters := Voters(r)
	if i := slices.Index(voters, r.GetPromoted()); i > 0 {
		voters = slices.Concat(voters[i:i+1], voters[:i], voters[i+1:])
	}
	inRack := map[string]int{}
	rank := map[uint64]int{} // of each voter within its rack
	for _, id := range voters {
		rack := PeerByID(r, id).Rack
		rank[id] = inRack[rack]
		inRack[rack]++
	}
	slices.SortStableFunc(voters, func(a, b uint64) int { return cmp.Compare(rank[a], rank[b]) })
	voters = voters[:min(maxMetaVoters, len(voters))]
	for len(inRack) >= SafeRacks && CriticalRacks(r, voters) != nil {
		voters = voters[:len(voters)-1]
	}
	return voters
}

// MetaRoster returns the roster for the meta log, in which only [MetaVoters] vote.
//
// A removed member stays a learner there while it has placed partitions. It may lead them, and must learn of their moves.
func MetaRoster(r *pb.Roster) *pb.Roster {
	voters := MetaVoters(r)
	learns := func(m *pb.Peer) bool { return IsEmptying(m) || isVoter(m) && !slices.Contains(voters, m.Id) }
	if !slices.ContainsFunc(r.GetMembers(), learns) {
		return r
	}
	r = proto.CloneOf(r)
	for _, m := range r.Members {
		if learns(m) {
			m.Role = pb.Peer_LEARNER
		}
	}
	return r
}

// VotesByRack counts some voters by their rack.
func VotesByRack(r *pb.Roster, voters []uint64) map[string]int {
	votes := map[string]int{}
	for _, id := range voters {
		votes[PeerByID(r, id).GetRack()]++
	}
	return votes
}

// CriticalRacks returns the racks without which the voters have no majority, in any order.
func CriticalRacks(r *pb.Roster, voters []uint64) (racks []string) {
	for rack, n := range VotesByRack(r, voters) {
		if BlocksMajority(n, len(voters)) {
			racks = append(racks, rack)
		}
	}
	return racks
}

// BlocksMajority reports whether there is no majority without n of the voters.
func BlocksMajority(n, voters int) bool { return 2*n >= voters }
