package commit

import (
	"cmp"
	"context"

	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/wal/internal/supply"
	"github.com/tidemark/tidemark/wal/internal/tail"
)

// Upkeep has the calls that change the files of a log, and no record. They are no appends. Each borrows the lead from the
// Line, which writes the earlier appends first. Its methods are safe for concurrent use.
type Upkeep struct{ line *Line }

// Upkeep returns the Upkeep of the log.
func (l *Line) Upkeep() Upkeep { return Upkeep{l} }

// Until returns the result of work. If ctx ends first, Until returns its error, and work goes on. Close waits for it.
func (u Upkeep) Until(ctx context.Context, work func() error) error {
	return u.line.detached.Do(ctx, work)
}

// Rotate ends the newest segment and begins another, unless the newest is empty: see [tail.Tail.Used]. It returns once
// all earlier appends are durable. After ErrNoSpace or ErrNotReady the segment goes on.
func (u Upkeep) Rotate() error {
	if !u.line.Relaxed {
		return u.line.leadAndSync(func(t *tail.Tail, _ *tail.Request) error { return t.Rotate(t.Used()) })
	}
	var used uint64
	err := u.line.lead(func(t *tail.Tail) error {
		used = t.Used()
		return nil
	})
	if err != nil {
		return err
	}
	if used != 0 {
		u.line.supply.MakeNow() // without the lead, so that appends go on
	}
	return u.line.leadAndSync(func(t *tail.Tail, _ *tail.Request) error { return t.Rotate(used) })
}

// Image returns the FRONT of a copy with all earlier appends, once they are durable. If the active
// segment has records, Image ends it as Rotate does, and returns the same errors.
func (u Upkeep) Image() (img frontfile.Front, err error) {
	needs := false
	err = u.line.lead(func(t *tail.Tail) error {
		needs = t.NeedsSegment()
		return nil
	})
	if err != nil {
		return img, err
	}
	if needs {
		u.line.supply.MakeNow() // without the lead, so that appends go on
	}
	err = u.line.leadAndSync(func(t *tail.Tail, _ *tail.Request) (err error) {
		img, err = t.Image()
		return err
	})
	return img, err
}

// Sweep drops the segments that only a [chain.SegmentHold] has needed, and no longer does.
func (u Upkeep) Sweep() error { return u.line.leadAndSync((*tail.Tail).Sweep) }

// Reclaim sweeps, and replaces a newest segment without live records by a small one. Then it begins to delete the unused
// files: see [Upkeep.AwaitRemovals]. The records before needed count as not live, but stay. No error loses a record.
func (u Upkeep) Reclaim(needed LSN) error {
	err := u.Sweep() // first, since a new segment may need that space
	if err == nil {
		err = u.replaceNewest(needed)
	}
	return cmp.Or(err, u.line.lead(func(t *tail.Tail) error {
		t.Supply().DeleteUnused()
		return nil
	}))
}

// replaceNewest sweeps only once the new segment is durable.
func (u Upkeep) replaceNewest(needed LSN) error {
	replaced := false
	err := u.line.leadAndSync(func(t *tail.Tail, _ *tail.Request) (err error) {
		replaced, err = t.ReplaceNewest(needed)
		return err
	})
	if err != nil || !replaced {
		return err
	}
	return u.Sweep()
}

// AwaitRemovals returns once the files of the segments that the log has dropped so far are removed, or ctx has ended. It does
// not wait for a checkpoint that keeps them.
func (u Upkeep) AwaitRemovals(ctx context.Context) error { return u.line.supply.AwaitRemovals(ctx) }

// WithRoom calls f, which needs space beside the log. If the disk is full, WithRoom deletes the files that the
// log has dropped or keeps for reuse, and calls f again. Appends wait meanwhile.
func (u Upkeep) WithRoom(f func() error) error {
	return u.line.lead(func(*tail.Tail) error { return u.line.supply.WithRoom(f) })
}

// Room is [supply.Supply.Room]. Appends wait meanwhile.
func (u Upkeep) Room() (room supply.Room, err error) {
	_ = u.line.leadAndSync(func(t *tail.Tail, _ *tail.Request) error { return t.EndKilled() }) // then there is less room
	failed := u.line.lead(func(t *tail.Tail) error {
		room, err = t.Room()
		return nil
	})
	return room, cmp.Or(failed, err)
}

// Supply returns the supply, for its methods that need no lead.
func (u Upkeep) Supply() *supply.Supply { return u.line.supply }
