package commit

import (
	"cmp"
	"context"

	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/tail"
)

// This file has the calls that change files, and no record.

// Rotate ends the newest segment and begins another, unless the newest is empty: see [tail.Tail.Used]. It returns once
// all earlier appends are durable. After ErrNoSpace or ErrNotReady the segment goes on.
func (l *Line) Rotate() error {
	if !l.Relaxed {
		return l.leadAndSync(func(t *tail.Tail, _ *tail.Request) error { return t.Rotate(t.Used()) })
	}
	var used uint64
	err := l.lead(func(t *tail.Tail) error {
		used = t.Used()
		return nil
	})
	if err != nil {
		return err
	}
	if used != 0 {
		l.supply.MakeNow() // without the lead, so that appends go on
	}
	return l.leadAndSync(func(t *tail.Tail, _ *tail.Request) error { return t.Rotate(used) })
}

// Image returns the FRONT of a copy with all earlier appends, once they are durable. If the active
// segment has records, Image ends it as Rotate does, and returns the same errors.
func (l *Line) Image() (img segment.Front, err error) {
	needs := false
	err = l.lead(func(t *tail.Tail) error {
		needs = t.NeedsSegment()
		return nil
	})
	if err != nil {
		return img, err
	}
	if needs {
		l.supply.MakeNow() // without the lead, so that appends go on
	}
	err = l.leadAndSync(func(t *tail.Tail, _ *tail.Request) (err error) {
		img, err = t.Image()
		return err
	})
	return img, err
}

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

// WithRoom calls f, which needs space beside the log. If the disk is full, WithRoom deletes the files that the
// log has dropped or keeps for reuse, and calls f again. Appends wait meanwhile.
func (l *Line) WithRoom(f func() error) error {
	return l.lead(func(*tail.Tail) error { return l.supply.WithRoom(f) })
}
