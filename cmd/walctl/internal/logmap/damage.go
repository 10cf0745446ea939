package logmap

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/cmd/walctl/internal/picture"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// This file gives each damage its place in the picture, and draws the files that are missing.

// addHeader adds a wrong header, unless there is a finding already. If the file has no record of the
// log, the header is the reason.
func (m *mapper) addHeader(h *logdir.Head, s *picture.Segment) {
	why := "the segment is of another log, or of another state of this one"
	if h.HeaderErr != nil {
		why = words.Reason(h.HeaderErr)
	}
	for i := range m.log.Findings {
		if f := &m.log.Findings[i]; f.File == s.File && f.Offset < segment.HeaderSize {
			if f.Kind == picture.KindDamaged {
				f.Why = why
			}
			return
		}
	}
	m.log.Find(picture.Finding{Kind: picture.KindDamaged, File: s.File, End: min(h.Size, segment.HeaderSize), Why: why})
}

// endDamage notes that the damage to s at off ends before end, where something verifies again.
func (m *mapper) endDamage(s *picture.Segment, off, end int64) {
	for i := range m.log.Findings {
		if f := &m.log.Findings[i]; f.File == s.File && f.Offset == off && f.Kind == picture.KindDamaged {
			f.End = end
		}
	}
}

// addMissing adds the segments before the ith one whose files are missing, as one.
func (m *mapper) addMissing(i int) {
	h := m.survey.Segments[i]
	id := h.First.Prev.ID
	isMissing := slices.Contains(m.survey.Lacking, id) && !m.survey.HasFile(id)
	if !m.damaged || !isMissing || h.Dead || h.Foreign || !h.Begun() {
		return
	}
	if i == 0 && m.survey.FrontErr != nil { // a truncation may have dropped them
		return
	}
	oldest := m.survey.Front.Oldest
	if i > 0 {
		oldest = m.survey.Segments[i-1].ID + 1
	}
	s := picture.Segment{ID: id, Last: uint64(h.First.Prev.Last), Files: 1}
	if oldest < id && h.First.Irregular <= oldest {
		s.Files = int(id - oldest + 1)
	}
	m.missing(s)
}

// missing adds segments that are missing. The records from the one before them on are theirs.
func (m *mapper) missing(s picture.Segment) {
	s.File = segment.Name(s.ID)
	s.State = picture.Missing
	s.First = m.log.First
	if m.next != 0 {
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

// concludeDamage adds what the segments that are there do not show.
func (m *mapper) concludeDamage() {
	l := m.log
	slices.SortStableFunc(l.Segments, func(a, b picture.Segment) int { return cmp.Compare(a.ID, b.ID) })
	m.fillLSNs()
	for _, h := range m.rescued.holes {
		if !m.isMissing(h) {
			m.addEnd(h)
		}
	}
	if plan := m.verified.Plan; plan != nil {
		for _, c := range plan.Report.Corruptions {
			m.addReported(c)
		}
	}
	for _, s := range l.Segments {
		l.Last = max(l.Last, s.Last)
	}
	for i := range l.Findings {
		f := &l.Findings[i]
		l.Last = max(l.Last, f.Last)
		if f.Kind == picture.KindMissing {
			m.trim(f)
		}
		if s := m.drawn(f.File); f.End == 0 && s != nil {
			f.End = max(f.Offset, s.Used)
		}
	}
}

// trim leaves only records in f that are lost. Another file may have those of a missing segment.
func (m *mapper) trim(f *picture.Finding) {
	first, last := uint64(0), uint64(0)
	for _, gap := range m.verified.Gaps {
		from, to := max(f.First, uint64(gap.LSN)), uint64(gap.Last)
		if f.Last >= f.First {
			to = min(to, f.Last)
		}
		if from <= to {
			first, last = cmp.Or(first, from), to
		}
	}
	if last == uint64(recovery.Unknown) {
		last = 0
	}
	f.First, f.Last = first, last
	if first == 0 {
		f.Why += ", and another file has its records"
	}
}

// drawn returns the segment with that name of its file, or nil.
func (m *mapper) drawn(file string) *picture.Segment {
	at := slices.IndexFunc(m.log.Segments, func(s picture.Segment) bool { return s.File == file })
	if at < 0 {
		return nil
	}
	return &m.log.Segments[at]
}

// isMissing reports whether the records h were in a segment that the picture shows as missing.
func (m *mapper) isMissing(h hole) bool {
	return slices.ContainsFunc(m.log.Segments, func(s picture.Segment) bool {
		return s.State == picture.Missing && s.First <= h.first && (h.last <= s.Last || s.Last == 0)
	})
}

// addEnd adds the records h, which are lost at the end of the log: with the newest segments, or with
// the end of the newest one that is there.
func (m *mapper) addEnd(h hole) {
	id := max(1, m.survey.Front.Newest)
	if n := len(m.log.Segments); n > 0 {
		last := m.log.Segments[n-1]
		if last.ID >= m.survey.Front.Newest && last.State != logdir.Sealed {
			m.log.Find(picture.Finding{Kind: picture.KindDamaged, File: last.File, Offset: last.Used, First: h.first, Last: h.last,
				Why: "the end of the log is missing"})
			return
		}
		id = max(id, last.ID+1)
	}
	m.next = segment.LSN(h.first)
	m.missing(picture.Segment{ID: id, Last: h.last, Files: 1})
}

// addReported adds damage that the examination reports, unless the picture has a finding in that
// file.
func (m *mapper) addReported(c *segment.CorruptError) {
	name := filepath.Base(c.Path)
	if s := m.drawn(name); s != nil && s.State == logdir.Sealed && c.Offset >= s.Durable {
		return // this segment is whole, and the next one is missing or damaged
	}
	for _, f := range m.log.Findings {
		if f.File == name {
			return
		}
	}
	f := picture.Finding{Kind: picture.KindDamaged, File: name, Offset: c.Offset, Why: words.Reason(c)}
	if c.Offset < segment.HeaderSize {
		f.End = segment.HeaderSize
	}
	m.log.Find(f)
}

// fillLSNs sets the LSNs of the segments that do not say them. They lie between those of the
// neighbors.
func (m *mapper) fillLSNs() {
	list := m.log.Segments
	for i := range list {
		s := &list[i]
		if s.First != 0 || s.State == logdir.Ready {
			continue
		}
		s.First = m.log.First
		if i > 0 {
			s.First = list[i-1].Last + 1
		}
		if i+1 < len(list) && list[i+1].First > 0 {
			s.Last = list[i+1].First - 1
		}
	}
}
