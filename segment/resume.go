package segment

import (
	"encoding/binary"
	"math"

	"github.com/cespare/xxhash/v2"
)

// This file continues a scan after damage, wherever the damage is, to find the records after it.

// landmark is the next header after damage. Its base limits the LSNs of the frames before it.
type landmark struct {
	off    int64 // the limit of the scan if there is no header
	base   LSN   // 0: not known
	header bool
}

// search is the state of a scan that has passed damage.
type search struct {
	first, end LSN // see Between

	ahead landmark
	most  LSN   // 0, or s.next is only the least that the LSN of the next record can be, and most the highest
	spent int64 // bytes that were hashed in vain
}

// searchEffort bounds how often, on average, [Scanner.Resume] hashes a byte in vain. A file can
// be made so that each of its bytes looks like the beginning of a frame.
const searchEffort = 64

// Between tells Resume that the first record of the scan has the LSN first, and that end follows
// the last one. 0: not known. Call it after Start.
func (s *Scanner) Between(first, end LSN) { s.search.first, s.search.end = first, end }

// Resume continues a scan that has ended at bytes that do not verify. It goes on at the next header
// or frame that verifies, and reports whether there is one before the limit. After that the scan
// takes a group even if it does not follow the one before it. [Scanner.NextLSN] then says how many
// records are lost, unless the next frame is a meta.
//
// A frame verifies only with its LSN. Resume does not know how many records were lost before a
// frame. But each of them takes 16 bytes at least, and the next header has a higher LSN. So few
// LSNs are possible, and Resume tries them all.
func (s *Scanner) Resume() bool {
	if !s.ended || s.stop.Kind != StopInvalid {
		return false
	}
	begins := s.next == 0 && s.off == HeaderSize // so s.search.first may be much too low
	if begins {
		s.next = s.search.first
	}
	from, least, most := s.off, s.next, max(s.next, s.search.most)
	s.stop, s.ended, s.inGroup, s.chained, s.durable = Stop{}, false, false, false, 0
	if s.search.ahead.off <= from {
		s.search.ahead = s.landmark(from)
	}
	ahead := s.search.ahead
	if least != 0 && s.skipOne(from, ahead.off, least) {
		return true
	}
	for p := from; p+FrameHeaderSize <= ahead.off && !s.ended; p += 8 {
		lsns := span{least, most + LSN((p-from)/FrameHeaderSize)}
		if least == 0 || begins && ahead.base != 0 { // count back from the next header or the end
			lsns = span{max(least, ahead.base-min(ahead.base, LSN((ahead.off-p)/FrameHeaderSize))), ahead.base}
		}
		if ahead.base != 0 {
			lsns.last = min(lsns.last, ahead.base)
		}
		if s.findFrame(p, ahead.off, lsns) {
			return true
		}
	}
	switch {
	case s.ended: // the file could not be read
		return false
	case !ahead.header:
		s.end(Stop{Kind: StopInvalid, Off: from, Err: &CorruptError{Path: s.file.Path, Offset: from, LSN: least, Reason: "nothing verifies from here on"}})
		return false
	}
	s.off, s.next, s.loose, s.search.most = ahead.off, 0, false, 0
	return true
}

// skipOne moves past the frame at off, if its length is right and a frame follows that verifies.
// next is the LSN that a record at off has.
func (s *Scanner) skipOne(off, bound int64, next LSN) bool {
	if off+FrameHeaderSize > bound {
		return false
	}
	b := s.window(off, FrameHeaderSize)
	if b == nil || isGroup(b) {
		return false
	}
	return s.findFrame(off+frameSize(int64(binary.LittleEndian.Uint32(b[frmLength:]))), bound, span{next, next + 1})
}

// span is a range of LSNs, both ends included.
type span struct{ first, last LSN }

// raisedBy returns the first LSN of the segment, if frame is its opening and names a higher one than
// lsns has. That happens if the segment before is lost.
func (lsns span) raisedBy(frame []byte) span {
	if Type(frame[frmType]) != typeOpening || len(frame) < FrameHeaderSize+openingSize {
		return lsns
	}
	if last := LSN(binary.LittleEndian.Uint64(frame[FrameHeaderSize+opnLast:])); last != 0 && lsns.last <= last && last < math.MaxUint64-1 {
		return span{last + 1, last + 1}
	}
	return lsns
}

// findFrame moves to the frame at p if there is one that verifies and ends by bound. lsns are those
// that its record can have or, if it is no record, the next one.
func (s *Scanner) findFrame(p, bound int64, lsns span) bool {
	b, hash := s.likelyFrame(p, bound)
	if b == nil {
		return false
	}
	want, salt := binary.LittleEndian.Uint64(b[frmSum:]), s.file.Header.Salt
	if Type(b[frmType]) != TypeRecord {
		if frameSum(b, salt, p, 0, hash) != want {
			s.search.spent += int64(len(b))
			return false
		}
		s.land(p, s.after(p+int64(len(b)), bound, lsns.raisedBy(b)))
		return true
	}
	if lsn := s.lsnOf(b, p, hash, lsns); lsn != 0 {
		s.land(p, span{lsn, lsn})
		return true
	}
	s.search.spent += int64(len(b)) + int64(lsns.last-min(lsns.first, lsns.last))*FrameHeaderSize
	return false
}

// lsnOf returns the one of lsns with which the record b at p verifies, or 0. hash is that of its data.
func (s *Scanner) lsnOf(b []byte, p int64, hash uint64, lsns span) LSN {
	want := binary.LittleEndian.Uint64(b[frmSum:])
	for lsn := max(lsns.first, 1); lsn != 0 && lsn <= lsns.last; lsn++ { // 0 follows the highest LSN
		if frameSum(b, s.file.Header.Salt, p, lsn, hash) == want {
			return lsn
		}
	}
	return 0
}

// likelyFrame returns the frame at p and the hash of its data, or nil if no frame that ends by
// bound can be there. It does not compare the checksum.
func (s *Scanner) likelyFrame(p, bound int64) (b []byte, hash uint64) {
	if p+FrameHeaderSize > bound {
		return nil, 0
	}
	if b = s.window(p, FrameHeaderSize); b == nil {
		return nil, 0
	}
	n, t := int64(binary.LittleEndian.Uint32(b[frmLength:])), Type(b[frmType])
	if t == 0 || t > typeIndex || newerFrame(b) != "" || n > MaxData || p+frameSize(n) > bound || s.search.spent > searchEffort*s.limit {
		return nil, 0
	}
	if b = s.window(p, frameSize(n)); b == nil || !allZero(b[FrameHeaderSize+n:]) {
		return nil, 0
	}
	return b, xxhash.Sum64(b[FrameHeaderSize:][:n])
}

// after returns the LSNs that the next record can have after a meta that ends at p: one, if a record
// or the next header follows, or else lsns.
func (s *Scanner) after(p, bound int64, lsns span) span {
	for {
		b, hash := s.likelyFrame(p, bound)
		if b == nil {
			if base := s.search.ahead.base; base != 0 && align(p, s.file.Header.Unit) == bound && allZero(s.window(p, bound-p)) {
				return span{base, base}
			}
			return lsns
		}
		if Type(b[frmType]) == TypeRecord {
			if lsn := s.lsnOf(b, p, hash, lsns); lsn != 0 {
				return span{lsn, lsn}
			}
			return lsns
		}
		if frameSum(b, s.file.Header.Salt, p, 0, hash) != binary.LittleEndian.Uint64(b[frmSum:]) {
			return lsns
		}
		p += int64(len(b))
	}
}

// land continues the scan at the frame at off. lsns are those that the next record can have.
func (s *Scanner) land(off int64, lsns span) {
	s.off, s.next, s.loose, s.search.most = off, lsns.first, true, 0
	if lsns.first < lsns.last {
		s.search.most = lsns.last
	}
}

// landmark returns the next header from off on that verifies, whatever is before it.
func (s *Scanner) landmark(off int64) landmark {
	chained, next, durable := s.chained, s.next, s.durable
	s.chained, s.next, s.durable = false, 0, 0
	at := s.off
	defer func() { s.off, s.chained, s.next, s.durable = at, chained, next, durable }()
	for s.off = off; s.off+GroupHeaderSize <= s.limit; s.off += 8 {
		b := s.window(s.off, GroupHeaderSize)
		if b == nil {
			break
		}
		if binary.LittleEndian.Uint16(b[grpMagic:]) != groupMagic {
			continue
		}
		g := decodeGroup(b)
		if groupSum(b, s.file.Header.Salt, s.off) == g.Sum && newerGroup(g) == "" && s.checkHeader(b, g) == "" {
			return landmark{s.off, g.Base, true}
		}
	}
	return landmark{off: s.limit, base: s.search.end}
}
