package recovery

import (
	"fmt"
	"io"
	"maps"
	"math"
	"path/filepath"
	"slices"

	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// This file examines a log around its bad sectors: see "Bad sectors" in the package comment. The examination
// reads zeros in their place, and passes those as it passes damage. Zeros may also look like the end of
// the log. So the plan counts only if the end does not rest on them.

// holes is what one examination knows of the bytes that cannot be read. It belongs to the goroutine of the examination.
type holes struct {
	passesDamage bool // the caller has set Config.PassDamage

	files  map[uint64]*vfs.Holes
	blamed map[Place]int64 // the damage that begins there is a hole before this offset
}

func newHoles(cfg Config) *holes {
	return &holes{passesDamage: cfg.PassDamage, files: map[uint64]*vfs.Holes{}, blamed: map[Place]int64{}}
}

// examineAround is Examine after cause, an UnreadableError.
func examineAround(cfg Config, cause error) (*Plan, error) {
	h := newHoles(cfg)
	cfg.holes, cfg.PassDamage = h, true
	p, err := examineFiles(cfg)
	if err != nil {
		return nil, err
	}
	p.reportHoles()
	r := &p.Report
	if p.refusal != nil || len(r.Corruptions) > 0 || len(r.Passed) > 0 && !h.passesDamage { // zeros may be the reason
		return nil, cause
	}
	p.Hidden = p.hiddenEnd()
	r.EndUnknown = r.EndUnknown || p.Hidden != nil
	r.MetaUnknown = r.EndUnknown || r.MetaUnknown && !p.frontHasMeta()
	if p.Hidden == nil && r.MetaUnknown && !h.passesDamage {
		p.Hidden = p.lastHole()
	}
	if p.Hidden != nil && !cfg.Partial {
		return nil, hides(p.Hidden, r.EndUnknown)
	}
	if s := p.Last; p.Hidden != nil && s != nil && s.exhausted && h.has(s.ID, s.End, s.groupEnd) { // the log has all records of that group
		s.End = min(s.groupEnd, s.Size)
		s.EndFrame = s.End
	}
	p.avoidHoles()
	return p, nil
}

// avoidHoles makes sure that the log writes to no file with a hole. No later Open scans such a file either.
func (p *Plan) avoidHoles() {
	h := p.cfg.holes
	if p.Last != nil && h.has(p.Last.ID, 0, math.MaxInt64) {
		p.Renew, p.Proved = true, 0
	}
	if p.Ready != nil && h.has(p.Ready.ID, 0, math.MaxInt64) {
		p.remove(p.Ready.ID)
		p.Report.Removed = append(p.Report.Removed, segment.Name(p.Ready.ID))
		p.Ready = nil
	}
}

// hides returns the error of a log that cannot be written, since e may hide its end or else its newest meta.
func hides(e *segment.UnreadableError, end bool) error {
	if end {
		return fmt.Errorf("a bad sector may hide the end of the log: %w", e)
	}
	return fmt.Errorf("a bad sector may hide the newest meta: %w", e)
}

// of returns the holes of segment id.
func (h *holes) of(id uint64) *vfs.Holes {
	if h.files[id] == nil {
		h.files[id] = new(vfs.Holes)
	}
	return h.files[id]
}

// has reports whether segment id has a hole in [off, end). h may be nil.
func (h *holes) has(id uint64, off, end int64) bool {
	if h == nil {
		return false
	}
	_, ok := h.of(id).First(off, end)
	return ok
}

// blame notes that the damage which begins at a place is due to a hole before end.
func (h *holes) blame(at Place, end int64) {
	h.blamed[at] = max(h.blamed[at], end)
}

// blameGap notes whether a hole has caused the open gap, which s has passed from off on.
func (s *Scan) blameGap(off int64) {
	end := s.sc.Off()
	if s.exhausted {
		end = s.sc.Limit()
	}
	if s.holes.has(s.ID, off, end) {
		s.holes.blame(Place{s.Path, s.openGap().Offset}, end)
	}
}

// hideOpening treats the opening step of c as damaged, since it has the hole e.
func (c *candidate) hideOpening(e *segment.UnreadableError) {
	c.hidden = true
	c.openErr = &segment.CorruptError{Path: c.Path, Offset: segment.HeaderSize, Reason: "the opening group cannot be read"}
	c.plan.cfg.holes.blame(Place{c.Path, segment.HeaderSize}, e.Offset+1)
}

// follows reports whether the segment before f is certain, although the opening of f cannot be read. If f began
// with a truncation at the back, a crash may have left a dropped file between the two.
func (h *holes) follows(front frontfile.Front, f *segmentFile) bool {
	before := f.head.before
	next := f.head.damage.Next
	switch {
	case h.passesDamage, before.ID == 0, before.seal.Next == f.ID:
		return true
	case next == 0:
		return false
	case f.ID <= front.Trimmed && front.MetaSum != 0: // Close has left no dropped file
		return true
	}
	hole, _ := h.of(f.ID).First(segment.HeaderSize, f.Size)
	return f.ID <= front.Newest && before.First.Base+segment.MostRecordsBefore(hole.End) < next
}

// reportHoles lists the holes, and takes them out of the damage that was passed.
func (p *Plan) reportHoles() {
	h, r := p.cfg.holes, &p.Report
	for _, id := range slices.Sorted(maps.Keys(h.files)) {
		path := segment.Path(p.cfg.Dir, id)
		for _, hole := range h.files[id].All() {
			e := &segment.UnreadableError{Path: path, Offset: hole.Off, Err: hole.Err}
			for _, gap := range r.Passed {
				if gap.Path == path && gap.Offset < hole.End && hole.Off < h.blamed[Place{path, gap.Offset}] && gap.LSN != gap.Next {
					e.LSN, e.Next = gap.LSN, gap.Next
				}
			}
			r.Unreadable = append(r.Unreadable, e)
		}
	}
	r.Passed = slices.DeleteFunc(r.Passed, func(gap *segment.CorruptError) bool { return h.blamed[Place{gap.Path, gap.Offset}] != 0 })
}

// frontHasMeta reports whether Close has noted the meta that the scan has found as the newest.
func (p *Plan) frontHasMeta() bool {
	return p.Last != nil && p.Front.Trimmed == p.Last.ID && p.Front.MetaSum == frontfile.SumMeta(p.Last.Header.Salt, p.Meta)
}

// lastHole returns the newest hole in the segments of the log, or nil.
func (p *Plan) lastHole() *segment.UnreadableError {
	for _, e := range slices.Backward(p.Report.Unreadable) {
		if e.Path <= p.Last.Path {
			return e
		}
	}
	return nil
}

// hiddenEnd returns a hole that may hide records after the end that p has found, or nil.
func (p *Plan) hiddenEnd() *segment.UnreadableError {
	for _, e := range slices.Backward(p.Report.Unreadable) {
		if id, _ := segment.ParseName(filepath.Base(e.Path)); p.mayHaveMore(id) {
			return &segment.UnreadableError{Path: e.Path, Offset: e.Offset, Err: e.Err, LSN: p.Next}
		}
	}
	return nil
}

// mayHaveMore reports whether the holes of segment id may hide records after the end of the log.
func (p *Plan) mayHaveMore(id uint64) bool {
	s := p.Last
	switch {
	case p.Front.Ended && p.lastID() == p.Front.End.ID, id < p.lastID(), p.Ready != nil && id == p.Ready.ID:
		return false
	case id > p.lastID():
		return !p.hasNoGroupAt(id, segment.HeaderSize)
	case s.endUnknown, s.holes.has(id, s.groupEnd, s.End): // the next opening needs the checksum of the last header
		return true
	case !s.holes.has(id, s.End, s.Size), s.closed && s.X == s.End, s.closedAt != 0 && s.End >= s.closedAt:
		return false
	}
	return s.inGroup || !p.hasNoGroupAt(id, s.X)
}

// hasNoGroupAt reports whether segment id has readable zeros at off, in place of the header of a group. Then no
// later byte of the file was durable.
func (p *Plan) hasNoGroupAt(id uint64, off int64) bool {
	file, err := p.cfg.FS.Open(segment.Path(p.cfg.Dir, id), vfs.ReadOnly)
	if err != nil {
		return false
	}
	defer file.Close()
	var b [segment.GroupHeaderSize]byte
	_, err = file.ReadAt(b[:], off)
	return (err == nil || err == io.EOF) && b == [len(b)]byte{}
}
