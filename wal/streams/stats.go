package streams

import (
	"cmp"
	"slices"
)

// Stats has the current state of a set, and counters since Open. [wal.Log.Stats] of [Set.Log] has
// those of the writes and syncs.
type Stats struct {
	Streams  int   // streams that the set has now
	Records  int64 // live records of all streams
	Bytes    int64 // of their data, after compression
	LogBytes int64 // of all segments, up to the end of their last records

	MovedRecords   uint64 // records that were copied to the end of the log
	MovedBytes     uint64 // of their data
	DamagedRecords uint64 // records that could not be moved, and are lost
	LostChanges    uint64 // changes that Open could not read, and has skipped because of Options.AcceptLoss

	// ReclaimErr is why the last background work has failed, or nil. The set tries again. Until
	// that succeeds, space may not come back. On a full disk, and for a minute after a change has found
	// no space, it also names a hold or an archive that keeps the oldest segments.
	//
	// If the set cannot move a record because of a bad sector or a missing key, ReclaimErr names the
	// streams, the file and the remedies.
	ReclaimErr error
}

// Stats returns the state and the counters as they are now. The first call may open the files of
// all segments.
func (s *Set) Stats() Stats {
	c := newCensus(s.log.Segments())
	size, _ := c.sum(0, len(c.segments))
	held := s.heldError()
	_, stuck := s.oldestStuck()
	s.look()
	defer s.mu.Unlock()
	t := &s.mu.table
	return Stats{Streams: len(t.byID), Records: t.records, Bytes: t.bytes, LogBytes: size,
		MovedRecords: s.cleaner.moved.Load(), MovedBytes: s.cleaner.movedBytes.Load(),
		DamagedRecords: s.cleaner.damaged.Load(), LostChanges: t.lost, ReclaimErr: cmp.Or(stuck, held, s.mu.cleanErr)}
}

// Usage says how much of the log a stream takes.
type Usage struct {
	Name    string // of the stream
	Records int64  // live records
	Bytes   int64  // of their data, after compression

	// Oldest is the lowest position of these records, or 0 if the log has none of them. Holds is
	// the number of bytes in the segment of that position and in all later ones. The set cannot
	// drop them until it has moved that record, or the stream has dropped it.
	Oldest LSN
	Holds  int64

	// Lost counts the live records that were damaged, and whose segment the set has dropped. Copies of
	// the set fail until the stream has dropped them too, or until an Open with Options.AcceptLoss.
	Lost int64
}

// Usage describes all streams. Those with the oldest records come first, and empty ones last. It
// looks at the position of every live record, in memory.
func (s *Set) Usage() []Usage {
	c, first := newCensus(s.log.Segments()), s.log.FirstLSN()
	all := s.Streams() // after first, so the table has the moves that came before that truncation
	holds := make([]int64, len(c.segments)+1)
	for i, segment := range slices.Backward(c.segments) {
		holds[i] = holds[i+1] + segment.size
	}
	list := make([]Usage, len(all))
	for i, st := range all {
		u := &list[i]
		u.Name = st.name
		for r := range s.runs(all[i : i+1]) {
			for _, p := range r.places {
				u.Records, u.Bytes = u.Records+1, u.Bytes+int64(p.Size)
				if p.Pos != 0 && p.Pos < first {
					u.Lost++
				}
				if p.Pos >= first && (u.Oldest == 0 || p.Pos < u.Oldest) {
					u.Oldest = p.Pos
				}
			}
		}
		if u.Oldest != 0 && len(c.segments) > 0 {
			u.Holds = holds[c.find(u.Oldest, 0)]
		}
	}
	slices.SortStableFunc(list, func(a, b Usage) int { return cmp.Compare(a.Oldest-1, b.Oldest-1) }) // 0 wraps around
	return list
}
