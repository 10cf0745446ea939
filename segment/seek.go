package segment

import (
	"math"

	"github.com/tidemark/tidemark/index"
)

// This file begins scans at a record, with the help of an index.

// An index has an entry for the first record after each [index.Step] bytes. So only the last record before an entry can be
// large, and the entry says about where it ends. One read takes all of it, since the kernel reads far ahead after a second one.
//
// Metas may lie between that record and the entry. So if the entry is more than readMax bytes away, the first read only finds
// the record's length.
const (
	readMin   = 512
	readSmall = index.Step + readMin // enough for the records before the last one
	readMax   = 4<<20 + 64<<10
	readNext  = 4 << 10 // the least that a scan reads when it goes on after a guess
)

// Guess guesses where record lsn is, and reads only that. If it returns true, Frame returns the
// record, and Next goes on after it. Otherwise the caller must start the scan again. Guess reads
// nothing at or after limit.
func (s *Scanner) Guess(f *File, x *index.Index, lsn LSN, limit int64) bool {
	ordinal := uint32(lsn - f.First.Base)
	at, next, ok := x.Find(ordinal)
	if !ok {
		return false
	}
	off, size := uniform(at, next, ordinal)
	if size == 0 || off+size > limit {
		return false
	}
	s.seek(f, limit, off, lsn, size)
	found := s.Next() == StepFrame && s.frame.LSN == lsn
	s.chunk = max(s.chunk, readNext)
	return found
}

// StartBy begins a scan at record lsn. It reads little at first. If x does not say where to look
// before limit, StartBy returns false. If there is damage on the way to the record, Next returns
// StepEnd.
func (s *Scanner) StartBy(f *File, x *index.Index, lsn LSN, limit int64) bool {
	base := f.First.Base
	ordinal := uint32(lsn - base)
	at, next, ok := x.Find(ordinal)
	if !ok || at.Off >= limit {
		return false
	}
	s.seek(f, limit, at.Off, base+LSN(at.Ordinal), reach(at, next, ordinal, limit))
	s.skipTo(lsn)
	return true
}

// seek is StartAt for a caller that may need only these size bytes. The scan does not read ahead of them.
func (s *Scanner) seek(f *File, limit, off int64, lsn LSN, size int64) {
	s.StartAt(f, limit, off, lsn, size)
	s.bufOff = off // so that fill sees no skipped bytes, and reads all at once
	s.aheadFrom = off + size
}

// uniform guesses where a record begins, and its size with the bytes up to the next one. The guess
// is right if all records between the two entries of the index have one size, and share a group or
// have a group each. The checksum of the frame proves it. size is 0 if there is no guess.
func uniform(at, next index.Entry, ordinal uint32) (off, size int64) {
	span, n := next.Off-at.Off, int64(next.Ordinal-at.Ordinal)
	if next.Off == math.MaxInt64 || span%(8*n) != 0 || span > readMax || span-span/n > index.Step {
		return 0, 0
	}
	return at.Off + int64(ordinal-at.Ordinal)*(span/n), span / n
}

// reach returns how many bytes to read at first from the entry at on. That is enough for the
// record, and some more, if the records before it are no larger than those after it.
func reach(at, next index.Entry, ordinal uint32, limit int64) int64 {
	span := min(next.Off, limit) - at.Off
	if next.Off == math.MaxInt64 {
		return min(max(readMin, span), readSmall)
	}
	if ordinal+1 == next.Ordinal && span <= readMax {
		return max(readMin, span)
	}
	part := float64(ordinal-at.Ordinal+1) / float64(next.Ordinal-at.Ordinal)
	return max(readMin, min(span, int64(part*float64(span))+readMin/2, readSmall))
}
