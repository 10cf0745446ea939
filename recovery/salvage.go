package recovery

import (
	"cmp"
	"slices"

	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/lineage"
	"github.com/tidemark/tidemark/segment"
)

// salvage is a point-in-time recovery of a damaged log. It begins at the oldest segment and goes on
// as long as each segment is whole up to the end that the next one names. It gives up everything
// after the first damage.
type salvage struct {
	*Plan
	ids   []uint64              // of all segments, except for those after the end of a checkpoint
	files []*candidate          // all, oldest first
	valid []*candidate          // those whose opening group verifies, oldest first
	after map[uint64]*candidate // by the id of the segment before; the newest, if several follow one
}

// salvage plans a point-in-time recovery.
func (p *Plan) salvage() error {
	s := &salvage{Plan: p, ids: p.dir.segments, after: map[uint64]*candidate{}}
	if p.Front.Ended {
		s.ids = p.removeAfter(p.Front.End.ID, s.ids)
	}
	defer func() {
		for _, c := range s.files {
			c.close()
		}
	}()
	if err := s.openAll(); err != nil {
		return err
	}
	if err := s.readSeal(); err != nil {
		return err
	}
	top, _, err := p.newest(lineage.Kept(p.Front, s.ids))
	if err != nil {
		return err
	}
	defer top.close()
	at := s.root()
	if at == nil {
		err = s.reportGap(0)
	} else {
		p.checkFirst(at)
	}
	for at != nil && err == nil {
		p.noteGivenUp(at)
		p.Chain = append(p.Chain, at.ID)
		at, err = s.climb(at)
	}
	if err != nil {
		return err
	}
	s.giveUpRest()
	return s.reportNewest(top)
}

// openAll opens all segments. If FRONT is lost, it excludes those of other logs.
func (s *salvage) openAll() error {
	for _, id := range s.ids {
		c, err := s.Plan.open(id)
		if err != nil {
			return err
		}
		s.files = append(s.files, c)
	}
	if !s.Exists {
		s.chooseLog()
	}
	for _, c := range s.files {
		if c.valid() {
			s.valid = append(s.valid, c)
			s.after[c.First.Prev.ID] = c
		}
	}
	return nil
}

// chooseLog finds the id of the log, which FRONT would name. It takes the log that has the most
// segments. If several have as many, it takes the one with the oldest segment.
func (s *salvage) chooseLog() {
	count := map[segment.LogID]int{}
	most := 0
	for _, c := range slices.Backward(s.files) {
		if c.headErr == nil {
			log := c.Header.Log
			if count[log]++; count[log] >= most {
				s.Front.Log, most = log, count[log]
			}
		}
	}
	for _, c := range s.files {
		if c.headErr == nil && c.foreign() != nil {
			c.headErr = c.foreign()
			s.corrupt(c.headErr)
		}
	}
}

// readSeal notes the segment that the seal of the newest valid one names. The opening group of that
// segment was durable when the seal was written.
func (s *salvage) readSeal() error {
	if len(s.valid) == 0 {
		return nil
	}
	c := s.valid[len(s.valid)-1]
	scan, err := c.scan(nil)
	if err != nil {
		return err
	}
	seal, _, ok, err := c.ReadSeal(scan.End, c.Size)
	if ok {
		s.sealed = seal.Next
	}
	return err
}

// root returns the oldest segment of the log, or nil if it is lost. If FRONT is lost, the log
// begins with the newest segment that follows nothing or, if there is none, with the oldest valid
// one, and root makes a new FRONT.
func (s *salvage) root() *candidate {
	r := s.after[0]
	if r == nil || r.ID <= s.Front.Newest {
		at := slices.IndexFunc(s.valid, func(c *candidate) bool { return lineage.IsKept(s.Front, c.ID) })
		if at < 0 {
			return nil
		}
		r = s.valid[at]
		if s.Exists && r.ID != s.Front.Oldest && !r.isOldest() {
			return s.rootAfterLoss()
		}
	}
	if !s.Exists {
		s.Front = frontfile.Front{Log: r.Header.Log, First: r.First.Base, Oldest: r.ID, Newest: r.ID}
		s.Report.Log = s.Front.Log.String()
	}
	return r
}

// rootAfterLoss returns the segment that begins the log after the oldest one is lost. If the lost
// segment had live records, rootAfterLoss returns nil. Otherwise it has FRONT written again, and
// keeps the files of the segments before the new oldest one.
func (s *salvage) rootAfterLoss() *candidate {
	for _, c := range slices.Backward(s.valid) {
		if lineage.IsDropped(s.Front, c.ID) || c.First.Base > s.Front.First || c.First.Prev.ID > s.Front.Newest {
			continue
		}
		s.refuted = true
		for _, id := range s.live() {
			if id < c.ID {
				s.aside[id] = true
			}
		}
		return c
	}
	return nil
}

// reportGap reports the segment after id that is missing or damaged, where the log ends. The next
// valid segment names it. If there is none, reportGap reports nothing.
func (s *salvage) reportGap(id uint64) error {
	for _, c := range s.valid {
		if c.ID <= id || lineage.IsDropped(s.Front, c.ID) || c.First.Prev.ID == 0 {
			continue
		}
		before, err := s.openEarlier(c.First.Prev, true)
		before.close()
		return err
	}
	return nil
}

// climb judges at. If at is whole, climb returns the segment that follows it.
func (s *salvage) climb(at *candidate) (next *candidate, err error) {
	next = s.after[at.ID]
	if next != nil && next.First.Base <= s.Front.First {
		return next, nil // all records of at were dropped, so damage to them does not matter
	}
	if next == nil || !lineage.IsPinned(at.Header, next.First.Prev) {
		return nil, s.endIn(at)
	}
	pin := next.First.Prev
	scan, err := at.scan(&pin)
	if err != nil {
		return nil, err
	}
	s.noteCodecs(scan)
	proved := false
	if !scan.whole() && !scan.claims.Sealed {
		if proved, err = s.provedFrom(next); err != nil {
			return nil, err
		}
	}
	f := scan.earlierFacts(proved)
	if what := s.decide(f, scan.damage(f)); what == actKeep || what == actRewrite {
		s.rewrite(scan)
		return next, nil
	}
	s.accept(scan, actRewriteAndCut)
	return nil, nil
}

// endIn ends the log in at, which no segment follows.
func (s *salvage) endIn(at *candidate) error {
	if end := s.Front.End; lineage.IsPinned(at.Header, end) {
		return s.endAtFront(at)
	}
	scan, err := at.scan(nil)
	if err != nil {
		return err
	}
	if err := s.reportGap(at.ID); err != nil {
		return err
	}
	s.noteCodecs(scan)
	f := scan.lastFacts()
	what := s.decide(f, scan.damage(f))
	if what == actRefuse {
		what = actRewriteAndCut
	}
	s.accept(scan, what)
	return nil
}

// noteCodecs adds to a new FRONT what the lost one has said about the frames of scan.
func (s *salvage) noteCodecs(scan *Scan) {
	if !s.Exists {
		s.Front.Codecs, s.Front.Key = s.Front.Codecs|scan.codecs, cmp.Or(scan.Key, s.Front.Key)
	}
}

// provedFrom reports whether next or a later segment claims that a part of it was durable. Then
// everything before next was durable too.
func (s *salvage) provedFrom(next *candidate) (bool, error) {
	for ; next != nil; next = s.after[next.ID] {
		c, err := s.scanner.Claims(&next.File, segment.HeaderSize, next.Size)
		if err != nil || provesOpening(c.Durable) {
			return err == nil, err
		}
	}
	return false, nil
}

// giveUpRest plans to remove the files that Strict would remove too, and to rename all others that
// are not in the chain.
func (s *salvage) giveUpRest() {
	s.hides = s.hidesRecords()
	for _, id := range s.dir.segments {
		remove := step{kind: stepRemove, name: segment.Name(id)}
		switch _, inChain := slices.BinarySearch(s.Chain, id); {
		case inChain && !s.hides, slices.Contains(s.removals, remove):
		case s.Exists && !inChain && s.wasTruncated(id):
			s.removals = append(s.removals, remove)
		default:
			s.quarantine = append(s.quarantine, step{kind: stepAside, name: remove.name})
			s.Renew, s.GivenUp = true, true
		}
	}
	if s.Exists || len(s.dir.segments) > 0 { // otherwise a new FRONT is all that is needed
		s.Renew = s.Renew || len(s.Report.Corruptions) > 0 // so that the next recovery does not find the damage
	}
}

// hidesRecords reports whether the log ends before its first LSN, at damage that may hide live
// records.
func (s *salvage) hidesRecords() bool {
	if s.Last == nil || !s.Exists {
		return false
	}
	next := s.Last.EndLSN + 1
	return next < s.Front.First || next == s.Front.First && s.cut.tail != TailClean
}

// wasTruncated reports whether segment id, which is not in the chain, was dropped by a truncation.
func (s *salvage) wasTruncated(id uint64) bool {
	return lineage.IsDropped(s.Front, id) || len(s.Chain) > 0 && id < s.Chain[len(s.Chain)-1] && !s.aside[id]
}

// reportNewest reports the newest meta, and the last LSN that the log had before it was damaged.
// Both are in top, the newest valid segment, which is nil if there is none.
func (s *salvage) reportNewest(top *candidate) error {
	if top == nil {
		return nil
	}
	scan := s.Last
	if s.lastID() != top.ID {
		var err error
		if scan, err = top.scan(nil); err != nil {
			return err
		}
	}
	_, lost := scan.tail()
	s.Report.NewestMeta, s.Report.LostTo = scan.Meta, max(s.Report.LostTo, lost)
	s.NewestMetaCodec = scan.MetaCodec
	s.noteCodecs(scan)
	return nil
}
