package recovery

import (
	"fmt"
	"path/filepath"
	"slices"

	"github.com/tidemark/tidemark/internal/lineage"
	"github.com/tidemark/tidemark/segment"
)

// decide returns the action of the table for f, and notes the row. If the row refuses the log,
// decide reports damage, with the reason of the row before its own.
func (p *Plan) decide(f facts, damage *segment.CorruptError) action {
	r := decide(f)
	p.Report.Rows = append(p.Report.Rows, r.label)
	if r.action == actRefuse {
		e := *damage
		e.Reason = r.why
		if damage.Reason != "" {
			e.Reason += ": " + damage.Reason
		}
		p.corrupt(&e)
	}
	return r.action
}

// judge finds the segments of the log and judges them, newest first. It stops at damage that hides
// which segment comes next.
func (p *Plan) judge() error {
	if p.refusal != nil {
		return nil
	}
	live := p.live()
	for _, id := range p.dir.segments[:len(p.dir.segments)-len(live)] {
		p.removeAll(segment.Name(id))
	}
	if p.Front.Ended {
		return p.judgeCheckpoint(live)
	}
	for {
		top, older, err := p.newest(live)
		if err != nil || top == nil {
			return err
		}
		torn, err := p.judgeChain(top, older)
		if err != nil || torn == 0 {
			return err
		}
		live = p.forget(torn)
	}
}

// live returns the ids of the segments that no truncation of the front has dropped.
func (p *Plan) live() []uint64 { return lineage.Kept(p.Front, p.dir.segments) }

// newest returns the newest segment of live whose opening group verifies, or nil, and the ids
// before it. It judges the newer ones, and plans the removal of those that were never used.
func (p *Plan) newest(live []uint64) (top *candidate, older []uint64, err error) {
	for len(live) > 0 && top == nil {
		c, err := p.open(live[len(live)-1])
		if err != nil {
			return nil, nil, err
		}
		live = live[:len(live)-1]
		if c.valid() {
			top = c
			continue
		}
		if c.unused && (c.headErr != nil || c.isShort()) {
			p.passBeyond(c)
			c.close()
			continue
		}
		what, err := p.judgeBeyond(c)
		c.close()
		if err != nil {
			return nil, nil, err
		}
		if what == actRemove && p.isReady(c) && p.cut.path != c.Path {
			p.Ready = &c.Header
			continue
		}
		if what == actRemove && c.ID != p.Front.Newest && c.ID != p.sealed { // both name what was durable
			p.remove(c.ID)
		}
	}
	if err := p.checkNewest(top); err != nil {
		top.close()
		return nil, nil, err
	}
	return top, live, nil
}

// isReady reports whether Close has left c, and no Open has taken it since. Only FRONT
// proves that its name is durable.
func (p *Plan) isReady(c *candidate) bool {
	if p.cfg.Mode == PointInTime { // a salvage sets aside every file that it neither keeps nor removes
		return false
	}
	isNamed := p.Front.Ready != 0 && c.Header.Salt == p.Front.Ready
	return isNamed && c.ID == p.NextID-1 && c.ID > p.Front.Newest && !p.passing
}

// checkNewest reports damage if the log ends before the segment that FRONT calls the newest.
func (p *Plan) checkNewest(top *candidate) error {
	newest := p.Front.Newest
	if newest == 0 || top != nil && top.ID >= newest || len(p.Report.Corruptions) > 0 {
		return nil
	}
	f := facts{role: roleLast, file: fileAbsent}
	if _, listed := slices.BinarySearch(p.dir.segments, newest); listed {
		f.file = fileHeaderless
	} else if p.dir.has(newest) {
		return errMoved
	}
	p.decide(f, &segment.CorruptError{Path: segment.Path(p.cfg.Dir, newest)})
	return nil
}

// judgeBeyond judges a segment whose opening group does not verify, and which no segment of the log
// follows. It returns actRemove or actRefuse.
func (p *Plan) judgeBeyond(c *candidate) (action, error) {
	if c.headErr != nil {
		return p.decide(facts{role: roleBeyond, file: fileHeaderless}, c.headErr), nil
	}
	if c.isShort() {
		return p.decide(facts{role: roleBeyond, file: fileShort}, c.short(c.Size, 0)), nil
	}
	size := c.Size
	if p.isReady(c) && !p.cfg.Full { // no group is ever written under its salt
		size = min(size, 2*segment.HeaderSize)
	}
	claims, err := p.scanner.Claims(&c.File, segment.HeaderSize, size)
	if err != nil {
		return actRefuse, err
	}
	if claims.Newer != "" {
		return actRefuse, &segment.VersionError{Path: c.Path, Offset: claims.At, What: claims.Newer}
	}
	f := restFacts(roleBeyond, segment.HeaderSize, claims)
	if p.cfg.Live && f.below && c.ReadFirst(c.Size) == nil {
		return actRefuse, errMoved // the writer has written the opening group since it was read
	}
	what := p.decide(f, c.openErr)
	p.Report.LostTo = max(p.Report.LostTo, claims.Last)
	if what == actRemove && f.torn { // its records may have been acknowledged
		p.cut = cut{tornOrAmbiguous(segment.HeaderSize, claims), c.Path, segment.HeaderSize, claims.Used - segment.HeaderSize}
	}
	return what, nil
}

// accept makes s the last segment of the log and plans what.
func (p *Plan) accept(s *Scan, what action) {
	tail, lost := s.tail()
	p.Last, p.Report.Durable, p.Report.LostTo = s, s.Durable, max(p.Report.LostTo, lost)
	if what.rewrites() {
		p.rewrite(s)
	}
	if what.cuts() {
		p.Renew = true
		if tail != TailClean { // else all that was lost is in later segments
			p.cut = cut{tail, s.Path, s.End, max(0, s.claims.Used-s.End)}
		}
	}
}

// drop takes back what accept planned.
func (p *Plan) drop() {
	p.Last, p.repairs, p.Renew, p.cut = nil, nil, false, cut{tail: TailTorn}
}

// forget removes the segment torn, which lost its opening group, and all newer ones, since they
// follow it. It returns the ids before torn.
func (p *Plan) forget(torn uint64) (live []uint64) {
	p.removeSegments(torn, p.Last.ID)
	found := p.cut
	if p.drop(); found.path == segment.Path(p.cfg.Dir, torn) {
		p.cut = found
	}
	live = p.live()
	at, _ := slices.BinarySearch(live, torn)
	return live[:at]
}

// rewrite plans to write and sync the bytes of s again that no watermark covers.
func (p *Plan) rewrite(s *Scan) {
	if s.EndFrame <= s.Proved || s.Lost != nil || s.Size <= s.Proved {
		return
	}
	from := max(s.Proved, segment.HeaderSize)
	repair := step{kind: stepRewrite, name: segment.Name(s.ID), from: from, to: min(s.End, s.Size)}
	if p.Front.Ready != 0 && !provesOpening(s.Proved) && s.head == nil && !s.holes.has(s.ID, 0, segment.HeaderSize) {
		repair.header = &s.Header
	}
	p.repairs = append(p.repairs, repair)
	p.Renew = true
}

// checkFirst compares the first LSN in FRONT with the oldest segment. If FRONT does not know the
// segment yet, and the segment follows nothing, the log begins with the segment.
func (p *Plan) checkFirst(oldest *candidate) {
	base := oldest.First.Base
	if lineage.BeginsAnew(p.Front, oldest.ID, oldest.First) {
		p.Front.First = base
	} else if p.Front.First < base {
		p.corrupt(&segment.CorruptError{Path: filepath.Join(p.cfg.Dir, segment.FrontName), LSN: p.Front.First,
			Reason: fmt.Sprintf("the first LSN is %d, but the oldest segment begins with LSN %d", p.Front.First, base)})
		if p.cfg.Mode == PointInTime {
			p.Front.First, p.refuted = base, true
		}
	}
}

// descent walks from the last segment of the log to the oldest one, and judges each.
type descent struct {
	*Plan
	at     *candidate // the segment that was judged last
	chain  []uint64   // the segments of the log so far, newest first
	proved bool       // something newer proves all segments before at durable
	torn   uint64     // a segment that lost its opening group before any sync; 0: none
}

// judgeChain judges the last segment, top, and the segments before it: all of them, or as many as a
// crash can have damaged. older has the ids before top. If a segment lost its opening group before
// any sync, judgeChain returns its id as torn. Then that segment and all newer ones are not part of
// the log.
func (p *Plan) judgeChain(top *candidate, older []uint64) (torn uint64, err error) {
	w := &descent{Plan: p, at: top, chain: []uint64{top.ID}}
	defer func() { w.at.close() }()
	if p.cfg.Full {
		p.ahead.begin(top)
		defer p.ahead.end()
	}
	s, err := top.scan(nil)
	if err != nil {
		return 0, err
	}
	f := s.lastFacts()
	p.accept(s, p.decide(f, s.damage(f)))
	p.noteGivenUp(top)
	w.proved = provesOpening(s.Proved)
	return w.descend(older)
}

// descend judges the segments before the last one, as judgeChain says.
func (w *descent) descend(older []uint64) (torn uint64, err error) {
	for !w.dropped && !w.at.isOldest() {
		pin, known := w.before()
		if known {
			break
		}
		damages := len(w.Report.Corruptions)
		on, err := w.judgeNext(pin)
		if (err != nil || len(w.Report.Corruptions) > damages) && w.adoptTruncation(pin.ID, damages) {
			break
		}
		if err != nil || !on {
			return w.torn, err
		}
	}
	w.finish(older)
	return 0, nil
}

// before returns the pin of the next segment to judge. A quick examination skips the segments that
// are proved durable and have no gap in their ids, and looks only for their files. Then the pin has
// only an id. known says that the walk is over, since FRONT says how the oldest segment begins.
func (w *descent) before() (pin segment.Pin, known bool) {
	pin = w.at.First.Prev
	w.proved = w.proved || pin.Durable == pin.Length
	irregular := w.at.First.Irregular // from there on each segment follows the id before its own
	if !w.proved || w.cfg.Full || irregular == w.at.ID {
		w.chain = append(w.chain, pin.ID)
		return pin, false
	}
	id := w.at.ID - 1
	for ; id > max(irregular, w.Front.Oldest) && w.dir.has(id); id-- {
		w.chain = append(w.chain, id)
	}
	w.chain = append(w.chain, id)
	return segment.Pin{ID: id}, id == w.Front.Oldest && id <= w.Front.Newest && w.dir.has(id)
}

// judgeNext moves to the segment that pin names and judges it. on is false if the walk cannot go
// on: after damage that hides which segment is before, or at a torn segment.
func (w *descent) judgeNext(pin segment.Pin) (on bool, err error) {
	c, err := w.openEarlier(pin, w.proved)
	if c == nil {
		return false, err
	}
	w.at.close()
	w.at = c
	w.noteGivenUp(c)
	if c.openErr != nil {
		what, err := w.judgeBeyond(c)
		if what == actRemove {
			w.torn = c.ID
		}
		return false, err
	}
	if w.proved && !w.cfg.Full {
		return true, nil
	}
	s, err := c.scan(&pin)
	if err != nil {
		return false, err
	}
	f := s.earlierFacts(w.proved)
	what := w.decide(f, s.damage(f))
	w.proved = w.proved || provesOpening(pin.Durable)
	switch {
	case what.cuts():
		w.drop()
		w.accept(s, what)
		w.removeSegments(c.ID+1, w.chain[0])
		w.chain = []uint64{c.ID}
	case what.rewrites():
		w.rewrite(s)
		w.Report.Durable = min(w.Report.Durable, s.Durable) // nothing newer proves more
	}
	return true, nil
}

// openEarlier opens the segment that pin names. It returns nil after an error, and after damage,
// which it reports. If the opening group does not verify, that is damage only if the group was
// durable. proved says that something newer proves it.
func (p *Plan) openEarlier(pin segment.Pin, proved bool) (*candidate, error) {
	if p.passing && (proved || provesOpening(pin.Durable) || !p.dir.has(pin.ID)) {
		p.sealed = max(p.sealed, pin.ID)
	}
	if !p.dir.has(pin.ID) && !p.passing {
		p.decide(facts{role: roleEarlier, file: fileAbsent}, &segment.CorruptError{Path: segment.Path(p.cfg.Dir, pin.ID), LSN: pin.Last, ValidBeyond: true})
		return nil, nil
	}
	c, err := p.ahead.open(p, pin.ID)
	if err != nil {
		return nil, err
	}
	onlyID := pin == segment.Pin{ID: pin.ID}
	if c.headErr == nil && !onlyID && !lineage.IsPinned(c.Header, pin) {
		c.headErr = &segment.CorruptError{Path: c.Path, Reason: "salt", Stored: c.Header.Salt, Computed: pin.Salt}
	}
	switch {
	case c.headErr != nil:
		p.decide(facts{role: roleEarlier, file: fileHeaderless}, c.headErr)
	case c.openErr != nil && (proved || provesOpening(pin.Durable)):
		p.decide(facts{role: roleEarlier, below: true}, c.openErr)
	default:
		return c, nil
	}
	c.close()
	return nil, nil
}

// noteGivenUp notes the segments that a point-in-time recovery gave up, as c says. They are renamed
// and not removed.
func (p *Plan) noteGivenUp(c *candidate) {
	if c.First.Compat&segment.CompatGivenUp == 0 {
		return
	}
	for _, id := range p.dir.segments {
		if c.First.Prev.ID < id && id < c.ID {
			p.aside[id] = true
		}
	}
}

// finish notes the chain, and plans the removal of the older files that are not in it.
func (w *descent) finish(older []uint64) {
	p := w.Plan
	if p.Chain = w.chain; p.dropped {
		p.Chain = slices.DeleteFunc(p.Chain, func(id uint64) bool { return lineage.IsDropped(p.Front, id) })
	}
	slices.Reverse(p.Chain)
	for _, id := range older {
		_, inChain := slices.BinarySearch(p.Chain, id)
		switch {
		case inChain, id > p.Last.ID:
		case p.aside[id]:
			p.removals = append(p.removals, step{kind: stepAside, name: segment.Name(id)})
		default:
			p.removeAll(segment.Name(id)) // a truncation or a reset has ended it
		}
	}
	if w.at.ID == p.Chain[0] {
		p.checkFirst(w.at)
	}
}
