package kafka

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/auth"
	"github.com/tidemark/tidemark/service/engine"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

const (
	followerFetch = 11 // the first version of Fetch that a follower serves (KIP-392)
	replicaState  = 15 // the first that has the id of the replica in a tagged field

	debuggingReplica = -2 // the id of a tool that compares the replicas
)

// servedBy says which replicas may answer a request.
type servedBy int

const (
	onlyLeader servedBy = iota

	// A consumer stays with a broker as long as it gets no error. So a follower that lags, or does
	// not hear the leader, must send it away.
	currentReplicas

	allReplicas
)

func serversOf(req *kmsg.FetchRequest) servedBy {
	id := req.ReplicaID
	if req.Version >= replicaState {
		id = req.ReplicaState.ID
	}
	switch {
	case id >= 0 || req.Version < followerFetch:
		return onlyLeader
	case id == debuggingReplica:
		return allReplicas
	}
	return currentReplicas
}

// servable is like led, but may also return a follower.
//
// A follower answers NOT_LEADER_OR_FOLLOWER if it does not hear the leader, or its member has not caught up
// in the last 10 s. kafka-replica-verification.sh, with debuggingReplica, is exempt. A fetch or a session
// also gets that error once if this server loses the lead during it.
func (c *conn) servable(ctx context.Context, by servedBy, name string, n int32) (*engine.Log, engine.Partition, error) {
	log, p, err := c.partition(ctx, auth.Read, name, n)
	if err != nil || !c.Engine.Clustered() || c.mayServe(by, p, p.Leader()) {
		return log, p, err
	}
	return c.led(ctx, auth.Read, name, n)
}

// mayServe reports whether this server may answer for p.
func (c *conn) mayServe(by servedBy, p engine.Partition, leader engine.Leader) bool {
	if leader.Here || by == onlyLeader {
		return leader.Here
	} else if _, err := p.Bounds(); err != nil { // it has no whole replica
		return false
	}
	_, lately := c.Engine.CaughtUp()
	return by == allReplicas || lately && hasPeer(c.Engine.Peers(), leader.Peer.GetId())
}

func hasPeer(peers []*pb.Peer, id uint64) bool {
	return slices.ContainsFunc(peers, func(p *pb.Peer) bool { return p.Id == id })
}

// boundsFor returns the bounds of p. If offset is beyond the end of a follower, the follower first
// catches up. Otherwise its lag would look like a diverging epoch. A cursor catches up too, but may take
// seconds for each partition.
func (c *conn) boundsFor(ctx context.Context, p engine.Partition, leader engine.Leader, offset int64) (engine.Bounds, error) {
	bounds, err := p.Bounds()
	if err != nil || leader.Here || offset <= int64(bounds.HighWatermark) {
		return bounds, err
	}
	ctx, cancel := c.waits.handover.limit(ctx, handoverTime)
	defer cancel()
	if ctx.Err() != nil || p.ReadBarrier(ctx) != nil {
		return bounds, reason.New(reason.NotLeader, "this follower does not have offset %d yet", offset)
	}
	return p.Bounds()
}
