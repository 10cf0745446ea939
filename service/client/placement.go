package client

import (
	"context"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// The messages of moves. The files in service/proto describe their fields.
type (
	RebalanceRequest = pb.RebalanceRequest
	MoveList         = pb.MoveList
	Move             = pb.Move
	Cancelled        = pb.Cancelled
)

// Rebalance spreads the logs that have a replication factor evenly, or drains one member. It returns
// all moves once the plan is durable. The cluster then carries them out: see [Client.ListMoves].
// After UnknownOutcome, the caller can safely repeat it.
func (c *Client) Rebalance(ctx context.Context, plan *RebalanceRequest) (*MoveList, error) {
	return change(ctx, c, anyMember, (*server).Rebalance, plan)
}

// ListMoves returns the moves and the repairs that run or wait. A move has no Log if the caller has
// no right to that log.
func (c *Client) ListMoves(ctx context.Context) (*MoveList, error) {
	return query(ctx, c, anyMember, (*server).ListMoves, &pb.ListMovesRequest{})
}

// CancelMoves sends the moving partitions back, ends each drain, and returns the moves that are left.
// Repairs go on, and so do moves away from a removed member.
func (c *Client) CancelMoves(ctx context.Context) (*MoveList, error) {
	return change(ctx, c, anyMember, (*server).CancelMoves, &pb.CancelMovesRequest{})
}
