package commit

import (
	"context"
	"math"
	"time"

	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/chain"
	"github.com/tidemark/tidemark/wal/internal/tail"
)

// This file puts appends into the queue, which gives them their positions and LSNs.

// Entry is one append: one record, or a batch.
type Entry struct {
	Data  []byte   // of the record, if Batch and Parts are nil
	Parts [][]byte // of the record, which is their concatenation
	Batch *Batch
	First LSN // not 0: the append fails with a ConflictError unless its first record gets this LSN

	awaited bool // the caller is certain to ask for the outcome
}

// Batch is an append of any number of records, with a meta or a truncation if it has them. After a
// crash the log has all of it or nothing. The truncation comes first, then Entry.First is compared,
// then come the meta and the records.
type Batch struct {
	Drafts        []byte // frames of the records, all with MORE
	Records       int
	Last          int  // offset in Drafts of the last record's frame
	Lent          bool // the caller may have changed data in Drafts after it was hashed
	UsesKeptSpace bool // the records may take the space that the log leaves free

	Meta    []byte
	HasMeta bool

	Stored []byte        // Meta as it is stored, unless Codec is 0
	Codec  segment.Codec // of Stored

	TruncateBack bool
	Back         LSN // with TruncateBack: the last record that stays
	Reset        LSN // not 0: all records are dropped, and the next one gets this LSN
}

// truncationSize is how many bytes a truncation without records needs, since it begins a segment.
const truncationSize = segment.GroupHeaderSize

// Len returns how many bytes of data the record e has, or math.MaxInt if that is less.
func (e Entry) Len() int {
	n := len(e.Data)
	for _, p := range e.Parts {
		n += min(len(p), math.MaxInt-n)
	}
	return n
}

// size returns how many bytes e takes in the queue.
func (e Entry) size() int {
	switch b := e.Batch; {
	case b == nil:
		return segment.FrameSize(e.Len())
	case b.Codec != 0:
		return len(b.Drafts) + segment.FrameSize(len(b.Stored))
	case b.HasMeta:
		return len(b.Drafts) + segment.FrameSize(len(b.Meta))
	default:
		return len(b.Drafts)
	}
}

// Place is the position that an append got, and its LSNs.
type Place struct {
	Seq         uint64 // position in the stream of appends, for Wait
	First, Last LSN    // of its records; Last is First-1 if it has none
}

// Append appends e and returns once e is durable. In a relaxed log it returns once e was written to
// the OS. It copies e. If the error is ErrUnknownOutcome, e may be in the log. After any other
// error e is not in the log and will not appear.
func (l *Line) Append(e Entry) (Place, error) { return l.append(e, want{durable: !l.Relaxed}) }

func (l *Line) append(e Entry, w want) (Place, error) {
	p, s, err := l.enqueue(context.Background(), e, &w)
	if err == nil {
		err = l.await(context.Background(), w, s)
	}
	return p, err
}

// AppendAsync puts a copy of e into the queue and returns. The log writes e within about HandAfter.
// Wait returns once e is durable. AppendAsync waits only for room in the queue and, on a full disk,
// for space. A truncation may also wait for earlier appends. If ctx ends during such a wait, the error is
// that of ctx. After an error e is not in the log and will not appear.
func (l *Line) AppendAsync(ctx context.Context, e Entry) (Place, error) {
	p, _, err := l.enqueue(ctx, e, nil)
	return p, err
}

// AppendAside returns once e is durable. It is for a caller that will not append again soon.
// Unlike Append, it does not make the next turn wait for that caller: see gather.
func (l *Line) AppendAside(e Entry) (Place, error) {
	e.awaited = true
	p, err := l.AppendAsync(context.Background(), e)
	if err != nil {
		return p, err
	}
	_ = l.Flush() // its caller counts as no committer; wait has the outcome
	return p, l.wait(context.Background(), want{seq: p.Seq, durable: true})
}

// enqueue puts e into the queue. If the caller is going to wait for e, w says for what. Then
// enqueue sets w.seq, and returns the caller's next step.
func (l *Line) enqueue(ctx context.Context, e Entry, w *want) (p Place, s step, err error) {
	var t try
	for {
		l.mu.Lock()
		var o *obstacle
		if err == nil {
			o, err = l.admit(e, &t)
		}
		if err != nil {
			l.leaveBacklog(&t.ticket)
			l.mu.Unlock()
			return p, s, err
		}
		if o == nil {
			p = l.push(e, t.end, w != nil || e.awaited)
			if w != nil {
				w.seq = p.Seq
				s = l.nextStep(*w)
			}
			l.mu.Unlock()
			return p, s, nil
		}
		if o == mustWait {
			l.awaitRoom(ctx)
		}
		l.mu.Unlock()
		err = l.overcome(ctx, o, &t)
	}
}

// try is what an append that is not queued yet has found out.
type try struct {
	ticket
	end *backEnd // with Batch.TruncateBack: where the log ends after it; nil: not known yet
}

// obstacle is why an append cannot be queued yet.
type obstacle struct {
	kind    obstacleKind
	lead    *lead       // for obstacleFull
	size    int64       // for obstacleSpace: bytes of the append
	misses  uint64      // for obstacleSpace: stall.misses
	seq     uint64      // for obstacleAppend: position of the other append
	list    *chain.List // for obstacleEnd: the segments
	back    LSN         // for obstacleEnd: Batch.Back
	rewound uint64      // for obstacleEnd: Line.mu.rewound
}

type obstacleKind uint8

const (
	obstacleWait   obstacleKind = iota // Line.room says when to try again
	obstacleFull                       // the queue is full, and this goroutine has taken the lead
	obstacleSpace                      // the disk was full: the append must find space first
	obstacleAppend                     // another append must be durable first
	obstacleEnd                        // the end of the log after a truncation must be read first
)

var mustWait = &obstacle{kind: obstacleWait}

// overcome removes the obstacle o. Its caller then calls admit again. An error fails the append.
func (l *Line) overcome(ctx context.Context, o *obstacle, t *try) error {
	switch o.kind {
	case obstacleFull:
		if ctx.Done() == nil {
			l.writeForOthers(o.lead)
		} else {
			go l.writeForOthers(o.lead)
		}
	case obstacleSpace:
		return l.findSpace(ctx, o.size, o.misses)
	case obstacleAppend:
		_ = l.wait(ctx, want{seq: o.seq, durable: true, passive: ctx.Done() != nil}) // the error is of the other append
	case obstacleEnd:
		end, err := l.findEnd(o)
		t.end = end
		return err
	}
	return ctx.Err()
}

// writeForOthers makes the turn t, which has no append of the caller.
func (l *Line) writeForOthers(t *lead) {
	t.cut = t.Write()
	l.settle(t, want{seq: nothing})
}

// admit returns nil if e can be queued now, and otherwise the obstacle. An error fails e. Requires
// mu.
func (l *Line) admit(e Entry, t *try) (*obstacle, error) {
	if err := l.refusal(); err != nil {
		return nil, err
	}
	size, b := l.sizeOf(e), e.Batch
	if s := &l.mu.stall; s.stops(int64(size)) && !l.mayUseKeptSpace(b) {
		return &obstacle{kind: obstacleSpace, size: int64(size), misses: s.misses}, nil
	}
	if o := l.findRoom(size, &t.ticket); o != nil {
		return o, nil
	}
	if b != nil && l.truncates(b) {
		if o, err := l.admitBack(b.Back, t.end); o != nil || err != nil {
			return o, err
		}
	}
	if e.First != 0 && e.First != l.firstOf(b) {
		return nil, &ConflictError{Want: e.First, Next: l.firstOf(b)}
	}
	return nil, nil
}

// sizeOf returns how many bytes of a segment e needs. Requires mu.
func (l *Line) sizeOf(e Entry) int {
	if b := e.Batch; b != nil && (b.Reset != 0 || l.truncates(b)) {
		return max(e.size(), truncationSize)
	}
	return e.size()
}

// mayUseKeptSpace reports whether b, which may be nil, may take the space that the log leaves free.
// Then b passes a stall, and does not end it.
func (l *Line) mayUseKeptSpace(b *Batch) bool {
	return b != nil && (b.Records == 0 || b.UsesKeptSpace) && l.supply.KeepsFree()
}

// findRoom returns nil if the queue has room for an append of size bytes. Otherwise the append
// joins the backlog, with the ticket t. Requires mu.
func (l *Line) findRoom(size int, t *ticket) *obstacle {
	q := &l.mu.queue
	t.large = size > QueueSize-segment.GroupHeaderSize
	if !q.isFull(size) && l.mu.backlog.isNext(*t) {
		l.leaveBacklog(t)
		return nil
	}
	l.mu.backlog.join(t)
	if l.mu.lead == nil || len(q.ops) == 0 {
		return mustWait
	}
	l.mu.gather.proxy = true
	return &obstacle{kind: obstacleFull, lead: l.begin(l.take(), want{seq: nothing})}
}

// truncates reports whether b drops records at the back. Requires mu.
func (l *Line) truncates(b *Batch) bool {
	return b.TruncateBack && b.Reset == 0 && b.Back < l.mu.next-1
}

// firstOf returns the LSN that the first record of b would get now. b is nil for a single record.
// Requires mu.
func (l *Line) firstOf(b *Batch) LSN {
	switch {
	case b == nil:
	case b.Reset != 0:
		return b.Reset
	case l.truncates(b):
		return b.Back + 1
	}
	return l.mu.next
}

// push adds e, which was admitted, to the queue. end is where the log ends if e truncates it. waits
// says whether the caller waits for e. Requires mu.
func (l *Line) push(e Entry, end *backEnd, waits bool) Place {
	q := &l.mu.queue
	if l.mu.riders.n > 0 && !q.hasCapacity(e.size()) {
		l.awaitRiders() // their memory is about to move
	}
	l.mu.seq++
	o := tail.Op{Seq: l.mu.seq, First: l.mu.next, Records: 1, Waits: waits}
	switch {
	case e.Batch != nil:
		l.pushBatch(&o, e.Batch, end)
	case e.Parts != nil:
		q.buf = segment.AppendParts(q.buf, e.Parts)
	default:
		q.buf = segment.AppendDraft(q.buf, segment.TypeRecord, false, e.Data)
	}
	o.End = len(q.buf)
	q.ops = append(q.ops, o)
	l.mu.next = o.First + LSN(o.Records)
	l.noteQueued(waits)
	return Place{Seq: o.Seq, First: o.First, Last: l.mu.next - 1}
}

// pushBatch is the part of push for a batch. It completes o. Requires mu.
func (l *Line) pushBatch(o *tail.Op, b *Batch, end *backEnd) {
	q := &l.mu.queue
	o.First, o.Records, o.UsesKeptSpace = l.firstOf(b), b.Records, b.UsesKeptSpace
	switch {
	case b.Reset != 0:
		o.Truncate, l.mu.reset = tail.TruncateAll, reset{o.Seq, b.Reset}
	case l.truncates(b):
		o.Truncate, o.Back = tail.TruncateBack, &end.pin
	}
	if o.Truncate != tail.TruncateNot {
		l.mu.rewound = o.Seq
	}
	if off := len(q.buf); b.HasMeta {
		o.Meta = codec.PlainMeta(b.Meta)
		if b.Codec != 0 { // a copy, or the data of every Entry would escape to the heap
			o.Meta.Stored, o.Meta.Codec = append([]byte{}, b.Stored...), b.Codec
		}
		q.buf = segment.AppendDraft(q.buf, segment.TypeMeta, b.Records > 0, o.Meta.Stored)
		segment.SetCodec(q.buf[off:], o.Meta.Codec)
	}
	if off := len(q.buf); b.Records > 0 {
		q.buf = append(q.buf, b.Drafts...)
		if b.Lent {
			segment.Redraft(q.buf[off:])
		}
		segment.EndBatch(q.buf[off+b.Last:])
	}
}

// noteQueued notes the time at which an append was queued. If no caller waits for it and nobody
// leads, noteQueued wakes the flusher. Requires mu.
func (l *Line) noteQueued(waits bool) {
	q := &l.mu.queue
	if waits {
		l.noteWaited()
		return
	}
	if !q.since.IsZero() && len(q.buf) <= HandSize {
		return
	}
	now := time.Now()
	if q.since.IsZero() {
		q.since = now
	}
	if l.mu.lead != nil {
		l.wakeFlusher(now)
	}
}

// noteWaited notes that a caller waits for an append in the queue. Requires mu.
func (l *Line) noteWaited() {
	if l.mu.queue.waited.IsZero() {
		l.mu.queue.waited = time.Now()
	}
}
