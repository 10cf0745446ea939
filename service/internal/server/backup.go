package server

import (
	"context"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/backup"
	"github.com/tidemark/tidemark/service/internal/budget"
)

// backupCost is about the memory of a piece: its entries, their message, and its encrypted form.
const backupCost = 3 * backup.PieceSize

func (a api) ReadBackup(ctx context.Context, req *pb.ReadBackupRequest) (*pb.BackupPiece, error) {
	c := callOf(ctx)
	if err := c.allow(auth.Backup, ""); err != nil {
		return nil, err
	} else if err := a.readRate.Take(ctx, c.out.Caller, 0, a.answers.Patience); err != nil {
		return nil, err
	} else if err := c.out.Reserve(ctx, min(backupCost, a.answers.Limit/4), budget.TwoThirds); err != nil {
		return nil, err
	}
	piece, err := a.config.Engine.ReadBackup(ctx, req)
	if err != nil {
		return nil, err
	}
	a.readRate.Charge(c.out.Caller, len(piece.Data))
	if len(piece.Cursor) == 0 && !piece.Incomplete { // the request shows that the caller has stored all pieces
		a.metrics.backedUp.Set(float64(piece.AsOfMs) / 1000)
	}
	return piece, nil
}
