package commit

import (
	"cmp"
	"context"

	"github.com/tidemark/tidemark/wal/internal/tail"
)

// This file gives back the space that no record needs.

// Sweep drops the segments that only a [chain.SegmentHold] has needed, and no longer does.
func (l *Line) Sweep() error { return l.leadAndSync((*tail.Tail).Sweep) }

// Reclaim sweeps, and replaces a newest segment without live records by a small one. Then it begins to delete the unused
// files: see [Line.AwaitRemovals]. The records before needed count as not live, but stay. No error loses a record.
func (l *Line) Reclaim(needed LSN) error {
	err := l.Sweep() // first, since a new segment may need that space
	if err == nil {
		err = l.replaceNewest(needed)
	}
	return cmp.Or(err, l.lead(func(t *tail.Tail) error {
		t.Supply().DeleteUnused()
		return nil
	}))
}

// replaceNewest sweeps only once the new segment is durable.
func (l *Line) replaceNewest(needed LSN) error {
	replaced := false
	err := l.leadAndSync(func(t *tail.Tail, _ *tail.Request) (err error) {
		replaced, err = t.ReplaceNewest(needed)
		return err
	})
	if err != nil || !replaced {
		return err
	}
	return l.Sweep()
}

// IsLarge reports whether Reclaim replaces a newest segment without records that has room for size bytes.
func (l *Line) IsLarge(size int64) bool { return l.supply.IsLarge(size) }

// AwaitRemovals returns once the files of the segments that the log has dropped so far are removed, or ctx has ended. It does
// not wait for a checkpoint that keeps them.
func (l *Line) AwaitRemovals(ctx context.Context) error { return l.supply.AwaitRemovals(ctx) }
