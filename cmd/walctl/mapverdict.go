package main

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/cmd/walctl/internal/picture"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// conclude completes the data once all segments are read.
func (m *mapper) conclude() {
	l := m.log
	if m.damaged {
		m.concludeDamage()
	}
	slices.SortStableFunc(l.Findings, func(a, b picture.Finding) int { // FRONT comes after the segments
		return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Offset, b.Offset))
	})
	l.RecordSizes, l.GroupRecords = m.sizes.Bars(), m.records.Bars()
	_, line := m.judge()
	l.Judge(picture.State(line.Verdict))
	if m.set != nil {
		set, list := m.describeSet(l.Dir, holders(mostListed))
		l.Set, l.Streams = &set, list
	}
	if l.State == picture.Corrupt && (m.set != nil || m.lacks != nil) {
		l.Verdict = strings.ToUpper(line.Why[:1]) + line.Why[1:] + "."
	}
}

// concludeDamage adds what the segments that are there do not show.
func (m *mapper) concludeDamage() {
	l := m.log
	slices.SortStableFunc(l.Segments, func(a, b picture.Segment) int { return cmp.Compare(a.ID, b.ID) })
	m.fillLSNs()
	for _, h := range m.holes {
		if !m.isMissing(h) {
			m.addEnd(h)
		}
	}
	if plan := m.verifier.plan; plan != nil {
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
	for _, p := range m.gaps {
		from, to := max(f.First, uint64(p.LSN)), uint64(p.Last)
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
	if f.First, f.Last = first, last; first == 0 {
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
	id := max(1, m.front.Newest)
	if n := len(m.log.Segments); n > 0 {
		last := m.log.Segments[n-1]
		if last.ID >= m.front.Newest && last.State != "sealed" {
			m.log.Find(picture.Finding{Kind: picture.KindDamaged, File: last.File, Offset: last.Used, First: h.first, Last: h.last, Why: "the end of the log is missing"})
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
	if s := m.drawn(name); s != nil && s.State == "sealed" && c.Offset >= s.Durable {
		return // this segment is whole, and the next one is missing or damaged
	}
	for _, f := range m.log.Findings {
		if f.File == name {
			return
		}
	}
	f := picture.Finding{Kind: picture.KindDamaged, File: name, Offset: c.Offset, Why: reason(c)}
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
		if s.First != 0 || s.State == "ready" {
			continue
		}
		if s.First = m.log.First; i > 0 {
			s.First = list[i-1].Last + 1
		}
		if i+1 < len(list) && list[i+1].First > 0 {
			s.Last = list[i+1].First - 1
		}
	}
}
