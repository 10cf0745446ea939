package rosters

import (
	"regexp"
	"slices"

	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/takeovers"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
	"github.com/tidemark/tidemark/service/reason"
)

// MaxMembers is the limit for voters and learners together.
const MaxMembers = 100

var memberName = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9._-]{0,252}$`)

// CheckName returns an error with the reason Invalid unless a member may have that name.
func CheckName(name string) error {
	if !memberName.MatchString(name) {
		return reason.New(reason.Invalid,
			`%.60q is not the name of a member: want a letter or digit, and then letters, digits, ".", "_" and "-"`, name)
	}
	return nil
}

// Check refuses a roster without a voter, or with too many members.
func Check(r *pb.Roster) error {
	count := map[pb.Peer_Role]int{}
	for _, p := range r.Members {
		count[p.Role]++
	}
	switch {
	case count[pb.Peer_VOTER] == 0:
		return reason.New(reason.Invalid, "the cluster would have no voter")
	case len(r.Members)-count[pb.Peer_REMOVED] > MaxMembers:
		return reason.New(reason.TooLarge, "a cluster has at most %d members", MaxMembers)
	case r.Members[len(r.Members)-1].Id > raft.MaxMemberID:
		return reason.New(reason.TooLarge, "the cluster has used all %d ids of members", raft.MaxMemberID)
	}
	return nil
}

// NextVersion raises the version of r, and returns the command that makes r the roster.
func NextVersion(r *pb.Roster) *pb.Command {
	r.Version++
	return &pb.Command{Command: &pb.Command_SetRoster{SetRoster: r}}
}

// AddMember adds the server that a request names to r, and reports whether it has.
func AddMember(r *pb.Roster, req *pb.AddMemberRequest, newcomer *peerpb.Identify) (bool, error) {
	p := proto.CloneOf(newcomer.Peer)
	old, noSuchMember := PeerByName(r, req.Id)
	listed := noSuchMember == nil
	switch {
	case listed && old.ServerId == p.ServerId && (!req.Replace || newcomer.ClusterId == ""):
		return false, nil // a repeated call
	case listed && old.ServerId == p.ServerId:
		return false, reason.New(reason.Invalid,
			"%s runs on the data of the present member: start it on an empty directory first", p.Name)
	case newcomer.ClusterId != "" || slices.ContainsFunc(r.Members, func(q *pb.Peer) bool { return q.ServerId == p.ServerId }):
		return false, reason.New(reason.Invalid,
			"%s is or was in a cluster: start it on an empty directory, without --bootstrap", p.Name)
	case listed && !req.Replace:
		return false, reason.New(reason.Invalid,
			"the cluster has a member %s with other data; if that is lost, run: tidemark members replace %[1]s", p.Name)
	case !listed && req.Replace:
		return false, noSuchMember
	}
	p.Id = r.Members[len(r.Members)-1].Id + 1
	p.Role = pb.Peer_VOTER
	if req.Learner || req.Replace && old.Role == pb.Peer_LEARNER {
		p.Role = pb.Peer_LEARNER
	}
	r.Members = append(r.Members, p)
	if req.Replace {
		old.Role = pb.Peer_REMOVED
		if r.Promoted == old.Id {
			r.Promoted = p.Id
		}
	}
	return true, nil
}

// Amendment returns the command that brings a roster up to date, or nil if there is nothing to do. A roster needs
// one after a takeover, and after the member self has founded the cluster, or has got new addresses, another rack
// or another level. A roster that an older release has stored needs one too.
func Amendment(old *pb.Roster, self *pb.Peer, takeover *pb.Takeover) *pb.Command {
	listed := PeerByID(old, self.Id)
	switch {
	case old.GetIncarnation() < takeover.GetIncarnation():
		return NextVersion(afterTakeover(old, takeover))
	case old == nil:
		return NextVersion(Upgrade(&pb.Roster{Members: []*pb.Peer{self}, Promoted: self.Id}))
	case !isUpgraded(old):
		return NextVersion(Upgrade(old))
	case listed != nil && listed.ServerId == self.ServerId && (!sameLocation(listed, self) || listed.Level != self.Level):
		r := proto.CloneOf(old)
		p := PeerByID(r, self.Id)
		p.PeerAddress = self.PeerAddress
		p.ClientAddress = self.ClientAddress
		p.KafkaAddress = self.KafkaAddress
		p.Rack = self.Rack
		p.Level = self.Level
		return NextVersion(r)
	}
	return nil
}

func sameLocation(a, b *pb.Peer) bool {
	return a.PeerAddress == b.PeerAddress && a.ClientAddress == b.ClientAddress && a.KafkaAddress == b.KafkaAddress &&
		a.Rack == b.Rack
}

// afterTakeover returns the roster in which all other members are learners.
func afterTakeover(old *pb.Roster, t *pb.Takeover) *pb.Roster {
	r := Upgrade(old)
	for _, p := range r.Members {
		if p.Id == t.By {
			p.Role = pb.Peer_VOTER
			p.Draining = false
		} else if p.Role == pb.Peer_VOTER {
			p.Role = pb.Peer_LEARNER
		}
	}
	r.Promoted = t.By
	r.Incarnation = t.Incarnation
	r.Version = max(r.Version, takeovers.FirstVersion(t.Incarnation))
	return r
}
