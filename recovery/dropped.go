package recovery

import (
	"cmp"
	"errors"
	"math"

	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/segment"
)

// This file keeps dropped records out of a scan: see "Dropped records" in the package comment.
//
// Bytes that a scan has skipped or passed may have had two things that the end of the log needs: the meta in force, and the
// checksum of the last header. So the scan notes a doubt. Later bytes or FRONT most often settle it. Otherwise the scan begins
// again, and takes less on trust.

// dropped is what FRONT says about the dropped records of a segment, and what a scan has met among them.
type dropped struct {
	skip    segment.Skip // zero: FRONT has none with an outline of the segment
	maySkip bool         // the scan need not read the bytes before skip
	metaSum uint64       // of FRONT
	endsLog bool         // the segment is the last one of a checkpoint

	passUntil int64                   // the scan passes damage that begins before this offset
	damage    []*segment.CorruptError // that it has passed, in order
	hiddenEnd int64                   // where the last damage ends that may hide a meta
}

// doubts has the offsets of the first skipped or damaged bytes that an ending rests on. 0: it rests on none.
type doubts struct {
	meta  int64 // they may have had a newer meta
	chain int64 // they may have had the last header
}

// dropped returns what FRONT says about the dropped records of c.
func (c *candidate) dropped(pin *segment.Pin) dropped {
	front := c.plan.Front
	d := dropped{metaSum: front.MetaSum, endsLog: front.Ended && front.End.ID == c.ID}
	if c.head != nil || c.plan.cfg.Mode == Paranoid { // after a rebuilt head, the records may have other LSNs
		return d
	}
	d.passUntil = c.plan.cfg.unneeded(c.ID)
	if front.Skip.End != 0 && front.Skip.Fits(&c.File, c.Size, front.First) {
		d.skip = front.Skip
		d.maySkip = pin == nil && !c.plan.cfg.Full
	}
	return d
}

// unneeded returns the offset in segment id before which nothing needs the dropped records.
func (cfg *Config) unneeded(id uint64) int64 {
	switch from := cfg.Unarchived; {
	case from == nil, !cfg.Full, cfg.Mode != Strict, id < from.ID:
		return math.MaxInt64
	case id == from.ID:
		return from.Length
	}
	return 0
}

// walkPastDropped scans the segment, and sets X and an end that rests on no doubt.
func (s *Scan) walkPastDropped() error {
	for fresh := *s; ; *s = fresh {
		skips := s.start()
		if err := s.goOn(); err != nil {
			return err
		}
		switch doubt := s.doubt(); {
		case doubt == 0:
			return nil
		case skips:
			fresh.dropped.maySkip = false
		default:
			fresh.dropped.passUntil = doubt
		}
	}
}

// start begins the scan. It reports whether that skips dropped records.
func (s *Scan) start() (skips bool) {
	limit := s.Size
	if s.pin != nil {
		limit = min(limit, s.pin.Length)
	}
	s.reset()
	s.Durable = s.First.Base - 1
	k := s.dropped.skip
	skips = s.dropped.maySkip && k.LSN <= s.frontLSN && (k.Meta == 0 || k.Meta >= k.Off || s.readMeta(k.Meta))
	if !skips {
		s.sc.Start(&s.File, limit)
		s.sc.Between(s.First.Base, 0)
		return false
	}
	s.sc.StartAt(&s.File, limit, k.Off, k.LSN, 0)
	s.at.End, s.at.EndFrame, s.at.EndLSN = k.Off, k.Off, k.LSN-1
	s.at.doubts.chain = segment.HeaderSize
	if k.Meta >= k.Off {
		s.at.doubts.meta = segment.HeaderSize
	}
	s.good, s.before = s.at, s.at
	return true
}

// readMeta takes the meta at off. It returns false if none verifies there.
func (s *Scan) readMeta(off int64) bool {
	const firstChunk = 1 << 10 // bytes; most metas have a few dozen
	s.sc.StartAt(&s.File, s.Size, off, 0, firstChunk)
	if s.sc.Next() != segment.StepFrame || s.sc.Frame().Type != segment.TypeMeta {
		return false
	}
	s.at.takeMeta(s.sc.Frame())
	return true
}

// passDropped continues a scan that has ended at damage, if that has cost only dropped records.
func (s *Scan) passDropped() bool {
	stop, at := s.sc.Stop(), &s.at
	var damage *segment.CorruptError
	if stop.Off >= s.dropped.passUntil || !errors.As(stop.Err, &damage) {
		return false
	}
	var end LSN
	if s.pin != nil && s.pin.Length <= s.Size {
		end = s.pin.Last + 1
	}
	passed, mayHideMeta := s.sc.PassDropped(s.frontLSN, end)
	if !passed {
		return false
	}
	damage.Next = s.sc.NextLSN()
	s.dropped.damage = append(s.dropped.damage, damage)
	s.Index.Gap()
	meta := at.metaFrame
	if at.inBatch { // its meta counts once the end of the batch is found
		meta = s.good.metaFrame
	}
	if mayHideMeta {
		s.dropped.hiddenEnd = s.sc.Off()
		at.doubts.meta = cmp.Or(at.doubts.meta, stop.Off)
	}
	if s.sc.Chain() == 0 {
		at.doubts.chain = cmp.Or(at.doubts.chain, stop.Off)
		at.endGroup = 0
	}
	at.End, at.EndFrame, at.EndLSN = s.sc.Off(), s.sc.Off(), s.sc.NextLSN()-1
	at.frameChain, at.inBatch = at.endChain, false
	s.good = *at
	s.good.metaFrame = meta
	return true
}

// learnChain ends the doubt about the last header, since the next header or the pin has its checksum.
func (e *ending) learnChain(chain uint64) {
	if e.doubts.chain != 0 {
		e.endChain, e.frameChain = chain, chain
		e.doubts.chain = 0
	}
}

// doubt returns the offset of skipped or damaged bytes that the end of the scan rests on, or 0.
func (s *Scan) doubt() int64 {
	isFollowed := s.pin != nil && s.whole() && !s.dropped.endsLog // the next opening has the meta
	if isFollowed || s.doubts.meta == 0 || s.frontConfirmsMeta() {
		return s.doubts.chain
	}
	return s.doubts.meta
}

// frontConfirmsMeta reports whether FRONT says that no damage has hidden a meta after the one that the scan has found.
func (s *Scan) frontConfirmsMeta() bool {
	d := &s.dropped
	if d.metaSum == frontfile.SumMeta(s.Header.Salt, s.Meta) {
		return true
	}
	return d.skip.End != 0 && d.hiddenEnd <= d.skip.End && d.skip.Meta == s.metaOff
}

// Outline returns where the newest frames are, or nil if damage may hide some.
func (s *Scan) Outline() *segment.Outline {
	if s.head != nil || len(s.gaps) > 0 {
		return nil
	}
	return &segment.Outline{End: s.EndFrame, Meta: s.metaOff}
}
