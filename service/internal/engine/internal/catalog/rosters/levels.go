package rosters

import (
	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
	"github.com/tidemark/tidemark/service/reason"
)

// A Level is a set of commands that a version knows. Each level includes the lower ones.
//
// Each member keeps its own level in the roster. So the cluster can begin to use a level while a member is down.
// From then on it takes no server with a lower one. Until then, a member may go back to an older version.
type Level uint32

const (
	ModernGroups Level = 1 // Command.change_members
	Transactions Level = 2 // Command.change_transactor, the entries of transactions, and PeerRequest.transaction

	OwnLevel = Transactions // of this version
)

// String names the feature that needs the level.
func (l Level) String() string {
	switch l {
	case ModernGroups:
		return "group.protocol=consumer (KIP-848)"
	case Transactions:
		return "transactions"
	}
	return "a feature of a newer version"
}

// UseLevel returns the command after which the cluster may use a level, or nil if it does so already.
//
// A removed member gets commands until it has lost its seat in the meta log, so it counts until then.
// heard returns the last hello of a member, or nil. An older version does not lower its level in the
// roster, so its hello counts too.
func UseLevel(r *pb.Roster, l Level, metaSeats *pb.Seats, heard func(id uint64) *peerpb.Hello) (*pb.Command, error) {
	if Level(r.Level) >= l {
		return nil, nil
	}
	for _, p := range r.Members {
		gone := p.Role == pb.Peer_REMOVED && !IsEmptying(p) && raft.Seat(metaSeats, p.Id) == pb.Peer_REMOVED
		level := p.Level
		if hello := heard(p.Id); hello != nil {
			level = hello.From.GetLevel()
		}
		if !gone && Level(level) < l {
			return nil, reason.New(reason.Unsupported,
				"the cluster cannot use %v while member %s has an older version: upgrade it", l, p.Name)
		}
	}
	next := proto.CloneOf(r)
	next.Level = uint32(l)
	return NextVersion(next), nil
}

// checkLevel refuses a server that would stop at the commands of the cluster.
func checkLevel(r *pb.Roster, newcomer *pb.Peer) error {
	if newcomer.Level < r.Level {
		return reason.New(reason.Unsupported,
			"%s has an older version, and the cluster has used %v: upgrade it", newcomer.Name, Level(r.Level))
	}
	return nil
}
