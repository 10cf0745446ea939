package chain

import (
	"errors"
	"time"

	"github.com/tidemark/tidemark/index"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// This file reads the records around an opening group that cannot be read. That group says where its segment
// begins, and where the one before it ends. A Segment never changes these, and the disk may come back. So both
// stay as they are, and readers get a stand-in: a Segment with those records that are certainly in the log.
//
//	the segment before, without a seal     |  opening group  |  the rest of its segment
//	---- stand-in -----|--- uncertain -----|--- unreadable --|------- stand-in ---------
//
// The opening may have been a truncation at the back. So the last records before it are uncertain, as many
// as the unreadable bytes can have replaced. They are certain with PassDamage, and if the later segment has a seal.

// standIn has the records of a segment from its Base up to, and without, next.
type standIn struct {
	*Segment
	next LSN

	// Of a segment whose opening is unreadable: it has replaced no record before this one.
	replacesFrom LSN

	// It is made again if the log has changed, or after until.
	epoch uint64
	end   int64 // End of the real segment
	until time.Time
}

// findAround returns a stand-in with record lsn. At has returned at and cause for that record. Otherwise findAround
// returns cause, with the end of the unreadable records.
func (l List) findAround(at int, lsn LSN, cause *segment.UnreadableError) (*Segment, error) {
	own := *cause
	own.Next = l[at].chain.Last.Load() + 1
	for ; at < len(l); at++ {
		s, next := l.readable(at)
		switch {
		case s == nil:
		case lsn < s.Base():
			own.Next = s.Base()
			return nil, &own
		case lsn < next:
			return s, nil
		}
	}
	return nil, &own
}

// readable returns l[at] or its stand-in, and the LSN after its records. It returns nil if there is neither.
func (l List) readable(at int) (s *Segment, next LSN) {
	err := l.Load(at)
	if last := l[at].sealedAt.Load(); err == nil && last != nil {
		return l[at], *last + 1
	}
	if err == nil && at+1 < len(l) {
		err = l[at+1].LoadHead()
	}
	if err == nil {
		return l[at], l[at].nextBase()
	}
	if in := l.standIn(at, err); in != nil {
		return in.Segment, in.next
	}
	return nil, 0
}

// loadAround loads and returns l[at], or else its stand-in.
func (l List) loadAround(at int) (*Segment, error) {
	err := l.Load(at)
	if in := l.standIn(at, err); in != nil {
		return in.Segment, nil
	}
	return l[at], err
}

// standIn returns the stand-in of l[at], for which Load has returned err, or nil.
func (l List) standIn(at int, err error) *standIn {
	if !errors.Is(err, segment.ErrUnreadable) {
		return nil
	}
	s := l[at]
	began := time.Now()
	epoch := s.chain.Rewinds.Now()
	end := s.End.Load()
	in := s.standIn.Load()
	if in != nil && in.epoch == epoch && in.end == end && began.Before(in.until) {
		return in
	}
	in = l.newStandIn(at)
	if in != nil {
		in.epoch = epoch
		in.end = end
		in.until = staleAt(began)
	}
	s.standIn.Store(in)
	return in
}

func (l List) newStandIn(at int) *standIn {
	if !l[at].loaded.Load() || at+1 == len(l) {
		return l.afterOpening(at)
	}
	next := l.standIn(at+1, l[at+1].LoadHead())
	if next == nil {
		return nil
	}
	return l[at].before(next.replacesFrom)
}

// staleAt returns when to repeat a scan around bad sectors that has just ended, since the disk may have changed.
func staleAt(began time.Time) time.Time {
	return time.Now().Add(max(time.Second, restFor*time.Since(began)))
}

// afterOpening returns the stand-in of l[at], whose opening cannot be read, or nil if its header or its end is unknown.
func (l List) afterOpening(at int) *standIn {
	s := l[at]
	header, size, err := s.readHeader()
	if err != nil {
		return nil
	}
	var holes vfs.Holes
	f := segment.File{ReaderAt: holes.Around(s), Path: s.Path, Header: header}
	in := &standIn{next: s.chain.Last.Load() + 1}
	end := s.End.Load() // after Last
	if at+1 < len(l) {
		if l[at+1].LoadHead() != nil {
			return nil
		}
		in.next = l[at+1].Base()
		if pin := l[at+1].First.Prev; pin.ID == s.ID {
			end = pin.Length
		}
	}
	first, off := firstRecord(&f, end, in.next)
	f.First.Base = first
	x, err := f.BuildIndex(end)
	if err != nil || end == 0 {
		return nil
	}
	in.replacesFrom = first
	if seal, _, ok, _ := f.ReadSeal(end, size); ok {
		in.replacesFrom = seal.Last + 1 - LSN(seal.Records)
	} else if !s.chain.PassDamage {
		in.replacesFrom -= min(first, mostHidden(&holes, off))
	}
	in.Segment = s.substitute(f, x, end)
	return in
}

// firstRecord returns the first record of f that verifies before end, and its offset. If there is none, it returns next and end.
func firstRecord(f *segment.File, end int64, next LSN) (LSN, int64) {
	var scan segment.Scanner
	scan.Start(f, end)
	scan.Between(0, next)
	for {
		step := scan.Next()
		if frame := scan.Frame(); step == segment.StepFrame && frame.LSN != 0 {
			return frame.LSN, frame.Off
		}
		if step == segment.StepEnd && !scan.Resume() {
			return next, end
		}
	}
}

// mostHidden returns how many records can begin in the holes before off.
func mostHidden(holes *vfs.Holes, off int64) (n LSN) {
	for _, hole := range holes.All() {
		if hole.Off < off {
			n = segment.MostRecordsBefore(min(hole.End, off))
		}
	}
	return n
}

// before returns a stand-in for the loaded segment s, with its whole batches before record limit.
func (s *Segment) before(limit LSN) *standIn {
	info, err := s.stat()
	if err != nil {
		return nil
	}
	var scan segment.Scanner
	x := new(index.Index)
	end := max(s.First.End, segment.HeaderSize)
	next := s.Base()
	for scan.Start(&s.File, info.Size); scan.NextLSN() <= limit; {
		step := scan.Next()
		if step == segment.StepEnd {
			break
		}
		frame := scan.Frame()
		if step == segment.StepFrame && frame.LSN != 0 {
			x.Add(uint32(frame.LSN-s.Base()), frame.Off)
		}
		if step == segment.StepFrame && !frame.More && next < scan.NextLSN() && scan.NextLSN() <= limit {
			end, next = frame.End(), scan.NextLSN()
		}
	}
	return &standIn{Segment: s.substitute(s.File, x, end), next: next}
}

// substitute returns a loaded Segment that reads the file of s up to end. No list has it.
func (s *Segment) substitute(f segment.File, x *index.Index, end int64) *Segment {
	in := &Segment{File: f, ID: s.ID, chain: s.chain, isStandIn: true}
	in.ReaderAt = s
	in.index.Store(x)
	in.End.Store(end)
	in.loaded.Store(true)
	return in
}
