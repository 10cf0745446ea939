package rosters

import (
	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

// Level names the commands and entries that this version knows. It works with no server of a lower level.
//
// Each member keeps its level in its hellos and in the roster. So a later version can tell when all members
// know its commands, even while one is down.
const Level = 2

// TooOld returns the refusal of a server below Level. Its reason is Unsupported.
func TooOld(name string) error {
	return reason.New(reason.Unsupported, "the release of %.60q is too old for this one: first upgrade all members to 1a442383, "+
		"or stop all members once and start them with this release", name)
}

// isUpgraded reports whether a roster has all that Upgrade sets.
func isUpgraded(r *pb.Roster) bool { return r.Level >= Level && r.Kafka4 && r.Places && r.Owners }

// Upgrade returns a copy of a roster that says that the cluster uses all features of Level.
func Upgrade(old *pb.Roster) *pb.Roster {
	r := new(pb.Roster)
	proto.Merge(r, old)
	r.Level = max(r.Level, Level)
	r.Kafka4 = true
	r.Places = true
	r.Owners = true
	return r
}
