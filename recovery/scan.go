package recovery

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"

	"github.com/tidemark/tidemark/index"
	"github.com/tidemark/tidemark/segment"
)

// Scan is what a scan of one segment found.
type Scan struct {
	segmentFile

	// Where the segment ends. endAt sets these.
	End        int64
	endChain   uint64 // checksum of the last group header before End
	EndLSN     LSN
	EndFrame   int64  // the end of the last frame; End if a pin ends the segment, which covers the marks too
	Meta       []byte // in force, as it is stored; nil: never set
	MetaCodec  segment.Codec
	endGroup   int64
	frameChain uint64
	metaOff    int64
	doubts     doubts

	Index   *index.Index  // of the records before End
	X       int64         // the first position that does not verify, or Size
	why     error         // what does not verify at X; nil at the end
	Proved  int64         // W, the highest watermark claimed
	Durable LSN           // the last LSN that Proved covers
	closed  bool          // the last group is a mark of Close
	Key     segment.KeyID // of the last record before End; 0: it has none, or the segment has no record

	// With [Config.PassDamage].
	Lost  *segment.CorruptError // why nothing in the file verifies; nil: something does
	Needs uint64                // the oldest segment from which the head was rebuilt; 0: none
	passage

	// Set before the scan begins.
	sc       *segment.Scanner // the plan may use it for the next scan; a LiveTail has its own
	pin      *segment.Pin     // the end that a later segment names; nil: the scan goes as far as it can
	live     bool             // a writer may be changing the file
	frontLSN LSN              // the log's first LSN, if FRONT knows the segment; the records before it were durable
	closedAt int64            // where FRONT says that Close or a recovery has ended it: all before was synced; 0: not known
	holes    *holes           // of the examination; may be nil
	dropped  dropped

	// The state of the scan.
	at     ending // where sc is
	good   ending // the last place where the segment can end
	before ending // the end of the group before the one that sc is in
	marks  []mark // ends of groups above Proved, oldest first

	codecs segment.Codec // the bits of all frames so far

	// What is at X and after it.
	claims    segment.Claims
	inGroup   bool  // X is inside a group whose header verifies
	groupEnd  int64 // the end of that group
	groupLast LSN   // its last LSN
}

// ending is a place where a segment can end, and what is true there. See [Scan] for the fields.
type ending struct {
	End      int64
	endChain uint64
	EndLSN   LSN
	EndFrame int64
	key      segment.KeyID
	metaFrame

	metaUnknown bool // see Report
	doubts      doubts

	endGroup   int64  // offset of the last group header
	watermark  int64  // in that header
	frameChain uint64 // as endChain, at EndFrame
	inBatch    bool   // the batch goes on after End
}

// metaFrame is the meta in force at an ending.
type metaFrame struct {
	Meta    []byte
	codec   segment.Codec
	metaOff int64 // 0: the segment has none before the ending
}

func (e *ending) takeMeta(f *segment.Frame) {
	e.metaFrame = metaFrame{append([]byte{}, f.Data...), f.Codec, f.Off}
	e.metaUnknown = false
	e.doubts.meta = 0
}

// mark is the end of a group, and the last LSN before it.
type mark struct {
	off int64
	lsn LSN
}

// scanOf returns a scan of f that has not begun.
func scanOf(f segmentFile) *Scan {
	s := &Scan{segmentFile: f}
	if f.head == nil {
		return s
	}
	s.Needs = cmp.Or(f.head.before.Needs, f.head.before.ID)
	if f.head.lost {
		s.Lost = f.head.damage
	}
	return s
}

// HasOwnHead reports whether Header and First are from the file. Otherwise a bad sector hides the opening group, and
// First is a guess.
func (s *Scan) HasOwnHead() bool { return !s.hidden }

// endAt ends the segment at e.
func (s *Scan) endAt(e ending) {
	s.End, s.endChain, s.EndLSN, s.EndFrame = e.End, e.endChain, e.EndLSN, e.EndFrame
	s.Meta, s.endGroup, s.frameChain = e.Meta, e.endGroup, e.frameChain
	s.MetaCodec, s.Key = e.codec, e.key
	s.metaUnknown = e.metaUnknown
	s.metaOff = e.metaOff
	s.doubts = e.doubts
}

// run scans the segment, up to the pin if there is one. Then it looks for watermarks at X and
// after it. Damage is a result. An error is one of the file, or a [segment.VersionError].
func (s *Scan) run() error {
	if err := s.walkPastDropped(); err != nil {
		return err
	}
	var err error
	if s.live && s.pin == nil {
		err = s.claimLive()
	} else {
		err = s.claim()
	}
	s.proveEnd()
	return err
}

// reset puts the state of the scan before the opening group.
func (s *Scan) reset() {
	s.Index = new(index.Index)
	s.at = ending{End: segment.HeaderSize, EndFrame: segment.HeaderSize, EndLSN: s.First.Base - 1}
	if h := s.head; h != nil {
		s.at.Meta, s.at.codec = h.before.Meta, h.before.MetaCodec
	}
	s.good, s.before = s.at, s.at
}

// goOn continues the scan as far as the segment verifies, and sets X and the end.
func (s *Scan) goOn() error {
	sealed := s.walk()
	stop := s.sc.Stop()
	switch {
	case sealed: // it ends the segment, whatever the pin says
		s.X, s.why, s.inGroup = s.sc.GroupOff(), nil, false
	case stop.Kind == segment.StopRead, stop.Kind == segment.StopVersion:
		return stop.Err
	default:
		s.X, s.why = stop.Off, stop.Err
		s.groupEnd, s.inGroup = s.sc.GroupEnd()
		s.inGroup = s.inGroup || len(s.dropped.damage) > 0 && s.X < s.groupEnd // the scanner may have left the group
	}
	switch {
	case s.pin != nil && s.X == s.pin.Length: // even within a batch
		s.at.End, s.at.EndFrame = s.X, s.X
		s.at.learnChain(s.pin.Chain)
		s.endAt(s.at)
	case !s.inGroup && !s.at.inBatch:
		s.at.End = s.X
		s.endAt(s.at)
	case s.X <= s.before.End: // the group's header does not fit its frames
		s.endAt(s.before)
	default:
		s.endAt(s.good)
	}
	return nil
}

// walk takes groups and frames as long as they verify. It reports whether it stopped at a seal.
func (s *Scan) walk() (sealed bool) {
	for {
		switch s.sc.Next() {
		case segment.StepGroup:
			s.takeGroup(s.sc.Group())
			if s.sc.Group().Kind == segment.KindSeal {
				return true
			}
		case segment.StepFrame:
			s.takeFrame(s.sc.Frame())
		default:
			if !s.passDropped() && !s.passGap() {
				return false
			}
		}
	}
}

func (s *Scan) takeGroup(g segment.Group) {
	s.reach(g.Base)
	if len(s.gaps) > 0 && s.at.EndFrame == s.sc.GroupOff() { // the header of the group before may be lost
		s.at.frameChain = g.Chain
	}
	s.at.learnChain(g.Chain)
	s.at.End = s.sc.GroupOff() // the group before is whole
	s.good, s.before = s.at, s.at
	s.marks = append(s.marks, mark{s.at.End, s.at.EndLSN})
	s.prove(g.Durable)
	if g.Kind == segment.KindSeal {
		return
	}
	s.closed = isMarkOfClose(g)
	s.groupLast = g.End() - 1
	s.at.endChain, s.at.endGroup, s.at.watermark = g.Sum, s.at.End, g.Durable
}

func (s *Scan) takeFrame(f *segment.Frame) {
	at := &s.at
	at.End, at.EndFrame, at.frameChain, at.inBatch = f.End(), f.End(), at.endChain, f.More
	switch f.Type {
	case segment.TypeRecord:
		s.reach(f.LSN)
		at.EndLSN, at.key = f.LSN, segment.KeyOf(f.Codec, f.Data)
		s.Index.Add(uint32(f.LSN-s.First.Base), f.Off)
	case segment.TypeMeta:
		at.takeMeta(f)
	}
	s.codecs |= f.Codec
	if !f.More {
		s.good = *at
	}
}

// prove notes that a watermark covers the segment up to w.
func (s *Scan) prove(w int64) {
	s.Proved = max(s.Proved, w)
	for provesOpening(s.Proved) && len(s.marks) > 0 && s.marks[0].off <= s.Proved {
		s.Durable, s.marks = s.marks[0].lsn, s.marks[1:]
	}
}

// proveEnd sets Durable to EndLSN if a watermark covers the last frame.
func (s *Scan) proveEnd() {
	if s.Proved >= s.EndFrame {
		s.Durable = s.EndLSN
	}
}

// claim looks for watermarks from X on.
func (s *Scan) claim() error {
	c, err := s.sc.Claims(&s.File, s.X, s.Size)
	if err != nil {
		return err
	}
	return s.claimed(c)
}

// claimed notes what is at X and after it.
func (s *Scan) claimed(c segment.Claims) error {
	if c.Newer != "" {
		return &segment.VersionError{Path: s.Path, Offset: s.X, What: c.Newer}
	}
	s.claims = c
	if s.inGroup && s.Header.Reused() {
		s.claims.Used = max(c.Used, min(s.groupEnd, s.Size))
	}
	s.prove(max(c.Durable, s.closedAt))
	return nil
}

// liveLooks limits how often a scan reads on in a segment that a writer is changing.
const liveLooks = 8

// claimLive is claim beside a writer. The writer may have written X, and more after it, since the
// scan read X. So a watermark above X is evidence of damage only if X still fails when it is read
// again.
func (s *Scan) claimLive() error {
	var later segment.Scanner // s.sc stays at X
	for range liveLooks {
		c, err := later.Claims(&s.File, s.X, s.Size)
		if err != nil {
			return err
		}
		if !wasDurable(s.X, c.Durable) || !s.sc.Again() {
			return s.claimed(c)
		}
		if err := s.goOn(); err != nil {
			return err
		}
		if wasDurable(s.X, c.Durable) {
			return errors.Join(s.claimed(c), s.checkReplaced())
		}
	}
	return s.claimed(segment.Claims{Zero: true, Used: s.X}) // the writer is faster than the scan
}

// errMoved says that the writer has made, removed or recycled a file since the examination listed
// the names. The examination begins again, as after any [fs.ErrNotExist] beside a writer.
var errMoved = fmt.Errorf("recovery: a writer was at work: %w", fs.ErrNotExist)

// checkReplaced returns errMoved if the file has become another segment since the scan began.
func (s *Scan) checkReplaced() error {
	h, err := segment.ReadHeader(s, s.Path, s.ID)
	if err != nil && !errors.Is(err, segment.ErrCorrupt) {
		return err
	}
	if s.holes.has(s.ID, 0, segment.HeaderSize) {
		return nil
	}
	if err != nil || h.Salt != s.Header.Salt {
		return errMoved
	}
	return nil
}

// Pin returns the pin that ends the segment. It is at End, or before the marks that follow the last
// frame if no watermark covers them: a crash may still take those marks.
func (s *Scan) Pin() segment.Pin {
	pin := segment.Pin{ID: s.ID, Salt: s.Header.Salt, Length: s.End, Durable: s.End, Chain: s.endChain, Last: s.EndLSN}
	if s.EndFrame <= s.Proved && s.Proved < s.End {
		pin.Length, pin.Durable, pin.Chain = s.EndFrame, s.EndFrame, s.frameChain
	}
	return pin
}
