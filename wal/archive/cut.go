package archive

import (
	"cmp"
	"context"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/inner"
)

// This file cuts the segments of a plan into pieces, and puts them.

const (
	pieceSize   = 4 << 20 // bytes; a piece ends with the group that reaches it
	commitEvery = 8       // pieces, in a long round
)

// cutter is the second half of a round.
type cutter struct {
	*Archiver
	img  *inner.Image
	at   time.Time // the log had img by then
	buf  *buffer
	last piece // the newest piece that was put, or plan.from
	next piece // the one after it, as far as it is known
	done piece // the newest piece that may be committed
}

// run puts the pieces for the parts of p, and commits them.
func (c *cutter) run(ctx context.Context, p plan) error {
	c.buf = buffers.Get().(*buffer)
	defer buffers.Put(c.buf)
	c.last, c.next, c.done = p.from, p.from, c.writer.tip
	c.next.N, c.next.Codecs, c.next.Key = c.writer.tip.N+1, c.img.Front.Codecs, c.img.Front.Key
	if p.cause != "" {
		c.next.Fork, c.next.Cause = c.next.N, p.cause
	}
	if c.next.Time.Sub(c.at) > clockSlack {
		c.next.Era = c.next.N
		c.next.Time = c.at.UTC()
	}
	if p.cause == CauseTimeline {
		// A restore to an earlier time must find the old timeline. So the new one begins now, even if
		// its segments are older.
		c.next.stamp(c.at)
	}
	if p.from.N == 0 && len(p.parts) > 0 {
		c.next.Since = p.parts[0].First.Base
		c.next.Partial = p.parts[0].First.Prev.ID != 0 || p.cause == CauseTimeline
	}
	var err error
	for i := 0; i < len(p.parts) && err == nil; i++ {
		err = c.segment(ctx, p.parts[i:], i == 0 && p.resumes)
	}
	if err == nil {
		err = c.front(ctx)
	}
	if c.writer.fresh { // also after damage: the pieces before it are sound
		err = cmp.Or(c.commit(ctx), err)
	}
	return err
}

// front puts a piece without bytes if FRONT or the era has changed. That comes after the records. So a
// restore to an LSN finds the first LSN from before, and no point lacks what an engine has written to
// allow the truncation.
func (c *cutter) front(ctx context.Context) error {
	p, now := &c.next, front{c.img.Front.First, c.img.End.ID, c.img.End.Length}
	was := *p
	if c.last.N == 0 { // the log has no segment
		p.Run, p.End, p.Since = run{Start: p.N, Base: now.First}, pin{Last: now.First - 1}, now.First
	}
	for _, f := range []front{p.Pending, now} {
		if f.First != 0 && (p.End.ID > f.ID || p.End.ID == f.ID && p.End.Length >= f.Length) {
			p.First, p.Partial, p.Pending = max(p.First, min(f.First, p.End.Last+1)), false, front{}
		}
	}
	if p.Pending.First == 0 && (now.First > p.First || p.Partial) {
		p.Pending = now
	}
	sameFront := p.First == was.First && p.Partial == was.Partial && p.Pending == was.Pending
	sameCodec := p.Key == c.last.Key && p.Codecs == c.last.Codecs
	if sameFront && sameCodec && p.Fork != p.N && p.Era != p.N {
		return nil
	}
	p.Off, c.buf.data = p.End.Length, withRoom(c.buf.data)
	return c.put(ctx, c.at, true)
}

// segment puts the pieces of parts[0]. resumes says that the archive has its beginning.
func (c *cutter) segment(ctx context.Context, parts []*inner.Part, resumes bool) error {
	part := parts[0]
	if !resumes {
		c.next.Run = run{Start: c.next.N, Base: part.First.Base, Step: part.First.Step, Prev: pinOf(part.First.Prev)}
		if c.last.End.ID != 0 {
			c.next.Run.PrevPiece = c.last.N
		}
		c.next.End, c.next.First = pin{ID: part.Header.ID, Salt: part.Header.Salt}, cmp.Or(c.next.First, part.First.Base)
	}
	// The segment had ended when the next one began. But the log never ended at the pin of a
	// truncation, without the batch that came with it.
	ended, isPoint := c.at, len(parts) == 1 || !parts[1].Truncates()
	if at := slices.IndexFunc(parts[1:], func(p *inner.Part) bool { return !p.Truncates() }); at >= 0 {
		if began := time.Unix(0, parts[1+at].First.Time); began.Before(ended) && !c.next.Partial {
			ended = began
		}
	}
	for c.next.End.Length < part.End.Length {
		if err := c.buf.cut(part, &c.next, c.pieceSize); err != nil {
			return err
		}
		if err := c.put(ctx, ended, isPoint || c.next.End.Length < part.End.Length); err != nil {
			return err
		}
	}
	return nil
}

// put stores c.next with the body in c.buf. isPoint says that HEAD may name it.
func (c *cutter) put(ctx context.Context, at time.Time, isPoint bool) error {
	c.next.stamp(at)
	if err := c.writer.put(ctx, c.next, c.buf.data); err != nil {
		return err
	}
	c.progress.uploaded(len(c.buf.data) - lineRoom)
	if c.last = c.next; isPoint {
		c.done = c.next
	}
	if c.next.N++; c.done.N < c.writer.tip.N+commitEvery {
		return nil
	}
	return c.commit(ctx)
}

func (c *cutter) commit(ctx context.Context) error {
	if c.done.N == c.writer.tip.N {
		return nil
	}
	err := c.writer.commit(ctx, c.done)
	if err == nil {
		c.reached(c.img)
	}
	return err
}

// buffer has the memory for one object.
type buffer struct {
	data    []byte // as for encode
	scanner segment.Scanner
}

var buffers = sync.Pool{New: func() any { return new(buffer) }}

// cut reads and verifies the next bytes of part, after p.End, and makes them the body of p. If there is
// damage, it returns the groups before it, and the error only if there are none.
func (b *buffer) cut(part *inner.Part, p *piece, size int64) error {
	// The scan gets its bytes from the body. So the body is what has verified, even if the log reuses
	// the file meanwhile.
	body := &recorder{file: part, off: p.End.Length, data: withRoom(b.data)}
	defer func() { b.data = body.data }()
	file, sc := part.File, &b.scanner
	file.ReaderAt, p.Off = body, p.End.Length
	if p.Off == 0 {
		body.data = append(body.data, part.Header.Encode()...) // one copy in the file may be damaged
		if err := file.ReadFirst(p.Run.Step); err != nil {     // the step may go beyond the end
			return err
		}
		sc.Start(&file, part.End.Length)
	} else {
		sc.StartAt(&file, part.End.Length, p.Off, p.End.Last+1, 0)
		sc.Follow(p.End.Chain, segment.HeaderSize)
	}
	if p.Off == 0 && file.First.Meta == nil { // a restore may have gone back to the engine before a machine
		p.Machine = 0
	}
	seen := *p // with the group that has not verified yet
	end := &seen.End
	for step := sc.Next(); step != segment.StepEnd; step = sc.Next() {
		if step == segment.StepGroup && sc.GroupOff() > segment.HeaderSize { // the group before it has verified
			*p = seen
			if end.Length-p.Off >= size {
				break
			}
		}
		if end.Length, end.Chain, end.Last = sc.Off(), sc.Chain(), sc.NextLSN()-1; step == segment.StepFrame {
			seen.Frames = group{sc.GroupOff(), end.Chain, end.Length}
			if f := sc.Frame(); f.Type == segment.TypeMeta {
				seen.noteMeta(codec.Visible(f.Codec, f.Data))
			}
		}
	}
	if sc.Ended() {
		if err := checkEnd(sc, part.Path, *end, pinOf(part.End)); err == nil {
			*p = seen
		} else if p.End.Length == p.Off {
			return err
		}
	}
	body.data = body.data[:lineRoom+max(p.End.Length, p.Run.Step)-p.Off]
	return nil
}

// noteMeta updates Machine for a meta at the end of p. A meta comes before the records of its batch.
func (p *piece) noteMeta(visible []byte) {
	if !kind.HasState(visible) {
		p.Machine = 0
	} else if p.Machine == 0 {
		p.Machine = p.End.Last + 1
	}
}

// checkEnd returns an error unless the scan has verified all up to want. It has come to got. If want has
// only a length, any chain and LSN are right.
func checkEnd(sc *segment.Scanner, path string, got, want pin) error {
	if err := sc.Err(); err != nil {
		return err
	}
	if got.Length != want.Length || want.Chain != 0 && (got.Chain != want.Chain || got.Last != want.Last) {
		return &segment.CorruptError{Path: path, Offset: got.Length, LSN: got.Last + 1, Reason: "the segment does not end where the log says"}
	}
	return nil
}

// recorder reads each byte of a file once, from off on, and keeps it in data after lineRoom.
type recorder struct {
	file io.ReaderAt
	off  int64
	data []byte
}

func (r *recorder) ReadAt(p []byte, off int64) (_ int, err error) {
	at, have := int(off-r.off)+lineRoom, len(r.data)
	if lacks := at + len(p) - have; lacks > 0 {
		var n int
		r.data = slices.Grow(r.data, lacks)
		n, err = r.file.ReadAt(r.data[have:][:lacks], r.off+int64(have-lineRoom))
		r.data = r.data[:have+n]
	}
	return copy(p, r.data[min(at, len(r.data)):]), err
}
