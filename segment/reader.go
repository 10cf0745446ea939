package segment

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/tidemark/tidemark/index"
)

// First is the content of the opening step of a segment. Section 5.
type First struct {
	Opening
	Base  LSN
	End   int64  // offset after the frames of the step that come before its first record
	Step  int64  // offset after the whole step; a copy needs that much, even if a pin ends the segment earlier
	Chain uint64 // checksum of the header of the opening group
	Meta  []byte // in force before the first batch, as it is stored; nil: none
}

// openingChunk is how many bytes [File.ReadFirst] reads at a time. Most opening steps have a few
// hundred.
const openingChunk = 4 << 10

// File is a segment's file for readers.
type File struct {
	io.ReaderAt
	Path   string // for errors
	Header Header
	First  First // set by ReadFirst
}

// ReadFirst reads the opening step into f.First. The file has size bytes, and f.Header is set. If
// the step does not verify, the error is a [CorruptError] or a [VersionError]. Any other error is
// that of the file.
func (f *File) ReadFirst(size int64) error {
	first, err := f.readFirst(size)
	f.First = first
	return err
}

func (f *File) readFirst(size int64) (First, error) {
	var s Scanner
	s.Start(f, max(size, HeaderSize))
	s.SetChunk(openingChunk)
	if s.Next() != StepGroup {
		return First{}, s.firstError()
	}
	g := s.Group()
	if s.Next() != StepFrame {
		return First{}, s.firstError()
	}
	o, ok := decodeOpening(s.Frame().Data, f.Header.ID, g.Base)
	if !ok || s.Frame().Type != typeOpening || g.Chain != o.Prev.Chain {
		return First{}, &CorruptError{Path: f.Path, Offset: s.Frame().Off, LSN: g.Base, Reason: "the opening of the segment breaks a rule of the format"}
	}
	if o.incompat != 0 {
		return First{}, &VersionError{Path: f.Path, Offset: s.Frame().Off, What: fmt.Sprintf("feature word %#x", o.incompat)}
	}
	first := First{Opening: o, Base: g.Base, Chain: g.Sum, End: s.Frame().End()}
	for more, n := s.Frame().More, 0; more; n++ {
		if s.Next() != StepFrame {
			return First{}, s.firstError()
		}
		f := s.Frame()
		if f.Type == TypeMeta && n == 0 {
			first.Meta = append([]byte{}, f.Data...)
		}
		if s.next == g.Base { // no record yet
			first.End = f.End()
		}
		more = f.More
	}
	first.Step = s.Off()
	return first, nil
}

// firstError returns the error of a scan that has ended in the opening step.
func (s *Scanner) firstError() error {
	if s.stop.Err != nil {
		return s.stop.Err
	}
	return &CorruptError{Path: s.file.Path, Offset: s.off, LSN: s.next, Reason: "the opening group is cut short"}
}

// ReadSeal reads the seal after the segment's end. The file has size bytes. ok is false if there is
// no valid seal. x is nil if the seal has no valid index. The error is that of the file.
func (f *File) ReadSeal(end, size int64) (seal Seal, x *index.Index, ok bool, err error) {
	off := align(end, f.Header.Unit)
	if off+GroupHeaderSize > size {
		return seal, nil, false, nil
	}
	var s Scanner
	s.StartAt(f, size, off, 0, scanChunk)
	if s.Next() != StepGroup || s.Group().Kind != KindSeal || !s.nextIs(typeSeal) {
		return seal, nil, false, s.readError()
	}
	seal, ok = decodeSeal(s.Frame().Data)
	if !ok || seal.Length != end {
		return seal, nil, false, nil
	}
	if seal.index != indexSparse || !s.nextIs(typeIndex) {
		return seal, nil, true, s.readError()
	}
	x, decodeErr := index.Decode(s.Frame().Data, end, seal.Records)
	if decodeErr != nil || seal.Last+1-f.First.Base != LSN(seal.Records) {
		return seal, nil, true, nil
	}
	return seal, x, true, nil
}

// nextIs takes a step and reports whether it has found a frame of type t.
func (s *Scanner) nextIs(t Type) bool { return s.Next() == StepFrame && s.frame.Type == t }

func (s *Scanner) readError() error {
	if s.ended && s.stop.Kind == StopRead {
		return s.stop.Err
	}
	return nil
}

// Locate returns where a [Pin] can end the segment after record lsn: the offset after its frame,
// and the checksum of the header of its group. If lsn is the LSN before the segment's base, the
// place is before its first record, after the opening frame and any metas there. If the record is
// not found below limit, or a frame before it does not verify, the error is a [CorruptError].
//
// With the index x, Locate reads little more than the group of the record, and does not notice damage
// before that part. x may be nil.
func (f *File) Locate(x *index.Index, limit int64, lsn LSN) (end int64, chain uint64, err error) {
	var s Scanner
	base := f.First.Base
	// The index has no headers. So each scan begins earlier, until one passes that of the group.
	for back := LSN(1); x != nil && lsn >= base && back <= lsn-base; back *= 4 {
		at, _, ok := x.Find(uint32(lsn - base - back))
		if !ok || at.Off >= limit {
			break
		}
		s.StartAt(f, limit, at.Off, base+LSN(at.Ordinal), 2*readNext)
		if end, chain, err = s.locate(lsn); err != nil {
			break
		}
		if s.inGroup {
			return end, chain, nil
		}
		back = lsn - base - LSN(at.Ordinal)
	}
	return f.locateFromStart(limit, lsn)
}

// locateFromStart is Locate without an index.
func (f *File) locateFromStart(limit int64, lsn LSN) (end int64, chain uint64, err error) {
	if lsn+1 == f.First.Base {
		return f.First.End, f.First.Chain, nil
	}
	var s Scanner
	s.Start(f, limit)
	return s.locate(lsn)
}

// locate scans up to record lsn.
func (s *Scanner) locate(lsn LSN) (end int64, chain uint64, err error) {
	for {
		switch s.Next() {
		case StepGroup:
			if g := s.Group(); lsn >= g.End() {
				s.SkipGroup()
			}
		case StepFrame:
			if frame := s.Frame(); frame.LSN == lsn {
				return frame.End(), s.Chain(), nil
			}
		default:
			if s.stop.Err != nil {
				return 0, 0, s.stop.Err
			}
			return 0, 0, &CorruptError{Path: s.file.Path, Offset: s.off, LSN: lsn, Reason: "the segment ends before the record"}
		}
	}
}

// BuildIndex scans the segment up to end and returns a new index. It passes damage as
// [Scanner.Resume] does, so the index leads to every record that verifies. The error is a
// [VersionError], or that of the file.
func (f *File) BuildIndex(end int64) (*index.Index, error) {
	return f.BuildIndexFunc(Skip{}, end, func(LSN) {})
}

// BuildIndexFunc is [File.BuildIndex], and calls sound for each record that verifies, in order. It begins at from, unless
// that is zero.
func (f *File) BuildIndexFunc(from Skip, end int64, sound func(LSN)) (*index.Index, error) {
	x := new(index.Index)
	var s Scanner
	if from.Off == 0 {
		s.Start(f, end)
	} else {
		s.StartAt(f, end, from.Off, from.LSN, 0)
	}
	s.Between(f.First.Base, 0) // the opening group may be lost
	for {
		switch s.Next() {
		case StepFrame:
			if frame := s.Frame(); frame.LSN != 0 && frame.LSN >= f.First.Base {
				x.Add(uint32(frame.LSN-f.First.Base), frame.Off)
				sound(frame.LSN)
			}
		case StepEnd:
			if k := s.stop.Kind; k == StopRead || k == StopVersion {
				return nil, s.stop.Err
			}
			if s.inGroup && s.next >= f.First.Base {
				x.Add(uint32(s.next-f.First.Base), s.off) // the lengths may lead from the damaged record to the next
			}
			if s.AtLimit() || !s.Resume() {
				return x, s.readError()
			}
			x.Gap()
		}
	}
}

// ErrNoRecord means that the index does not lead to the record. Build the index again with
// [File.BuildIndex].
var ErrNoRecord = errors.New("segment: the index does not lead to the record")

// Reader reads single records. It is for one goroutine at a time, and keeps its memory. The zero
// value is ready to use.
type Reader struct{ scan Scanner }

// Frame returns the frame of the record that Read has returned last.
func (d *Reader) Frame() *Frame { return d.scan.Frame() }

// Read appends the stored data of record lsn to dst. x says where to look. Read reads nothing at or after
// limit. If the record, or a frame on the way to it, does not verify, the error is a
// [CorruptError]. See also [ErrNoRecord].
func (d *Reader) Read(f *File, x *index.Index, lsn LSN, limit int64, dst []byte) ([]byte, error) {
	base := f.First.Base
	ordinal := lsn - base
	if ordinal > math.MaxUint32 {
		return dst, ErrNoRecord
	}
	s := &d.scan
	if s.Guess(f, x, lsn, limit) {
		return append(dst, s.Frame().Data...), nil
	}
	at, next, ok := x.Find(uint32(ordinal))
	if !ok { // the index lacks the first records: they may be damaged
		at, next = index.Entry{Off: HeaderSize}, index.Entry{Ordinal: math.MaxUint32, Off: math.MaxInt64}
	}
	if at.Off >= limit {
		return dst, ErrNoRecord
	}
	s.seek(f, limit, at.Off, base+LSN(at.Ordinal), reach(at, next, uint32(ordinal), limit))
	s.skipTo(lsn) // if that ends the scan, Next returns StepEnd
	for {
		switch s.Next() {
		case StepFrame:
			if frame := s.Frame(); frame.LSN == lsn {
				return append(dst, frame.Data...), nil
			} else if frame.LSN > lsn {
				return dst, ErrNoRecord
			}
		case StepEnd:
			return dst, s.Blame(at.Off, base+LSN(at.Ordinal), lsn, cmp.Or(s.stop.Err, ErrNoRecord))
		}
	}
}
