package logdir

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io/fs"
	"iter"
	"path/filepath"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// ReadOptions says what to read. The zero value reads the log as it is, and skips the rest of a damaged group.
type ReadOptions struct {
	From      segment.LSN // records before it, and the metas between them, may be left out
	Truncated bool        // also read truncated records whose segment is still there
	Rescue    bool        // after damage, find every record that verifies; this reads the log from the start
	Follow    bool        // wait for more at the end, until the context ends

	// OnGroup gets each group, and the bytes of the segments that were read before it. It may be nil.
	OnGroup func(g segment.Group, before int64)

	// Durable returns the last record that Follow may read now. If it is nil, Follow reads all.
	Durable func() segment.LSN

	// OnIdle is called before each wait of Follow. Its error ends the reading. It may be nil.
	OnIdle func() error
}

// Pieces examines d, and returns [Survey.Pieces].
func (d Dir) Pieces(ctx context.Context, o ReadOptions) iter.Seq2[Piece, error] {
	return func(yield func(Piece, error) bool) {
		s, err := d.Examine()
		if err != nil {
			yield(Piece{}, err)
			return
		}
		s.Pieces(ctx, o)(yield)
	}
}

// Pieces returns the records and metas of the log in their order, and the ranges that are not there. It goes on
// after damage. An error ends it. Without a plan, s cannot show that the end of the log is missing.
func (s *Survey) Pieces(ctx context.Context, o ReadOptions) iter.Seq2[Piece, error] {
	return func(yield func(Piece, error) bool) {
		r := &reader{ctx: ctx, survey: s, opts: o, yield: yield}
		err := r.run()
		if r.file != nil {
			_ = r.file.Close() // it was only read
		}
		if err != nil && err != errDone {
			yield(Piece{}, err)
		}
	}
}

var (
	errDone     = errors.New("the caller wants no more")
	errDropped  = errors.New("the file was dropped meanwhile")
	errUnsynced = errors.New("the next group may not be durable")
	errDamaged  = errors.New("the rest is for recovery.Rescue")
)

// reader is the state of [Survey.Pieces]. It has up to three phases:
//
//  1. It scans the live segments. If it cannot read something, it notes why. It reports the range at the next
//     record or segment, since only that says where the range ends.
//  2. With Rescue, the first damage ends the scan with errDamaged, and [recovery.Rescue] reads the rest.
//  3. With Follow, it looks for more until ctx ends: see follow.go.
//
// A file that the writer has removed or recycled is no damage. Then why is errDropped, and the range is Truncated.
type reader struct {
	// Set at the beginning.
	ctx    context.Context
	survey *Survey
	opts   ReadOptions
	yield  func(Piece, error) bool

	// The place in the log.
	next       segment.LSN // the record that comes next; 0: not known
	hasYielded bool        // the caller has got a record or a range
	why        error       // why the records from next on are not there; nil: they may be
	meta       []byte      // the last one; nil: none was read

	// The place in the files.
	at           *Head    // the segment that scan reads; nil: none yet
	file         vfs.File // of at; nil: it cannot be read
	scan         segment.Scanner
	afterOpening bool  // no record or new meta has followed the opening frame yet
	retriedAt    int64 // where bytes did not verify, and were read again
	bytesBefore  int64 // of the segments before at
}

func (r *reader) run() error {
	live := r.survey.Live
	r.next = r.survey.First
	if r.opts.Truncated && len(live) > 0 && live[0].Begun() {
		r.next = min(r.next, live[0].First.Base)
	}
	if len(live) == 0 && r.survey.FrontErr != nil {
		return r.survey.FrontErr
	}
	err := r.readSegments(live)
	var tried *Head
	for err == nil && r.why == errDropped && r.at != tried && !r.survey.Single {
		tried = r.at // the writer has dropped even this newest segment
		err = r.readNew()
	}
	if err == nil {
		err = r.endLost()
	}
	if err == errDamaged {
		err = r.rescueRest()
	}
	if err == nil && errors.Is(r.survey.PlanErr, segment.ErrVersion) {
		err = r.survey.PlanErr
	}
	if err != nil && err != errUnsynced || !r.opts.Follow {
		return err
	}
	return r.followWriter()
}

// rescueRest passes on everything after the last piece that can still be read.
func (r *reader) rescueRest() error {
	for found, err := range recovery.Rescue(r.survey.Dir.Config()) {
		if err != nil {
			return err
		}
		p := pieceOf(found)
		if r.hasPassed(p) {
			continue
		}
		if p.Kind == Lost && r.why != nil && (p.Last == recovery.Unknown || !errors.Is(r.why, segment.ErrCorrupt)) {
			p.Why = r.why // an error of the file system, or what the examination knows about the end
			r.why = nil
		}
		if err := r.emit(p); err != nil {
			return err
		}
	}
	return nil
}

// hasPassed reports whether the scan has ended after p.
func (r *reader) hasPassed(p Piece) bool {
	switch p.Kind {
	case Meta:
		return p.LSN < r.next || p.LSN == r.next && r.meta != nil && bytes.Equal(p.Data, r.meta)
	case Lost:
		return p.LSN < r.next && p.Last < r.next
	}
	return p.LSN < r.next
}

// endLost reports the records that are missing after the last one.
func (r *reader) endLost() error {
	if r.why == nil && r.survey.Plan != nil {
		r.why = r.lacksEnd(r.survey.Plan.Report.Corruptions)
	}
	if r.why == nil {
		r.why = r.hiddenSegment()
	}
	if r.why == nil || r.why == errDropped {
		return nil
	}
	last := recovery.Unknown
	if r.at != nil && r.at.End != nil {
		last = r.at.End.Last
	}
	if last < r.next {
		return nil
	}
	if r.opts.Rescue {
		return errDamaged
	}
	return r.emit(Piece{Kind: Lost, LSN: r.next, Last: last, Why: r.why})
}

// lacksEnd returns the damage after the last record, or nil. Only an examination of the log can find
// it if the newest file is missing or cut short.
func (r *reader) lacksEnd(found []*segment.CorruptError) error {
	for _, c := range found {
		id, ok := segment.ParseName(filepath.Base(c.Path))
		if ok && (r.at == nil || id >= r.at.ID) && (c.LSN == 0 || c.LSN >= r.next) {
			return c
		}
	}
	return nil
}

// hiddenSegment returns the read error of a newer segment that may have records, or nil.
func (r *reader) hiddenSegment() error {
	plan := r.survey.Plan
	for _, h := range r.survey.Segments {
		err := cmp.Or(h.HeaderErr, h.OpeningErr)
		isNewer := r.at == nil || h.ID > r.at.ID
		if isNewer && errors.Is(err, segment.ErrUnreadable) && (plan == nil || h.ID <= plan.Pin.ID) {
			return err
		}
	}
	return nil
}

// emit passes p on.
func (r *reader) emit(p Piece) error {
	if err := r.ctx.Err(); err != nil {
		return err
	}
	p.Segment = r.at
	if !r.yield(p, nil) {
		return errDone
	}
	r.hasYielded = r.hasYielded || p.Kind != Meta
	return nil
}

// readSegments reads all segments of the list.
func (r *reader) readSegments(list []*Head) error {
	for i, h := range list {
		if i+1 < len(list) && h.End != nil && h.End.Last < r.opts.From {
			r.next = max(r.next, h.End.Last+1)
			continue
		}
		err := r.enter(h)
		if err == nil {
			err = r.readRest()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// enter makes h the segment that r reads. If that is impossible, it notes why.
func (r *reader) enter(h *Head) error {
	if r.file != nil {
		_ = r.file.Close() // it was only read
		r.bytesBefore += r.at.Size
	}
	r.file = nil
	r.at = h
	r.retriedAt = 0
	if !h.Begun() {
		return r.damaged(cmp.Or(h.HeaderErr, h.OpeningErr))
	}
	if err := r.skipTo(h.First.Base); err != nil {
		return err
	}
	file, err := r.survey.Open(h)
	if errors.Is(err, fs.ErrNotExist) {
		err = errDropped
	}
	if err != nil {
		return r.damaged(err)
	}
	r.file = file
	limit := h.Size
	if h.End != nil {
		limit = h.End.Length
	}
	r.scan.Start(&h.File, limit)
	return nil
}

// damaged notes why records are not there, or lets [recovery.Rescue] do the rest.
func (r *reader) damaged(why error) error {
	r.why = why
	if r.opts.Rescue && why != errDropped {
		return errDamaged
	}
	return nil
}

// skipTo reports the records from r.next to the one before lsn, if there are any.
func (r *reader) skipTo(lsn segment.LSN) error {
	first, why := r.next, r.why
	if lsn <= first || first == 0 {
		r.next = max(first, lsn)
		return nil
	}
	if r.opts.Rescue && why != errDropped {
		return errDamaged
	}
	r.next = lsn
	r.why = nil
	r.meta = nil
	if why == errDropped {
		return r.emit(Piece{Kind: Truncated, LSN: first, Last: lsn - 1})
	}
	if why == nil {
		c := &segment.CorruptError{Path: segment.Path(r.survey.Dir.Path, r.at.First.Prev.ID), LSN: first, Reason: "the file is missing"}
		if r.survey.HasFile(r.at.First.Prev.ID) {
			c.Reason = "the file is that of another segment"
		}
		why = c
	}
	return r.emit(Piece{Kind: Lost, LSN: first, Last: lsn - 1, Why: why})
}

// readRest reads the rest of the segment.
func (r *reader) readRest() error {
	durable := r.durable() // before the bytes are read, since others may still take their place
	for r.file != nil {
		switch r.scan.Next() {
		case segment.StepGroup:
			g := r.scan.Group()
			if g.Kind == segment.KindSeal || r.at.EndsBefore(r.scan.GroupOff()) {
				return nil
			}
			if g.Records > 0 && g.Base > durable {
				return r.stopBefore(g)
			}
			if r.opts.OnGroup != nil {
				r.opts.OnGroup(g, r.bytesBefore+r.scan.GroupOff())
			}
			if g.Records > 0 && g.End() <= r.opts.From {
				r.scan.SkipGroup()
				r.next = max(r.next, g.End())
			}
		case segment.StepFrame:
			f := r.scan.Frame()
			if r.at.EndsBefore(f.Off) {
				return nil
			}
			if err := r.takeFrame(f); err != nil {
				return err
			}
		case segment.StepEnd:
			if goesOn, err := r.passStop(); !goesOn {
				return err
			}
		}
	}
	return nil
}

func (r *reader) takeFrame(f *segment.Frame) error {
	p := Piece{LSN: r.scan.NextLSN(), Data: f.Data, More: f.More && !r.at.EndsBefore(f.End()),
		Codec: f.Codec, Path: r.at.Path, Offset: f.Off}
	switch f.Type {
	case segment.TypeRecord:
		p.LSN = f.LSN
		if err := r.skipTo(f.LSN); err != nil {
			return err
		}
		if f.LSN < r.next {
			return nil // truncated
		}
		r.next = f.LSN + 1
		r.why = nil
		r.afterOpening = false
	case segment.TypeMeta:
		p.Kind = Meta
		p.Repeated = r.afterOpening
		if p.Repeated && r.meta != nil && bytes.Equal(r.meta, f.Data) {
			return nil // it was passed on
		}
		r.afterOpening = false
		r.meta = append([]byte{}, f.Data...)
	case TypeOpening:
		r.afterOpening = true
		return nil
	default:
		return nil
	}
	return r.emit(p)
}

// passStop is called when the scan has ended. It returns true if the scan can go on after damage.
func (r *reader) passStop() (bool, error) {
	if !r.opts.Rescue && r.at.PassDropped(&r.scan) { // a rescue also finds out whether a meta is lost
		r.next = max(r.next, r.scan.NextLSN())
		r.meta = nil
		return true, nil
	}
	why := r.scan.Err()
	if r.opts.Follow && r.at.MayGrow() && errors.Is(why, segment.ErrCorrupt) {
		return false, nil // the next look reads these bytes again
	}
	if r.at.IsEnd(&r.scan) {
		return false, nil
	}
	var invalid *segment.CorruptError
	if errors.As(why, &invalid) && invalid.Offset != r.retriedAt { // the writer may have been at work there
		r.retriedAt = invalid.Offset
		r.scan.Again()
		return true, nil
	}
	if r.isGone() {
		return false, r.damaged(errDropped)
	}
	if err := r.damaged(why); err != nil {
		return false, err
	}
	r.meta = nil // the damaged bytes may have had another one
	return r.scan.PassGroup(), nil
}

// isGone reports whether the writer has removed or reused the file of the segment.
func (r *reader) isGone() bool {
	file, err := r.survey.Dir.FS.Open(r.at.Path, vfs.ReadOnly)
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	defer file.Close()
	h, err := segment.ReadHeader(file, r.at.Path, r.at.ID)
	return err == nil && h.Salt != r.at.Header.Salt
}
