package segment

import (
	"cmp"
	"encoding/binary"
)

// This file has the parts of a scan that skip bytes.

// skipTo moves to record lsn and verifies nothing before it. It skips groups by their headers, and
// frames by their lengths. If a length is wrong, the record that it finds does not verify, since
// the checksum covers the LSN. skipTo returns false if the scan has ended.
func (s *Scanner) skipTo(lsn LSN) bool {
	s.inGroup, s.loose = false, true
	for s.next < lsn && s.off+FrameHeaderSize <= s.limit {
		b := s.window(s.off, FrameHeaderSize)
		if b == nil {
			return false
		}
		if isGroup(b) || Type(b[frmType]) == 0 {
			if !s.passHeader(lsn) {
				return false
			}
			continue
		}
		n := int64(binary.LittleEndian.Uint32(b[frmLength:]))
		if s.off+frameSize(n) > s.limit {
			s.invalid(s.off, "wrong length of the frame", 0, 0)
			return false
		}
		if Type(b[frmType]) == TypeRecord {
			s.next++
		}
		s.off += frameSize(n)
	}
	return true
}

// passHeader moves skipTo past the header of a group, or past the whole group if it ends before
// record lsn. It returns false if the scan has ended.
func (s *Scanner) passHeader(lsn LSN) bool {
	if !s.atHeader() && !s.ended {
		s.invalid(s.off, "neither a frame nor a group begins here", 0, 0)
	}
	if s.ended || s.scanHeader() != StepGroup {
		return false
	}
	whole := s.begin+s.group.Length < s.limit // otherwise it may lack some of its records
	if s.group.Kind >= firstSkipped || whole && s.group.End() <= lsn {
		s.SkipGroup()
	}
	s.inGroup, s.loose = false, true
	return true
}

// Blame returns why a scan from off did not find record lsn: damage may have led skipTo astray.
// Blame scans again from off, where the record from begins, and verifies everything. It returns the
// first damage, or err if there is none.
func (s *Scanner) Blame(off int64, from, lsn LSN, err error) error {
	s.StartAt(s.file, s.limit, off, from, readNext)
	for s.next <= lsn && s.Next() != StepEnd {
	}
	return cmp.Or(s.stop.Err, err)
}

// PassGroup continues a scan that has ended at damage in a group after that group. It returns false
// if the damage is in a header, or if the file ends before the group does.
func (s *Scanner) PassGroup() bool {
	if !s.ended || s.stop.Kind != StopInvalid || !s.inGroup || s.begin+s.group.Length > s.limit {
		return false
	}
	s.stop, s.ended = Stop{}, false
	s.SkipGroup()
	return true
}
