package inner

import (
	"slices"

	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/chain"
)

// This file answers the owner of a log about space. The owner decides which records it needs, and when space is worth some
// syncs. The log decides about the files. The methods that free space or keep it free require a writable log.

// Reclaim is wal.Log.Reclaim, but does not wait until the files are deleted. An append that needs their space does.
// The owner needs no record before first. If a hold keeps such records in the newest segment, Reclaim still ends that.
func (l *Log) Reclaim(first segment.LSN) error {
	defer l.holds.Released()
	return l.line.Upkeep().Reclaim(first)
}

// Gain says what the log could give back if it began with a certain record.
type Gain struct {
	Segments bool  // TruncateFront would drop a segment, at once or when each Source has released it
	Held     bool  // a hold would limit TruncateFront
	Uncopied bool  // see AwaitsCopy
	Released bool  // nothing needs the oldest segment: Reclaim or any TruncateFront would drop it
	Newest   int64 // if the owner needs no record: about how many bytes of the newest segment TruncateFront and Reclaim would free
}

// GainAt returns the gain of a log that begins with record first. It writes nothing, and waits for no append. It may read the
// heads of segments. One that it cannot read counts as needed if it may have record first.
func (l *Log) GainAt(first segment.LSN) (g Gain) {
	unheld := first
	if holds := l.line.Holds(); len(holds) > 0 {
		unheld = min(first, holds[0].LSN)
	}
	g.Held = unheld < first
	list := *l.chain.List()
	if len(list) == 0 {
		return g
	}
	at, _ := list.At(unheld) // after an error, at is still not above the segment of that record
	spent := len(l.chain.Spent())
	g.Segments = at > spent
	g.Uncopied = l.AwaitsCopy()
	g.Released = spent > 0 && !g.Uncopied
	if first <= l.chain.Last.Load() {
		return g
	}
	newest := list[len(list)-1]
	if newest.MayBeginBefore(first) {
		g.Newest = newest.End.Load()
	}
	if l.line.Upkeep().Supply().HasGrown(newest.Room()) { // the room of Options.FirstSegmentSize is wanted
		g.Newest = max(g.Newest, newest.Room())
	}
	return g
}

// AwaitsCopy reports whether the log has its oldest segment only because a [Source] has not released it.
func (l *Log) AwaitsCopy() bool {
	spent, list := l.chain.Spent(), *l.chain.List()
	return len(spent) > 0 && slices.ContainsFunc(l.chain.Holds.All(), func(h *chain.SegmentHold) bool { return h.From(list) == 0 })
}

// Size is the size of the records from one LSN on.
type Size struct {
	Bytes   int64 // without the heads and seals of the segments
	Unsure  int64 // the part of Bytes in unreadable segments that may lie before that record
	ReadErr error // not nil: the log has met a bad sector during the measurement, so Bytes may be too large
}

// SizeFrom measures the log from record lsn on. It reads that record, and the ends of the later segments. Damage and bad
// sectors make the result less exact, and are no errors.
func (l *Log) SizeFrom(lsn segment.LSN) (s Size, err error) {
	before, _ := l.chain.Sectors.Stats()
	s.Bytes, s.Unsure, err = l.chain.BytesFrom(lsn)
	if after, readErr := l.chain.Sectors.Stats(); after > before {
		s.ReadErr = readErr
	}
	return s, err
}

// WithRoom calls f, which needs space beside the log. If the disk is full, WithRoom deletes the files that the log has dropped
// or would reuse, and calls f again. Appends wait meanwhile. If the log has ended, WithRoom returns that without a call.
func (l *Log) WithRoom(f func() error) error { return l.line.Upkeep().WithRoom(f) }

// Room returns the bytes that the log can still write, with the space that it keeps free: in all, and in one append. It first
// deletes the files that the log has dropped, and appends wait meanwhile. If the free space is not known, the error is
// errors.ErrUnsupported.
func (l *Log) Room() (total, atOnce int64, err error) {
	room, err := l.line.Upkeep().Room()
	return room.Active + room.Next, max(room.Active, room.Next), err
}

// RaiseKeepFree makes records leave need(free) bytes of the disk free, if that is more than a positive Options.KeepFree. The
// log asks at each new segment, after each MiB, and before it refuses an append. need may call only SegmentBytes and LastLSN.
func (l *Log) RaiseKeepFree(need func(free int64) int64) {
	l.line.Upkeep().Supply().RaiseKeepFree(need)
}

// SuspendRaise undoes RaiseKeepFree until the call of resume. It is for appends that let the owner free space.
func (l *Log) SuspendRaise() (resume func()) { return l.line.Upkeep().Supply().SuspendRaise() }

// KeepFreeAt returns the bytes that records must leave free, on a disk with so many free bytes.
func (l *Log) KeepFreeAt(free int64) int64 { return l.line.Upkeep().Supply().KeepFreeAt(free) }

// SegmentBytes returns the bytes in the largest segment, and in all. It takes no lock and reads no file, so it leaves out the
// segments that nothing has read since Open.
func (l *Log) SegmentBytes() (largest, total int64) {
	for _, s := range *l.chain.List() {
		end := s.End.Load()
		largest = max(largest, end)
		total += end
	}
	return largest, total
}
