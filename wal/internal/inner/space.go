package inner

import (
	"github.com/tidemark/tidemark/segment"
)

// This file measures the space of a log, and keeps space free beside it. The methods that keep it free require a writable log.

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
