package segment

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"
)

// This file takes a scan past the records that a truncation at the front has dropped. Section 11.

// Outline says where the newest frames of a segment are.
type Outline struct {
	End  int64 // offset after the last frame, or after its group
	Meta int64 // offset of the last meta; 0: the segment has none
}

// Skip is a place in a segment before which all records are dropped. FRONT keeps it as a hint. The zero value is of no segment.
type Skip struct {
	Off int64  // of record LSN, or of the group that follows record LSN-1
	LSN LSN    // at most the first LSN of the log
	Sum uint64 // of the other fields and the segment's salt

	Outline // when the Skip was made; zero: the segment was not the newest one
}

// Of returns k for the segment with the header h.
func (k Skip) Of(h Header) Skip {
	b := make([]byte, 0, 40)
	for _, word := range []uint64{h.Salt, uint64(k.Off), uint64(k.LSN), uint64(k.End), uint64(k.Meta)} {
		b = binary.LittleEndian.AppendUint64(b, word)
	}
	k.Sum = xxhash.Sum64(b)
	return k
}

// Fits reports whether a scan of f up to limit can begin at k, in a log that begins with record first.
func (k Skip) Fits(f *File, limit int64, first LSN) bool {
	inRange := HeaderSize < k.Off && k.Off <= limit && k.Off%8 == 0 && 0 <= k.Meta && k.Meta < limit
	return inRange && f.First.Base <= k.LSN && k.LSN <= first && k == k.Of(f.Header)
}

// PassDropped continues a scan that has ended at damage, if that has cost only records before first. Otherwise the scan stays
// as it is, or ends with a read error. end is the LSN after the last record below the limit; 0: not known.
//
// mayHideMeta says that the damaged bytes may have had a meta. If they may have had the header of a group, Chain returns 0
// until the next header.
func (s *Scanner) PassDropped(first, end LSN) (passed, mayHideMeta bool) {
	if !s.ended || s.stop.Kind != StopInvalid || s.next == 0 || s.next >= first {
		return false, false
	}
	if s.stop.Off >= s.limit { // nothing is left to pass: a truncation at the back may end a segment within a group
		return false, false
	}
	groupEnd, inGroup := s.GroupEnd()
	mayHideMeta = s.group.Frames > s.group.Records
	if inGroup && s.stop.Off > s.begin {
		mayHideMeta = s.left > s.group.Records-s.records
	}
	if !mayHideMeta && s.group.End() <= first && s.PassGroup() {
		return true, false
	}
	if !s.resumeBy(first, end) {
		return false, false
	}
	if s.off > groupEnd {
		s.chain = 0
		mayHideMeta = true
	}
	return true, mayHideMeta
}

// resumeBy is Resume, if that skips no record from first on. It also moves to the limit if the records end before first.
func (s *Scanner) resumeBy(first, end LSN) bool {
	before := *s
	switch {
	case s.Resume():
		if !s.loose {
			s.next = s.search.ahead.base
		}
	case s.stop.Kind == StopRead:
		return false
	default:
		s.stop, s.ended = Stop{}, false
		s.off, s.next, s.loose = s.limit, end, false
	}
	if before.next <= s.next && max(s.next, s.search.most) <= first {
		return true
	}
	s.ahead.Forget()
	before.own, before.ahead = s.own, s.ahead
	before.buf, before.bufOff = nil, before.off
	*s = before
	return false
}
