package main

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/tidemark/tidemark/cmd/walctl/internal/picture"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// hole is a range of records that are lost. last is 0 if it is not known.
type hole struct{ first, last uint64 }

// identify surveys dir. It finds out which segments the files with a wrong header are, since they may
// have been renamed.
func (m *mapper) identify(dir string) (err error) {
	if m.survey, err = m.look(dir); err != nil {
		return err
	}
	for i, p := range m.segments {
		name := filepath.Base(p.Path)
		m.names[name] = false
		if p.headerErr == nil {
			continue
		}
		is, err := m.readSegment(p.Path, 0)
		if err != nil || is.headerErr != nil || is.Header.Log.String() != m.logID() || m.has(is.id) {
			m.headless[name] = new(picture.Segment)
			continue
		}
		m.segments[i], m.names[name] = is, true
	}
	slices.SortStableFunc(m.segments, func(a, b *segmentFile) int { return cmp.Compare(a.id, b.id) })
	for _, p := range m.segments {
		p.dead, p.foreign, p.parted = false, false, false
		m.linkPrevious(p)
	}
	for _, p := range m.segments {
		if end := m.front.End; end.ID == p.id && end.Salt == p.Header.Salt {
			p.next, p.end = 0, &end
		}
	}
	m.findDead()
	return nil
}

// has reports whether the file of segment id is there and has the right name.
func (m *mapper) has(id uint64) bool {
	return slices.ContainsFunc(m.segments, func(p *segmentFile) bool { return p.id == id && p.headerErr == nil })
}

// takePiece takes what can be read of a damaged log, and what is lost.
func (m *mapper) takePiece(piece recovery.Piece) {
	l, name := m.log, filepath.Base(piece.Path)
	if piece.Kind != recovery.PieceGap {
		if m.open >= 0 && l.Findings[m.open].File == name {
			l.Findings[m.open].End = piece.Offset
		}
		m.open = -1
		m.takeHeadless(m.headless[name], piece)
		return
	}
	h := hole{uint64(piece.LSN), uint64(piece.Last)}
	switch {
	case piece.Last == recovery.Unknown:
		h.last = 0
	case piece.Last < piece.LSN:
		h = hole{}
	default:
		l.Lost += h.last - h.first + 1
	}
	m.open = -1
	if renamed, there := m.names[name]; !there || renamed && piece.Offset == 0 { // the file that should have that name
		m.holes = append(m.holes, h)
		return
	}
	l.Find(picture.Finding{Kind: picture.KindDamaged, File: name, Offset: piece.Offset, First: h.first, Last: h.last, Why: reason(piece.Why)})
	m.open = len(l.Findings) - 1
}

// takeHeadless adds a record to a segment without a header. The picture shows its records one by
// one, since only package recovery can read its groups. s is nil for all other segments.
func (m *mapper) takeHeadless(s *picture.Segment, piece recovery.Piece) {
	if s == nil || piece.Kind != recovery.PieceRecord {
		return
	}
	s.Last, s.Records = uint64(piece.LSN), s.Records+1
	s.AddGroup(picture.Group{Offset: piece.Offset, Size: int64(segment.FrameSize(len(piece.Data))), First: s.Last, Records: 1})
	m.sizes.Add(uint64(len(piece.Data)))
}

// addHeader adds a wrong header, unless there is a finding already. If the file has no record of the
// log, the header is the reason.
func (m *mapper) addHeader(p *segmentFile, s *picture.Segment) {
	why := "the segment is of another log, or of another state of this one"
	if p.headerErr != nil {
		why = reason(p.headerErr)
	}
	for i := range m.log.Findings {
		if f := &m.log.Findings[i]; f.File == s.File && f.Offset < segment.HeaderSize {
			if f.Kind == picture.KindDamaged {
				f.Why = why
			}
			return
		}
	}
	m.log.Find(picture.Finding{Kind: picture.KindDamaged, File: s.File, End: min(p.size, segment.HeaderSize), Why: why})
}

// endDamage notes that the damage to s at off ends before end, where something verifies again.
func (m *mapper) endDamage(s *picture.Segment, off, end int64) {
	for i := range m.log.Findings {
		if f := &m.log.Findings[i]; f.File == s.File && f.Offset == off && f.Kind == picture.KindDamaged {
			f.End = end
		}
	}
}

// reason returns the reason of a [segment.CorruptError] without the place.
func reason(err error) string {
	var c *segment.CorruptError
	if !errors.As(err, &c) {
		return plain(err)
	}
	if c.Stored != c.Computed {
		return fmt.Sprintf("%s %016x, want %016x", c.Reason, c.Stored, c.Computed)
	}
	return c.Reason
}

// addMissing adds the segments before the ith one whose files are missing, as one.
func (m *mapper) addMissing(i int) {
	p := m.segments[i]
	id := p.First.Prev.ID
	if !m.damaged || p.headerErr != nil || p.openingErr != nil || id < max(1, m.front.Oldest) || m.present[id] || i == 0 && m.frontErr != nil || p.dead || p.foreign {
		return
	}
	oldest := m.front.Oldest
	if i > 0 {
		oldest = m.segments[i-1].id + 1
	}
	s := picture.Segment{ID: id, Last: uint64(p.First.Prev.Last), Files: 1}
	if oldest < id && p.First.Irregular <= oldest {
		s.Files = int(id - oldest + 1)
	}
	m.missing(s)
}

// missing adds segments that are missing. The records from the one before them on are theirs.
func (m *mapper) missing(s picture.Segment) {
	s.File, s.State = segment.Name(s.ID), picture.Missing
	if s.First = m.log.First; m.next != 0 {
		s.First = uint64(m.next)
	}
	why := "the file is missing"
	if s.Files > 1 {
		why = fmt.Sprintf("%d files are missing, from %s on", s.Files, segment.Name(s.ID-uint64(s.Files)+1))
	}
	m.log.Segments = append(m.log.Segments, s)
	m.log.Find(picture.Finding{Kind: picture.KindMissing, File: s.File, First: s.First, Last: s.Last, Why: why})
	m.next = segment.LSN(s.Last + 1)
}
