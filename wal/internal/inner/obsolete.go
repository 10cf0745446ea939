package inner

import (
	"slices"

	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/chain"
)

// This file gives space back. The owner says which records it no longer needs, and the log decides about the files. All
// methods require a writable log, except for AwaitsCopy and HasSpent.

// Load is the situation of a log's owner. It decides how many syncs space is worth.
type Load uint8

// The loads. They differ only if the owner needs no record at all.
const (
	Busy     Load = iota // more appends follow, and will use the newest segment
	Idle                 // a small segment replaces the newest one, if that frees idleGain bytes
	DiskFull             // it does so for any gain
)

const idleGain = 1 << 20 // bytes

// Obsolete says that the owner needs no record before first. A truncation takes syncs, so the log drops those records only
// if that frees space. They may still be there after Obsolete, and after a crash. The errors are those of wal.Log.Reclaim.
func (l *Log) Obsolete(first segment.LSN, load Load) error {
	emptied := l.replacesNewest(first, load)
	if emptied || l.FreesSegment(first) || l.HasUnneeded() || l.unheld(first) < first { // walctl shows a hold that stops a truncation
		if err := l.TruncateFront(max(first, l.chain.First.Load())); err != nil {
			return err
		}
	}
	if !emptied {
		return nil
	}
	return l.Reclaim(first)
}

// MayFree reports whether a later Obsolete with the same record may free space: in an idle log, or once a hold has moved.
func (l *Log) MayFree(first segment.LSN) bool {
	return l.FreesSegment(first) || l.HasSpent() || l.unheld(first) < first || l.replacesNewest(first, Idle)
}

// FreesSegment reports whether Obsolete would drop a segment, at once or when each [Source] has released it. It writes
// nothing, and waits for no append. It may read the heads of segments. One that it cannot read counts as needed if it may
// have record first.
func (l *Log) FreesSegment(first segment.LSN) bool {
	list := *l.chain.List()
	if len(list) == 0 {
		return false
	}
	at, _ := list.At(l.unheld(first)) // after an error, at is still not above the segment of that record
	return at > len(l.chain.Spent())
}

// unheld returns first, or the record of the oldest hold if that is earlier.
func (l *Log) unheld(first segment.LSN) segment.LSN {
	if holds := l.line.Holds(); len(holds) > 0 {
		return min(first, holds[0].LSN)
	}
	return first
}

// replacesNewest reports whether a small segment should replace the newest one.
func (l *Log) replacesNewest(first segment.LSN, load Load) bool {
	list := *l.chain.List()
	if load == Busy || len(list) == 0 || first <= l.chain.Last.Load() {
		return false
	}
	var gain int64 // bytes, roughly
	newest := list[len(list)-1]
	if newest.MayBeginBefore(first) {
		gain = newest.End.Load()
	}
	if l.line.Upkeep().Supply().HasGrown(newest.Room()) { // the room of Options.FirstSegmentSize is wanted
		gain = max(gain, newest.Room())
	}
	return gain >= idleGain || load == DiskFull && gain > 0
}

// HasSpent reports whether the log still has a segment that lies before its first record.
func (l *Log) HasSpent() bool { return len(l.chain.Spent()) > 0 }

// AwaitsCopy reports whether the log has its oldest segment only because a [Source] has not released it.
func (l *Log) AwaitsCopy() bool {
	spent, list := l.chain.Spent(), *l.chain.List()
	return len(spent) > 0 && slices.ContainsFunc(l.chain.Holds.All(), func(h *chain.SegmentHold) bool { return h.From(list) == 0 })
}

// HasUnneeded reports whether nothing needs the oldest segment. Reclaim or any TruncateFront would drop it.
func (l *Log) HasUnneeded() bool { return l.HasSpent() && !l.AwaitsCopy() }

// TruncateFront is wal.Log.TruncateFront.
func (l *Log) TruncateFront(first segment.LSN) error {
	err := l.line.TruncateFront(first)
	if err == nil {
		l.holds.Truncated(first)
	}
	return err
}

// TruncateSaved is wal.Log.TruncateSaved.
func (l *Log) TruncateSaved(first segment.LSN) error {
	err := l.line.TruncateSaved(first)
	if err == nil {
		l.holds.Truncated(first)
	}
	return err
}

// Reclaim is wal.Log.Reclaim, but does not wait until the files are deleted. An append that needs their space does.
// The owner needs no record before first. If a hold keeps such records in the newest segment, Reclaim still ends that.
func (l *Log) Reclaim(first segment.LSN) error {
	defer l.holds.Released()
	return l.line.Upkeep().Reclaim(first)
}
