package inspect

import (
	"context"

	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/service/internal/entry"
)

// startAfterTrims returns the start offset that the committed trims after the checkpoint set, or 0. A trim follows
// the records that it drops, so the walk meets it too late. After a clean stop there is no such trim, and this reads nothing.
func (c *partitionCheck) startAfterTrims(ctx context.Context) (start uint64) {
	last := uint64(c.last)
	if c.group != nil {
		last = min(last, c.group.Commit)
	}
	if last <= uint64(c.saved.LSN) {
		return 0
	}
	// The walk reports all that cannot be read.
	for piece, err := range recovery.Rescue(recovery.Config{FS: c.directory.FS(), Dir: c.WALDir, Live: true}) {
		if ctx.Err() != nil || uint64(piece.LSN) > last {
			break
		}
		if err != nil || piece.Kind != recovery.PieceRecord || piece.LSN <= c.saved.LSN {
			continue
		}
		data, err := c.directory.Codec.DecodePiece(piece)
		if err != nil {
			continue
		}
		if e, err := entry.Decode(data); err == nil {
			start = max(start, e.Start())
		}
	}
	return start
}
