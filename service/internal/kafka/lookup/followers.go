package lookup

import (
	"context"
	"slices"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/reason"
)

// ServedBy says which replicas may answer a request.
type ServedBy uint8

const (
	// OnlyLeader is for clients that do not expect a follower.
	OnlyLeader ServedBy = iota

	// CurrentReplicas is for consumers. A consumer stays with a broker as long as it gets no error. So a follower
	// that lags, or does not hear the leader, must send it away.
	CurrentReplicas

	// AllReplicas is for a tool that compares them.
	AllReplicas
)

// Servable is like Led, but may also return a follower.
//
// A follower answers NOT_LEADER_OR_FOLLOWER if it does not hear the leader, or its member has not caught up
// in the last 10 s. kafka-replica-verification.sh, with AllReplicas, is exempt. A fetch or a session
// also gets that error once if this server loses the lead during it.
func (l *Logs) Servable(ctx context.Context, by ServedBy, name string, n int32) (*engine.Log, engine.Partition, error) {
	log, p, err := l.Partition(ctx, auth.Read, name, n)
	if err != nil || !l.engine.Clustered() || l.MayServe(by, p, p.Leader()) {
		return log, p, err
	}
	return l.Led(ctx, auth.Read, name, n)
}

// MayServe reports whether this server may answer for p.
func (l *Logs) MayServe(by ServedBy, p engine.Partition, leader engine.Leader) bool {
	if leader.Here || by == OnlyLeader {
		return leader.Here
	} else if _, err := p.Bounds(); err != nil { // it has no whole replica
		return false
	}
	_, caughtUpLately := l.engine.CaughtUp()
	return by == AllReplicas || caughtUpLately && HasPeer(l.engine.Peers(), leader.Peer.GetId())
}

// HasPeer reports whether the member with that id is among peers.
func HasPeer(peers []*pb.Peer, id uint64) bool {
	return slices.ContainsFunc(peers, func(p *pb.Peer) bool { return p.Id == id })
}

// BoundsFor returns the bounds of p. If offset is beyond the end of a follower, the follower first
// catches up. Otherwise its lag would look like a diverging epoch. A cursor catches up too, but may take
// seconds for each partition.
func (l *Logs) BoundsFor(ctx context.Context, p engine.Partition, leader engine.Leader, offset int64) (engine.Bounds, error) {
	bounds, err := p.Bounds()
	if err != nil || leader.Here || offset <= int64(bounds.HighWatermark) {
		return bounds, err
	}
	ctx, cancel := l.request.handover.limit(ctx, HandoverTime)
	defer cancel()
	err = ctx.Err()
	if err == nil {
		err = p.ReadBarrier(ctx)
	}
	if err != nil {
		return bounds, reason.New(reason.NotLeader, "this follower does not have offset %d yet", offset)
	}
	return p.Bounds()
}
