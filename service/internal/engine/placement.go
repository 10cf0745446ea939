package engine

import (
	"context"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/single"
)

// Placement has the calls that concern the members of partitions: see also Log.Replicas. A change
// returns once it is durable, and the cluster then moves the partitions.
type Placement struct{ e *Engine }

// PlacementOf returns the placement of an engine.
func PlacementOf(e *Engine) Placement { return Placement{e} }

// Err returns nil if a partition may be on only some members. Otherwise all changes fail with it. Its reason
// is Unsupported on a single server, and Invalid with manual elections.
func (p Placement) Err() error {
	if p.e.member == nil {
		return single.ErrAlone
	}
	return p.e.member.Planner.MayPlace()
}

// DefaultFactor returns Cluster.ReplicationFactor, or 0 on a single server.
func (p Placement) DefaultFactor() int {
	if p.e.member == nil {
		return 0
	}
	return p.e.member.Options.ReplicationFactor
}

// Rebalance gives each partition its replication factor, and evens out the racks, the replicas and the
// preferred leaders. It plans from the state after all present moves, and returns all moves. It first takes
// replicas from the members that lack room. It empties learners and drained members, if enough others are left.
// The replicas of other members that are down stay where they are.
//
// A drain whose copies do not fit fails with the reason NoSpace.
func (p Placement) Rebalance(ctx context.Context, req *pb.RebalanceRequest) (*pb.MoveList, error) {
	if p.e.member == nil {
		return nil, single.ErrAlone
	}
	return p.e.member.Planner.Rebalance(ctx, req)
}

// Moves returns the moves and the repairs that run or wait. It works without a majority.
func (p Placement) Moves(ctx context.Context) (*pb.MoveList, error) {
	if p.e.member == nil {
		return nil, single.ErrAlone
	}
	return p.e.member.Planner.Moves(ctx)
}

// CancelMoves sends the moving partitions back, ends each drain, and counts both. It returns the moves that are left.
func (p Placement) CancelMoves(ctx context.Context) (*pb.MoveList, error) {
	if p.e.member == nil {
		return nil, single.ErrAlone
	}
	return p.e.member.Planner.CancelMoves(ctx)
}

// Assign moves partitions to the given members, or cancels their moves. It returns a result for each
// assignment: nil, [ErrNoMove], or an error with the reason NoSuchLog or Invalid. A partition keeps the number of
// replicas that it gets here, until its log gets another replication factor.
func (p Placement) Assign(ctx context.Context, all []Assignment) (results []error, err error) {
	if p.e.member == nil {
		return nil, single.ErrAlone
	}
	return p.e.member.Planner.Assign(ctx, all)
}

// ElectPreferred asks the preferred leaders of some partitions to lead, also after a transfer. It returns when
// those that can do so lead, or after a few seconds. Partition.Leader has the outcome. The partitions must exist.
func (p Placement) ElectPreferred(ctx context.Context, partitions map[*Log][]uint32) error {
	if p.e.member == nil {
		return single.ErrAlone
	}
	return p.e.member.Planner.ElectPreferred(ctx, partitions)
}

// Refresh gets the Stats of the remote partitions of some logs, with one call for each member. want
// chooses the partitions; nil means all. With barrier, the offsets include each append that has succeeded
// before the call. If no member answers for a partition before ctx ends, its Stats.Unknown is set.
func (p Placement) Refresh(ctx context.Context, logs []*Log, want func(log *Log, partition uint32) bool, barrier bool) {
	if p.e.member != nil {
		p.e.member.Prober.Refresh(ctx, logs, want, barrier)
	}
}
