package engine

import (
	"cmp"
	"context"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/backup"
	"github.com/tidemark/tidemark/service/internal/engine/internal/export"
	"github.com/tidemark/tidemark/service/internal/engine/internal/restore"
	"github.com/tidemark/tidemark/wal/archive"
)

// ReadBackup returns the next piece of a backup: see backup.proto. It changes nothing. A member first
// asks a majority, and gets the partitions that it lacks from other members.
// If the cursor is of another cluster, or differs in its encryption, the reason is Conflict.
func (e *Engine) ReadBackup(ctx context.Context, req *pb.ReadBackupRequest) (*pb.BackupPiece, error) {
	began := time.Now()
	if err := e.Barrier(ctx); err != nil {
		return nil, err
	}
	var others export.Members
	if e.member != nil {
		others = e.member
	}
	return export.Read(ctx, e.logs, others, req, began, cmp.Or(e.options.BackupPieceSize, backup.PieceSize))
}

// The fields of these types are documented where they are declared.
type (
	RestoreOptions = restore.Options // the options of [Restore]
	Restored       = restore.Result  // describes a restored directory
	ShortPartition = restore.Short   // a restored partition that may lack records
)

// Restore makes the data directory of a single server from the backup in a store, and returns once it
// is durable. [Cluster].Bootstrap can found a cluster on it.
//
// The records keep their offsets. The server has a new id, and so has each log. Groups keep their
// offsets, and lose their members. Named and transactional producers are fenced, and each
// transaction is committed or aborted in all its partitions. If the caller is root, the owner of the directory gets the files.
//
// After an error the directory is empty. After a crash [Open] refuses it. If a piece is damaged or
// missing, the reason is Corrupt. If the codec lacks a key, the error is wal.ErrKey.
func Restore(ctx context.Context, from archive.Store, options RestoreOptions) (Restored, error) {
	return restore.Run(ctx, from, options)
}
