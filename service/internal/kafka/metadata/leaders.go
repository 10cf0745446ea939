package metadata

import (
	"context"
	"slices"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/kafka/lookup"
)

// awaitLeaders waits until each partition has a leader that is alive, or the request's time is up.
// After a leader dies, its followers still name it until they elect another. A client that gets the
// old name, or none, may wait for seconds before it asks again: franz-go waits 5 s.
//
// It returns the members that may be named as leaders. If the time is up, a member must have given a sign of life since began.
func (a *API) awaitLeaders(ctx context.Context, logs []*engine.Log, began engine.Hearsay) (alive map[uint64]bool) {
	ctx, cancel := a.logs.WithElectionDeadline(ctx)
	defer cancel()
	alive = map[uint64]bool{}
	for _, log := range logs {
		for n := uint32(0); n < log.Config.Partitions && ctx.Err() == nil; n++ {
			p, _ := log.Partition(n)
			if _, relayed := began.Leader(log, n); !relayed && !alive[p.Leader().Peer.GetId()] {
				peer := a.liveLeader(ctx, log, n)
				alive[peer.GetId()] = peer != nil
			}
		}
	}
	for _, peer := range a.engine.Peers() {
		if ctx.Err() == nil || began.HeardAgain(peer.Id) || peer.Id == a.engine.Self().Id {
			alive[peer.Id] = true
		}
	}
	return alive
}

// liveLeader returns the leader of a partition once a majority has confirmed it, or nil.
func (a *API) liveLeader(ctx context.Context, log *engine.Log, n uint32) *pb.Peer {
	for ctx.Err() == nil {
		log = a.logs.Newest(log)
		p, _ := log.Partition(n)
		changed := p.Changed() // first, so that no change goes unnoticed
		leader := p.Leader().Peer
		switch {
		case !mayElect(log.ReplicasOf(n), a.engine.Peers()):
			return nil
		case !p.Stats().Remote:
			if err := p.ReadBarrier(ctx); err == nil {
				return p.Leader().Peer
			} else if a.logs.Newest(log) == log {
				return nil
			}
			continue // the replica may have moved away
		case leader != nil && !a.logs.RemoteStats(ctx, log, n).Unknown:
			return leader
		}
		select {
		case <-changed:
		case <-time.After(lookup.HandoverTime): // the leader may only have been slow
		case <-ctx.Done():
		}
	}
	return nil
}

// mayElect reports false if too few members of a placed partition are live. That may last for hours while the
// other partitions work, so no request must wait for it.
// A move may need a majority of the old members, and one of the new.
func mayElect(r engine.Replicas, live []*pb.Peer) bool {
	hasMajority := func(members []uint64) bool {
		down := slices.DeleteFunc(slices.Clone(members), func(id uint64) bool { return lookup.HasPeer(live, id) })
		return 2*len(down) < len(members)
	}
	old := slices.DeleteFunc(slices.Concat(r.Members, r.Leaving), func(id uint64) bool { return slices.Contains(r.Adding, id) })
	return !r.Placed || hasMajority(old) && hasMajority(r.Members)
}
