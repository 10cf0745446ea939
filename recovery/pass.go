package recovery

import (
	"cmp"
	"errors"
	"slices"

	"github.com/tidemark/tidemark/segment"
)

// This file passes damage: see [Config.PassDamage]. If Strict refuses a log, the same table judges it again.
// This time a scan goes on after damage to durable data, and rebuild.go replaces damaged heads. So the
// table sees only what a crash has left.

// passed returns the plan that passes the damage for which p refuses the log. It may refuse the log too.
func (p *Plan) passed() (*Plan, error) {
	for newest := p.Front.Newest; ; {
		q, err := examineIn(p.cfg, p.dir.with(newest), func(q *Plan) error {
			q.passing, q.sealed = true, newest
			return q.judge()
		})
		if err != nil || q.Last == nil || q.Front.Ended || q.Last.seal.Next <= newest {
			return q, err
		}
		newest = q.Last.seal.Next
	}
}

// with returns a directory that lists segment id, even if its file is missing. id may be 0.
func (d directory) with(id uint64) *directory {
	if at, listed := slices.BinarySearch(d.segments, id); id != 0 && !listed {
		d.segments = slices.Insert(slices.Clone(d.segments), at, id)
	}
	return &d
}

// notePassed reports damage. It replaces an earlier report of the same place.
func (p *Plan) notePassed(list ...*segment.CorruptError) {
	p.Report.Passed = withDamage(p.Report.Passed, list...)
}

// withDamage adds list to all, which is sorted by place.
func withDamage(all []*segment.CorruptError, list ...*segment.CorruptError) []*segment.CorruptError {
	for _, e := range list {
		at, found := slices.BinarySearchFunc(all, e, func(a, b *segment.CorruptError) int {
			return cmp.Or(cmp.Compare(a.Path, b.Path), cmp.Compare(a.Offset, b.Offset))
		})
		if found {
			all[at] = e
		} else {
			all = slices.Insert(all, at, e)
		}
	}
	return all
}

// concludePassing plans a segment after a damaged last one. Its opening keeps the end and the meta.
func (p *Plan) concludePassing() {
	s, r := p.Last, &p.Report
	if s != nil {
		p.Renew = p.Renew || len(s.gaps) > 0 || s.head != nil
		r.EndUnknown = r.EndUnknown || s.endUnknown
	}
	r.MetaUnknown = r.EndUnknown || s != nil && s.metaUnknown
}

// scanPassing is [candidate.scan], and passes damage.
func (c *candidate) scanPassing(pin *segment.Pin) (*Scan, error) {
	s := c.newScan(&c.plan.scanner, pin)
	if s.Lost != nil && c.head.traced <= s.First.Base+LSN(s.Size/segment.FrameHeaderSize) { // no checksum covers traced
		s.frontLSN = max(s.frontLSN, c.head.traced)
	}
	err := s.runPassing()
	c.plan.notePassed(s.gaps...)
	return s, err
}

// passBeyond gives up a file after the last segment that is short or has no header. Most likely the log
// made it in advance: nothing says that it was used.
func (p *Plan) passBeyond(c *candidate) {
	p.notePassed(cmp.Or(c.headErr, c.short(c.Size, 0)))
	p.Report.EndUnknown = true
	p.removals = append(p.removals, step{kind: stepAside, name: segment.Name(c.ID)}, step{kind: stepSyncDir})
}

// passage is the state of a scan that passes damage.
type passage struct {
	passBelow int64 // the scan passes damage that begins before this offset; 0: it passes none

	gaps        []*segment.CorruptError // in order; Next is 0 until the scan knows an LSN again
	exhausted   bool                    // nothing verifies after the last gap
	endUnknown  bool                    // see Report
	metaUnknown bool
	seal        segment.Seal // zero: the segment has none
}

// runPassing is run, and passes damage to durable data.
func (s *Scan) runPassing() error {
	// The watermarks come first. So beside a writer, the scan reads the bytes below them when they are final.
	all, err := s.sc.Claims(&s.File, segment.HeaderSize, s.Size)
	if err != nil {
		return err
	}
	if all.Newer != "" {
		return &segment.VersionError{Path: s.Path, Offset: all.At, What: all.Newer}
	}
	s.passBelow = max(all.Durable, s.closedAt, segment.HeaderSize)
	if s.pin != nil {
		s.passBelow = max(s.passBelow, s.pin.Durable)
		s.least = min(s.least, s.pin.Length)
	}
	if s.head != nil {
		s.passBelow = max(s.passBelow, s.head.damage.Offset+1)
	}
	if s.Lost != nil || s.isShort() && !all.Sealed { // the file has lost its last watermarks
		s.passBelow = s.Size + 1
	}
	if err := s.run(); err != nil {
		return err
	}
	s.endPassage()
	if s.claims.Sealed {
		s.seal, _, _, err = s.ReadSeal(s.X, s.Size)
		s.seal.Next = max(s.seal.Next, s.ID+1) // only its header may verify
	}
	return err
}

// passGap continues a scan that has ended at damage to durable data. It returns false if the scan has ended
// for another reason, or if nothing verifies after the damage.
func (s *Scan) passGap() bool {
	stop, at := s.sc.Stop(), &s.at
	isDamage := wasDurable(stop.Off, s.passBelow) || s.pin == nil && at.EndLSN+1 < s.frontLSN
	if s.passBelow == 0 || !isDamage || stop.Kind > segment.StopInvalid || s.pin != nil && stop.Off == s.pin.Length {
		return false
	}
	if s.openGap() == nil {
		gap := *s.gapCause(stop)
		gap.LSN, gap.Next = at.EndLSN+1, 0
		s.gaps = append(s.gaps, &gap)
	}
	group := s.sc.Group()
	groupEnd, _ := s.sc.GroupEnd()
	s.exhausted = !s.sc.Resume()
	s.blameGap(stop.Off)
	if s.exhausted || s.sc.Off() >= groupEnd {
		at.EndLSN = max(at.EndLSN, s.groupLast)
	}
	at.metaUnknown = at.metaUnknown || s.exhausted || s.sc.Off() > groupEnd || group.Frames > group.Records
	s.Index.Gap()
	at.End, at.EndFrame = s.sc.Off(), s.sc.Off()
	at.frameChain, at.inBatch = at.endChain, false
	s.good, s.before = *at, *at
	return !s.exhausted
}

// gapCause returns the damage at which the scan has ended.
func (s *Scan) gapCause(stop segment.Stop) *segment.CorruptError {
	cause := s.Lost
	if cause == nil && !errors.As(stop.Err, &cause) {
		return s.short(stop.Off, 0)
	}
	return cause
}

// openGap returns the last gap if its end is not known yet, or nil.
func (s *Scan) openGap() *segment.CorruptError {
	if n := len(s.gaps); n > 0 && s.gaps[n-1].Next == 0 {
		return s.gaps[n-1]
	}
	return nil
}

// reach notes that the next record has that LSN. This ends an open gap.
func (s *Scan) reach(next LSN) {
	if gap := s.openGap(); gap != nil {
		gap.Next = next
		s.at.EndLSN, s.good.EndLSN = next-1, next-1
	}
}

// endPassage ends the segment if the damage has hidden its end.
func (s *Scan) endPassage() {
	s.passBelow = 0 // a LiveTail leaves new damage to the next examination
	switch {
	case s.pin != nil && len(s.gaps) > 0 && (s.exhausted || s.X == s.pin.Length):
		s.reach(s.pin.Last + 1)
		s.X = s.pin.Length
		s.at.End, s.at.EndFrame, s.at.endChain = s.X, s.X, s.pin.Chain
		s.endAt(s.at)
	case s.openGap() != nil:
		s.reach(max(s.EndLSN+1, s.frontLSN))
		s.EndLSN = s.at.EndLSN
		s.endUnknown = s.closedAt == 0 || s.X < s.closedAt
	}
	if s.exhausted { // the rest is reported as damage, and is no torn tail
		s.claims = segment.Claims{Zero: true, Used: s.X}
		s.Proved = min(s.Proved, s.X)
		s.least = 0
	}
	s.proveEnd()
}
