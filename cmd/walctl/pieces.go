package main

import (
	"bytes"
	"cmp"
	"errors"
	"io/fs"
	"iter"
	"path/filepath"
	"slices"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// pieceKind is the kind of a [piece].
type pieceKind uint8

const (
	pieceRecord    pieceKind = iota
	pieceMeta                // its LSN is that of the next record
	pieceLost                // records that are damaged or missing
	pieceTruncated           // records that the writer has dropped before they were read
	pieceRewound             // records that the writer has dropped after they were read
)

// piece is a part of a log: a record, a meta, or a range of records that are not there.
type piece struct {
	kind pieceKind
	lsn  segment.LSN
	last segment.LSN // of a range; of a lost one also [recovery.Unknown], or lsn-1: only a meta may be lost
	data []byte      // valid until the next step
	more bool        // the next record or meta belongs to the same batch
	old  bool        // a meta that was set before: each segment repeats the one in force
	why  error       // of a lost range

	codec segment.Codec // of data: see [tool.decoded]
	path  string        // of a record or a meta: its file
	off   int64         // and its offset there
}

var (
	errDone    = errors.New("the caller wants no more")
	errDropped = errors.New("the file was dropped meanwhile")
	errDamaged = errors.New("the rest is for recovery.Rescue")
)

// reader reads the records and metas of a log in their order. A writer may be at work. The reader
// goes on after damage.
type reader struct {
	*tool
	dir    string
	from   segment.LSN // records before it, and the metas between them, may be left out
	all    bool        // also read truncated records whose segment is still there
	follow bool        // wait for more at the end, until ctx ends
	rescue bool        // after damage, find every record that verifies; this reads the log from the start

	// group is called with each group that is read, and with the bytes of the log before it. nil:
	// nobody wants to know.
	group func(g segment.Group, before int64)

	s     *survey
	yield func(piece, error) bool

	next segment.LSN // the record that comes next; 0: not known
	told bool        // the caller knows about the record before next
	why  error       // why the records from next on are not there; nil: they may be

	meta    []byte // the last one; nil: none was read
	opening bool   // the last frame was the opening of a segment

	at    *segmentFile // the segment that scan reads; nil: none yet
	file  vfs.File
	scan  segment.Scanner
	tried int64 // where bytes did not verify, and were read again
	read  int64 // bytes of the segments before
}

// pieces returns what is in the log from r.from on. An error ends it.
func (r *reader) pieces() iter.Seq2[piece, error] {
	return func(yield func(piece, error) bool) {
		r.yield = yield
		err := r.run()
		if r.file != nil {
			_ = r.file.Close() // it was only read
		}
		if err != nil && err != errDone {
			yield(piece{}, err)
		}
	}
}

func (r *reader) run() error {
	if r.s == nil {
		s, err := r.look(r.dir)
		if err != nil {
			return err
		}
		r.s = s
	}
	live := r.s.live()
	r.next = r.s.first()
	if r.all && len(live) > 0 && live[0].begun() {
		r.next = min(r.next, live[0].First.Base)
	}
	if len(live) == 0 && r.s.frontErr != nil {
		return r.s.frontErr
	}
	err := r.segments(live)
	for tried := (*segmentFile)(nil); err == nil && r.why == errDropped && r.at != tried && !r.s.single; {
		tried = r.at // the writer has dropped even this newest segment
		err = r.goOn()
	}
	if err == nil {
		err = r.endLost()
	}
	if err == errDamaged {
		err = r.rescueRest()
	}
	if err == nil && errors.Is(r.s.err, segment.ErrVersion) {
		err = r.s.err
	}
	if err != nil || !r.follow {
		return err
	}
	for {
		if err := r.await(); err != nil {
			return err
		}
		if err := r.goOn(); err != nil {
			return err
		}
		if r.why != nil && (r.at == nil || r.at.end == nil) && r.why != errDropped {
			return r.why
		}
	}
}

// rescueRest passes on everything after the last piece that can still be read.
func (r *reader) rescueRest() error {
	for p, err := range recovery.Rescue(recovery.Config{FS: r.fsys, Dir: r.dir, Live: true}) {
		if err != nil {
			return err
		}
		had := p.LSN < r.next
		kind := pieceRecord
		switch p.Kind {
		case recovery.PieceMeta:
			kind, had = pieceMeta, had || p.LSN == r.next && r.meta != nil && bytes.Equal(p.Data, r.meta)
		case recovery.PieceGap:
			kind, had = pieceLost, had && p.Last < r.next
		}
		if had {
			continue
		}
		if own := r.why; kind == pieceLost && own != nil && (p.Last == recovery.Unknown || !errors.Is(own, segment.ErrCorrupt)) {
			p.Why, r.why = own, nil // an error of the file system, or what the examination knows about the end
		}
		if err := r.emit(piece{kind: kind, lsn: p.LSN, last: p.Last, data: p.Data, more: p.More, why: p.Why, codec: p.Codec, path: p.Path, off: p.Offset}); err != nil {
			return err
		}
	}
	return nil
}

// endLost reports the records that are missing after the last one.
func (r *reader) endLost() error {
	if r.why == nil && r.s.plan != nil {
		r.why = r.lacksEnd(r.s.plan.Report.Corruptions)
	}
	if r.why == nil || r.why == errDropped {
		return nil
	}
	last := recovery.Unknown
	if r.at != nil && r.at.end != nil {
		last = r.at.end.Last
	}
	if last < r.next {
		return nil
	}
	if r.rescue {
		return errDamaged
	}
	return r.emit(piece{kind: pieceLost, lsn: r.next, last: last, why: r.why})
}

// lacksEnd returns the damage after the last record, or nil. Only an examination of the log can find
// it if the newest file is missing or cut short.
func (r *reader) lacksEnd(found []*segment.CorruptError) error {
	for _, c := range found {
		id, ok := segment.ParseName(filepath.Base(c.Path))
		if ok && (r.at == nil || id >= r.at.id) && (c.LSN == 0 || c.LSN >= r.next) {
			return c
		}
	}
	return nil
}

// emit passes p on.
func (r *reader) emit(p piece) error {
	if err := r.ctx.Err(); err != nil {
		return err
	}
	if !r.yield(p, nil) {
		return errDone
	}
	r.told = r.told || p.kind != pieceMeta
	return nil
}

// segments reads all segments of the list.
func (r *reader) segments(list []*segmentFile) error {
	for i, p := range list {
		if i+1 < len(list) && p.end != nil && p.end.Last < r.from {
			r.next = max(r.next, p.end.Last+1)
			continue
		}
		err := r.enter(p)
		if err == nil {
			err = r.rest()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// enter makes p the segment that r reads. If that is impossible, it notes why.
func (r *reader) enter(p *segmentFile) error {
	if r.file != nil {
		_ = r.file.Close() // it was only read
		r.read += r.at.size
	}
	r.file, r.at, r.tried = nil, p, 0
	if !p.begun() {
		return r.damaged(cmp.Or(p.headerErr, p.openingErr))
	}
	if err := r.missing(p.First.Base); err != nil {
		return err
	}
	file, err := r.fsys.Open(p.Path, vfs.ReadOnly)
	if errors.Is(err, fs.ErrNotExist) {
		err = errDropped
	}
	if err != nil {
		return r.damaged(err)
	}
	r.file, p.ReaderAt = file, file
	limit := p.size
	if p.end != nil {
		limit = p.end.Length
	}
	r.scan.Start(&p.File, limit)
	return nil
}

// damaged notes why records are not there, or lets [recovery.Rescue] do the rest.
func (r *reader) damaged(why error) error {
	if r.why = why; r.rescue && why != errDropped {
		return errDamaged
	}
	return nil
}

// missing reports the records from r.next to the one before lsn, if there are any.
func (r *reader) missing(lsn segment.LSN) error {
	first, why := r.next, r.why
	if lsn <= first || first == 0 {
		r.next = max(first, lsn)
		return nil
	}
	if r.rescue && why != errDropped {
		return errDamaged
	}
	r.next, r.why, r.meta = lsn, nil, nil
	if why == errDropped {
		return r.emit(piece{kind: pieceTruncated, lsn: first, last: lsn - 1})
	}
	if why == nil {
		c := &segment.CorruptError{Path: segment.Path(r.dir, r.at.First.Prev.ID), LSN: first, Reason: "the file is missing"}
		if slices.ContainsFunc(r.s.segments, func(p *segmentFile) bool { return p.id == r.at.First.Prev.ID }) {
			c.Reason = "the file is that of another segment"
		}
		why = c
	}
	return r.emit(piece{kind: pieceLost, lsn: first, last: lsn - 1, why: why})
}

// rest reads the rest of the segment.
func (r *reader) rest() error {
	for r.file != nil {
		switch r.scan.Next() {
		case segment.StepGroup:
			g := r.scan.Group()
			if g.Kind == segment.KindSeal || r.ended(r.scan.GroupOff()) {
				return nil
			}
			if r.group != nil {
				r.group(g, r.read+r.scan.GroupOff())
			}
			if g.Records > 0 && g.End() <= r.from {
				r.scan.SkipGroup()
				r.next = max(r.next, g.End())
			}
		case segment.StepFrame:
			f := r.scan.Frame()
			if r.ended(f.Off) {
				return nil
			}
			if err := r.frame(f); err != nil {
				return err
			}
		case segment.StepEnd:
			if goesOn, err := r.goesOn(); !goesOn {
				return err
			}
		}
	}
	return nil
}

// ended reports whether the segment ends at off or before.
func (r *reader) ended(off int64) bool { return r.at.end != nil && off >= r.at.end.Length }

func (r *reader) frame(f *segment.Frame) error {
	p := piece{lsn: r.scan.NextLSN(), data: f.Data, more: f.More && !r.ended(f.End()), codec: f.Codec, path: r.at.Path, off: f.Off}
	switch f.Type {
	case segment.TypeRecord:
		p.lsn = f.LSN
		if err := r.missing(f.LSN); err != nil {
			return err
		}
		if f.LSN < r.next {
			return nil // truncated
		}
		r.next, r.why, r.opening = f.LSN+1, nil, false
	case segment.TypeMeta:
		p.kind = pieceMeta
		p.old = r.opening
		if p.old && r.meta != nil && bytes.Equal(r.meta, f.Data) {
			return nil // it was passed on
		}
		r.opening, r.meta = false, append([]byte{}, f.Data...)
	case typeOpening:
		r.opening = true
		return nil
	default:
		return nil
	}
	return r.emit(p)
}

// goesOn is called when the scan has ended. It returns true if the scan can go on after damage.
func (r *reader) goesOn() (bool, error) {
	stop, newest := r.scan.Stop(), r.at.end == nil && !r.at.parted
	switch {
	case r.scan.AtLimit() || r.ended(stop.Off) || r.at.parted && r.scan.Blank():
		return false, nil
	case newest && stop.Kind == segment.StopInvalid && (r.follow || !r.damagedAt(stop)):
		return false, nil
	case r.tried != stop.Off && r.scan.Again(): // the writer may have been at work there
		r.tried = stop.Off
		return true, nil
	case r.isGone():
		return false, r.damaged(errDropped)
	}
	if err := r.damaged(stop.Err); err != nil {
		return false, err
	}
	r.meta = nil // the damaged bytes may have had another one
	return r.scan.PassGroup(), nil
}

// damagedAt reports whether the newest segment is damaged where its scan has ended. Otherwise the
// log ends there: see package recovery.
func (r *reader) damagedAt(stop segment.Stop) bool {
	c, err := new(segment.Scanner).Claims(&r.at.File, stop.Off, r.at.size)
	return err != nil || c.Durable > stop.Off
}

// isGone reports whether the writer has removed or reused the file of the segment.
func (r *reader) isGone() bool {
	file, err := r.fsys.Open(r.at.Path, vfs.ReadOnly)
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	defer file.Close()
	h, err := segment.ReadHeader(file, r.at.Path, r.at.id)
	return err == nil && h.Salt != r.at.Header.Salt
}
