package supply

import "sync/atomic"

// live estimates the live data, of the records since Open. The leader owns it.
type live struct {
	records       uint64
	bytes, before int64        // now, and before the last truncation
	segment       atomic.Int64 // the size for a segment that follows from them, in bytes
}

// Wrote notes a group of size bytes with added records, after which the log has that many records.
// Only the leader may call it.
func (s *Supply) Wrote(size int64, added, records uint64) {
	l := &s.live
	if kept := records - added; kept < l.records { // the dropped records count as of average size
		l.before, l.bytes = l.bytes, int64(float64(l.bytes)*float64(kept)/float64(l.records))
	}
	l.records = records
	if added > 0 {
		l.bytes += size
	}
	s.noteUnawaited(size)
	l.segment.Store(s.segmentForLive())
	s.unreviewed += size
	if s.unreviewed >= reviewEvery {
		s.Review()
	}
}

// segmentForLive returns the size for a segment that suits the live data. Dropped records of a lazy log stay away from the disk
// only if their whole segment goes. So such a log has several segments for its live data, once it drops records.
func (s *Supply) segmentForLive() int64 {
	most := max(s.live.bytes, s.live.before) // a log that is emptied at each snapshot fills again
	if s.lazy && s.live.before > 0 && !s.syncsOften.Load() {
		return most / lazyShare
	}
	return growth * most
}

const (
	lazyShare     = 4        // a segment of a lazy log takes this part of the live data
	leastPatience = 32 << 20 // bytes
)

// Patience returns how many bytes of ended segments a lazy log leaves unsynced, since a truncation may soon drop them. If
// the log keeps its records for many segments, the result is 0. Only the leader may call it.
func (s *Supply) Patience() int64 {
	if s.live.before > lazyShare*s.most {
		return 0
	}
	return max(leastPatience, growth*s.live.before)
}
