package client

import (
	"context"

	"connectrpc.com/connect/v2"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

// ReadBackup returns the next piece of a backup, for "tidemark backup". backup.proto describes the
// messages. The call changes nothing, and needs the right "backup".
func (c *Client) ReadBackup(ctx context.Context, req *pb.ReadBackupRequest) (*pb.BackupPiece, error) {
	piece, err := query(ctx, c, anyMember, (*server).ReadBackup, req)
	if reason.Of(err) == reason.None && connect.CodeOf(err) == connect.CodeUnimplemented {
		return nil, reason.New(reason.Unsupported, "the server is too old for backups, or is no Tidemark server: %v", err)
	}
	return piece, err
}
