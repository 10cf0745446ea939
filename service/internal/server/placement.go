package server

import (
	"context"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/engine"
)

func (a api) Rebalance(ctx context.Context, req *pb.RebalanceRequest) (*pb.MoveList, error) {
	return a.moves(ctx, auth.Cluster, func(p engine.Placement, ctx context.Context) (*pb.MoveList, error) {
		list, err := p.Rebalance(ctx, req)
		callOf(ctx).logChange(err, "rebalance", "drain", req.Drain, "remove", req.Remove, "bytes_per_second", req.BytesPerSecond, "dry_run", req.DryRun, "moves", len(list.GetMoves()))
		return list, err
	})
}

func (a api) ListMoves(ctx context.Context, _ *pb.ListMovesRequest) (*pb.MoveList, error) {
	return a.moves(ctx, auth.Monitor, engine.Placement.Moves)
}

func (a api) CancelMoves(ctx context.Context, _ *pb.CancelMovesRequest) (*pb.MoveList, error) {
	return a.moves(ctx, auth.Cluster, func(p engine.Placement, ctx context.Context) (*pb.MoveList, error) {
		list, err := p.CancelMoves(ctx)
		callOf(ctx).logChange(err, "cancel moves")
		return list, err
	})
}

// moves checks the caller's right, and runs do. A move in a log that the caller may not see loses
// its name. It stays in the list, since the caller waits for it too.
func (a api) moves(ctx context.Context, action auth.Action, do func(engine.Placement, context.Context) (*pb.MoveList, error)) (*pb.MoveList, error) {
	c := callOf(ctx)
	if err := c.allow(action, ""); err != nil {
		return nil, err
	}
	list, err := do(engine.PlacementOf(a.config.Engine), ctx)
	for _, m := range list.GetMoves() {
		if !a.config.Guard.Sees(c.principal, m.Log) {
			m.Log, m.Partition = "", 0
		}
	}
	return list, err
}
