package commit

import (
	"context"
	"time"

	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/tail"
)

// This file puts appends into the queue, which gives them their positions and LSNs.

// Place is the position that an append got, and its LSNs.
type Place struct {
	Seq         uint64 // its position, for Wait
	First, Last LSN    // of its records; Last is First-1 if it has none
}

// Append appends e and returns once e is durable. In a relaxed log it returns once e was written to
// the OS. It copies e. If the error is ErrUnknownOutcome, e may be in the log. After any other
// error e is not in the log and will not appear.
func (l *Line) Append(e Entry) (Place, error) { return l.append(e, want{durable: !l.Relaxed}) }

func (l *Line) append(e Entry, w want) (Place, error) {
	p, s, err := l.enqueue(context.Background(), &e, &w)
	if err == nil {
		err = l.await(context.Background(), w, s)
	}
	return p, err
}

// AppendAsync puts a copy of e into the queue and returns. The log writes e within about WriteAfter.
// Wait returns once e is durable. AppendAsync waits only for room in the queue and, on a full disk,
// for space. A truncation may also wait for earlier appends. If ctx ends during such a wait, the error is
// that of ctx. After an error e is not in the log and will not appear.
func (l *Line) AppendAsync(ctx context.Context, e Entry) (Place, error) {
	p, _, err := l.enqueue(ctx, &e, nil)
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

// enqueueLong is enqueue for any e: it waits until e is admitted, and copies e under the lock. It requires mu, and
// releases it.
func (l *Line) enqueueLong(ctx context.Context, e *Entry, w *want) (p Place, s step, err error) {
	var t try
	for {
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
		l.mu.Lock()
	}
}

// push adds e, which was admitted, to the queue. end is where the log ends if e truncates it. waits
// says whether the caller waits for e. Requires mu.
func (l *Line) push(e *Entry, end *backEnd, waits bool) Place {
	q := &l.mu.queue
	if !q.hasCapacity(e.size()) {
		l.awaitRiders() // their memory is about to move
	}
	l.mu.seq++
	o := tail.Op{Seq: l.mu.seq, First: l.mu.next, Records: 1, Waits: waits}
	if e.Batch != nil {
		l.pushBatch(&o, e.Batch, end)
	} else {
		q.buf = e.appendDraft(q.buf)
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
	o.First = l.firstOf(b)
	o.Records = b.Records
	o.UsesKeptSpace = b.UsesKeptSpace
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
	if !q.since.IsZero() && len(q.buf) <= WriteSize {
		return
	}
	now := time.Now()
	if q.since.IsZero() {
		q.since = now
	}
	if l.mu.freeLead != nil {
		l.wakeFlusher(now)
	}
}

// noteWaited notes that a caller waits for an append in the queue. Requires mu.
func (l *Line) noteWaited() {
	if l.mu.queue.waited.IsZero() {
		l.mu.queue.waited = time.Now()
	}
}
