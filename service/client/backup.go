package client

import (
	"context"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// ReadBackup returns the next piece of a backup, for "tidemark backup". backup.proto describes the
// messages. The call changes nothing, and needs the right "backup".
func (c *Client) ReadBackup(ctx context.Context, req *pb.ReadBackupRequest) (*pb.BackupPiece, error) {
	return query(ctx, c, anyMember, (*server).ReadBackup, req)
}
