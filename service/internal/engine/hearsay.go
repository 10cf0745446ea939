package engine

import (
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/logset"
	"github.com/tidemark/tidemark/service/internal/engine/internal/peers"
)

// Hearsay describes the members that run, but have no working link with this one. Clients may still
// reach them. It is a snapshot, and is empty on a single server.
type Hearsay struct{ said peers.Hearsay }

// HearsayOf returns what the other members have last told e.
func HearsayOf(e *Engine) Hearsay {
	if e.member == nil {
		return Hearsay{}
	}
	return Hearsay{peers.Leaders{Table: e.member.Peers}.Hearsay()}
}

// Has reports whether a member is one of them.
func (h Hearsay) Has(id uint64) bool { return h.said.Beyond[id] != nil }

// Leader returns the one that leads a partition. It reports false if none does, or this member knows a
// later epoch. The partition must exist.
func (h Hearsay) Leader(log *Log, partition uint32) (Leader, bool) {
	if len(h.said.Beyond) == 0 {
		return Leader{}, false
	}
	peer, term := h.said.Leader(logset.SlotOf(log, int(partition)).Group())
	p, _ := log.Partition(partition)
	return Leader{Peer: peer, Epoch: term}, peer != nil && term >= p.Leader().Epoch
}

// Coordinator returns the one that leads the meta log, or nil.
func (h Hearsay) Coordinator() *pb.Peer { return h.said.Coordinator() }

// HeardAgain reports whether this member has heard from another one since the snapshot.
func (h Hearsay) HeardAgain(id uint64) bool { return h.said.Beyond != nil && h.said.HeardAgain(id) }
