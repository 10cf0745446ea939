package catalog

import (
	"cmp"
	"regexp"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/service/engine/raft"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

const (
	MaxMembers    = 100 // voters and learners together
	OldMaxMembers = 15  // without Roster.places
	MaxReplicas   = 15  // of a placed partition
	maxMetaVoters = 5
	safeRacks     = 3 // the fewest racks of which any may fail
	FounderID     = 1 // of the first member

	// A takeover may lose versions of the catalog and of the roster. The next ones are far above those,
	// so no replica gets the generation of a lost one.
	versionsPerIncarnation = 1 << 32

	// termsPerIncarnation keeps the terms of two incarnations apart. So an index and a term still name one entry.
	termsPerIncarnation = 1_000_000_000
)

var memberName = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9._-]{0,252}$`)

func CheckMemberName(name string) error {
	if !memberName.MatchString(name) {
		return reason.New(reason.Invalid, `%.60q is not the name of a member: want a letter or digit, and then letters, digits, ".", "_" and "-"`, name)
	}
	return nil
}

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

// SetRoster returns the command for the next version of a roster.
func SetRoster(r *pb.Roster) *pb.Command {
	r.Version++
	return &pb.Command{Command: &pb.Command_SetRoster{SetRoster: r}}
}

// CheckRoster refuses a roster without a voter, or with too many members.
func CheckRoster(r *pb.Roster) error {
	count := map[pb.Peer_Role]int{}
	for _, p := range r.Members {
		count[p.Role]++
	}
	switch {
	case count[pb.Peer_VOTER] == 0:
		return reason.New(reason.Invalid, "the cluster would have no voter")
	case len(r.Members)-count[pb.Peer_REMOVED] > MaxMembers:
		return reason.New(reason.TooLarge, "a cluster has at most %d members", MaxMembers)
	case len(r.Members)-count[pb.Peer_REMOVED] > OldMaxMembers && !r.Places:
		return reason.New(reason.TooLarge, "a cluster has at most %d members until all of them are upgraded", OldMaxMembers)
	case r.Members[len(r.Members)-1].Id > raft.MaxMemberID:
		return reason.New(reason.TooLarge, "the cluster has used all %d ids of members", raft.MaxMemberID)
	}
	return nil
}

func idsOf(r *pb.Roster, match func(*pb.Peer) bool) (ids []uint64) {
	for _, m := range r.GetMembers() {
		if match(m) {
			ids = append(ids, m.Id)
		}
	}
	return ids
}

func isVoter(m *pb.Peer) bool       { return m.Role == pb.Peer_VOTER }
func takesReplicas(m *pb.Peer) bool { return isVoter(m) && !m.Draining }

// IsEmptying reports whether a member is removed, and still has placed partitions.
func IsEmptying(m *pb.Peer) bool { return m.Role == pb.Peer_REMOVED && m.Draining }

// Rotation returns the members that may get placed partitions, and that take turns as the preferred
// leaders of the others. There are none until all members are upgraded.
func Rotation(r *pb.Roster) []uint64 {
	return idsOf(r, func(m *pb.Peer) bool { return r.Places && takesReplicas(m) })
}

// MetaVoters returns the members that vote in the meta log. They are the promoted member, and then the oldest
// ones of the racks in turn. Each command waits for a majority, so there are at most five. With
// three racks or more, there are so few that no rack has half of the votes.
func MetaVoters(r *pb.Roster) []uint64 {
	voters := idsOf(r, isVoter)
	if !r.GetPlaces() {
		return voters
	}
	if i := slices.Index(voters, r.Promoted); i > 0 {
		voters = slices.Concat(voters[i:i+1], voters[:i], voters[i+1:])
	}
	inRack, rank := map[string]int{}, map[uint64]int{}
	for _, id := range voters {
		rack := PeerByID(r, id).Rack
		rank[id] = inRack[rack]
		inRack[rack]++
	}
	slices.SortStableFunc(voters, func(a, b uint64) int { return cmp.Compare(rank[a], rank[b]) })
	voters = voters[:min(maxMetaVoters, len(voters))]
	for len(inRack) >= safeRacks && criticalRacks(r, voters) != nil {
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
	if !r.GetPlaces() || !slices.ContainsFunc(r.Members, learns) {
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

// Amendment returns the command that brings a roster up to date, or nil if there is nothing to do.
// A roster needs one after the member self has founded the cluster, has forced a takeover, or has got new addresses or another rack.
// It also needs one once all members are upgraded.
func Amendment(old *pb.Roster, self *pb.Peer, takeover *pb.Takeover, upgraded bool) *pb.Command {
	listed := PeerByID(old, self.Id)
	moved := listed != nil && listed.ServerId == self.ServerId &&
		(listed.PeerAddress != self.PeerAddress || listed.ClientAddress != self.ClientAddress || listed.KafkaAddress != self.KafkaAddress ||
			listed.Rack != self.Rack)
	switch {
	case old.GetIncarnation() < takeover.GetIncarnation():
		return SetRoster(afterTakeover(old, takeover))
	case old == nil:
		return SetRoster(&pb.Roster{Members: []*pb.Peer{self}, Promoted: self.Id, Kafka4: true, Places: true})
	case moved:
		r := proto.CloneOf(old)
		p := PeerByID(r, self.Id)
		p.PeerAddress, p.ClientAddress, p.KafkaAddress, p.Rack = self.PeerAddress, self.ClientAddress, self.KafkaAddress, self.Rack
		return SetRoster(r)
	case upgraded && !old.Places:
		r := proto.CloneOf(old)
		r.Kafka4, r.Places = true, true
		return SetRoster(r)
	}
	return nil
}

// afterTakeover returns the roster in which all other members are learners.
func afterTakeover(old *pb.Roster, t *pb.Takeover) *pb.Roster {
	r := new(pb.Roster)
	proto.Merge(r, old)
	for _, p := range r.Members {
		if p.Id == t.By {
			p.Role, p.Draining = pb.Peer_VOTER, false
		} else if p.Role == pb.Peer_VOTER {
			p.Role = pb.Peer_LEARNER
		}
	}
	if r.Promoted, r.Incarnation = t.By, t.Incarnation; r.Places {
		r.Version = max(r.Version, uint64(t.Incarnation)*versionsPerIncarnation)
	}
	return r
}

// CompareTakeovers orders incarnations. If two members have each forced the same one, the higher id wins.
func CompareTakeovers(a, b *pb.Takeover) int {
	return cmp.Or(cmp.Compare(a.GetIncarnation(), b.GetIncarnation()), cmp.Compare(a.GetBy(), b.GetBy()))
}

// FirstTerm returns the term with which an incarnation begins.
func FirstTerm(incarnation uint32) uint64 { return uint64(incarnation) * termsPerIncarnation }

// ForkOf returns nil if the new leader did not have the group.
func ForkOf(t *pb.Takeover, group uint64) *pb.Fork {
	i, found := slices.BinarySearchFunc(t.GetForks(), group, func(f *pb.Fork, group uint64) int { return cmp.Compare(f.Group, group) })
	if !found {
		return nil
	}
	return t.Forks[i]
}

// FoundingOf returns how a partition began. Those of a single server began with the founder.
func FoundingOf(c *pb.LogCommand, partition int) *pb.Founding {
	if partition < len(c.GetFoundings()) {
		return c.Foundings[partition]
	}
	return byFounder
}

var byFounder = &pb.Founding{Voters: []uint64{FounderID}}

// AddMember adds the server that a request names to r, and reports whether it has.
func AddMember(r *pb.Roster, req *pb.AddMemberRequest, newcomer *pb.Identify) (bool, error) {
	p := proto.CloneOf(newcomer.Peer)
	old, absent := PeerByName(r, req.Id)
	switch {
	case absent == nil && old.ServerId == p.ServerId && (!req.Replace || newcomer.ClusterId == ""):
		return false, nil // a repeated call
	case absent == nil && old.ServerId == p.ServerId:
		return false, reason.New(reason.Invalid, "%s runs on the data of the present member: start it on an empty directory first", p.Name)
	case newcomer.ClusterId != "" || slices.ContainsFunc(r.Members, func(q *pb.Peer) bool { return q.ServerId == p.ServerId }):
		return false, reason.New(reason.Invalid, "%s is or was in a cluster: start it on an empty directory, without --bootstrap", p.Name)
	case absent == nil && !req.Replace:
		return false, reason.New(reason.Invalid, "the cluster has a member %s with other data; if that is lost, run: tidemark members replace %[1]s", p.Name)
	case absent != nil && req.Replace:
		return false, absent
	}
	p.Id, p.Role = r.Members[len(r.Members)-1].Id+1, pb.Peer_VOTER
	if req.Learner || req.Replace && old.Role == pb.Peer_LEARNER {
		p.Role = pb.Peer_LEARNER
	}
	if r.Members = append(r.Members, p); req.Replace {
		if old.Role = pb.Peer_REMOVED; r.Promoted == old.Id {
			r.Promoted = p.Id
		}
	}
	return true, nil
}
