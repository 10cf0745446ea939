package partition

import (
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

// LocalTerm is the term of all entries that a single server writes.
const LocalTerm = 1

// Leadership says who leads a partition, as raft.Leadership does.
type Leadership struct {
	Term, Leader uint64
	Here         bool
}

// Leader says who leads a partition or the meta log, as far as this server knows.
type Leader struct {
	Peer  *pb.Peer // nil if there is no leader. Do not change it
	Epoch uint64
	Here  bool // this server leads, and takes appends
}

// Err returns nil if this server leads. Otherwise the reason is NotLeader, and the error names the
// leader if there is one.
func (l Leader) Err(where string) error {
	if l.Here {
		return nil
	} else if l.Peer == nil {
		return reason.New(reason.NotLeader, "%s has no leader now", where)
	}
	err := reason.New(reason.NotLeader, "%s is led by %s at %s", where, l.Peer.Name, l.Peer.ClientAddress)
	err.Info.LeaderId = l.Peer.Name
	err.Info.LeaderAddress = l.Peer.ClientAddress
	return err
}
