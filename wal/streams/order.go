package streams

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/tidemark/tidemark/internal/format/streamop"
	"github.com/tidemark/tidemark/wal"
)

// This file puts ops into the log, in one order.
//
// Each append to the log names the position that it must get. So once the log has lost an op, it
// accepts no later one until the set has noticed: see loss.go. This guarantees that every op in the
// log fits the ops before it.

// queue describes the ops that the log has accepted, and the table may not have applied yet.
type queue struct {
	next     LSN         // the position of the next op
	nextID   uint64      // of the next stream
	newest   wal.Pending // of the newest ops; zero: their outcome is known
	pruned   LSN         // creating and unwaited have nothing up to this position
	unseen   int         // bytes of ops since the cleaner got news
	creating map[string]LSN
	unwaited []unwaited // oldest first
	lost     map[*Stream]*loss

	keptMetas int64 // bytes of metas that may have taken the space of KeepFree, since an append did without
	forgiven  int64 // keptMetas before that append, which the log may yet lose
	forgiver  LSN   // its position
}

// unwaited is a change of a stream that its caller need not wait for.
type unwaited struct {
	stream *Stream // nil: the change creates streams
	pos    LSN     // of the last op of its batch
}

// sender says who submits ops.
type sender uint8

const (
	waiting     sender = iota // a caller that waits for the outcome
	async                     // a caller that may not
	maintenance               // the set itself, also in Close
)

// draft has the ops of one append to the log.
type draft struct {
	ops     []op
	changes []change
	names   []string // of the streams that it creates
	root    []byte   // nil: it sets none
	kept    bool     // it may take the space of KeepFree
	drops   bool     // it truncates or deletes, or prepares that
	metas   int64    // bytes that it takes, if it has only metas

	header [streamop.MaxHeader]byte
	batch  wal.Batch
}

// change has the bounds of a stream after a draft.
type change struct {
	stream *Stream
	after  bounds
}

var drafts = sync.Pool{New: func() any { return new(draft) }}

func (d *draft) reset() {
	clear(d.ops)
	clear(d.changes)
	d.ops, d.changes, d.names, d.root = d.ops[:0], d.changes[:0], nil, nil
	d.kept, d.drops, d.metas = false, false, 0
}

// submit calls stage under order, and hands the ops of the draft to the log. After an error
// nothing has changed. It may call stage twice.
func (s *Set) submit(ctx context.Context, by sender, stage func(*draft) error) (Pending, error) {
	if s.readOnly {
		return Pending{}, wal.ErrReadOnly
	}
	if by != maintenance && !s.cleaner.used.Load() {
		s.cleaner.used.Store(true)
		s.cleaner.kick()
	}
	d := drafts.Get().(*draft)
	p, err := s.tryInOrder(ctx, by, d, stage)
	if err == nil && d.drops {
		if s.cleaner.freed.Store(true); by == async {
			s.cleaner.kick()
		}
	}
	if by != maintenance && errors.Is(err, wal.ErrNoSpace) { // the log calls no hook while smaller appends fit
		s.cleaner.kick()
	}
	d.reset()
	drafts.Put(d)
	return p, err
}

// tryInOrder is the part of submit that holds order. If the log has lost earlier ops, it tries once more.
func (s *Set) tryInOrder(ctx context.Context, by sender, d *draft, stage func(*draft) error) (Pending, error) {
	if err := s.lockOrder(ctx); err != nil {
		return Pending{}, err
	}
	p, stale, err := s.try(ctx, by, d, stage)
	for retried := false; stale; retried = true {
		var lost bool
		if err := s.lockAfter(ctx, func() { lost = s.rollBack() }); err != nil {
			return Pending{}, err
		}
		if !lost || retried {
			break
		}
		d.reset()
		p, stale, err = s.try(ctx, by, d, stage)
	}
	s.order.Unlock()
	return p, err
}

// try is one attempt of submit. stale says that it may have failed because the log had lost earlier ops.
// Requires order.
func (s *Set) try(ctx context.Context, by sender, d *draft, stage func(*draft) error) (p Pending, stale bool, err error) {
	if by != maintenance && s.closed.Load() {
		return p, false, wal.ErrClosed
	}
	visible := s.log.LastLSN()
	if visible >= s.order.next || s.broken.Load() { // somebody else has appended to the log
		return p, false, s.catchUp()
	}
	s.order.prune(visible)
	if err := stage(d); err != nil {
		return p, s.hasLostOps(), err
	}
	size := s.journal.add(d.ops...) // before the log has them, since it may show them at once
	written, err := d.appendTo(ctx, s.log, s.order.next)
	if err != nil {
		s.journal.cut(size)
		return p, err != ctx.Err(), err
	}
	s.order.accept(d, written, by)
	for i := range d.ops {
		s.order.unseen += len(d.ops[i].Body) + opBytes
	}
	if s.order.unseen >= applyEvery {
		s.cleaner.pace.grown.Add(int64(s.order.unseen))
		s.order.unseen = 0
		ring(s.cleaner.news)
		if by == waiting && !s.relaxed {
			s.cleaner.pace.note()
		}
	}
	return Pending{set: s, log: written, losses: s.losses.Load(), drops: d.drops}, false, nil
}

// applyEvery is after how many bytes of ops the cleaner applies them. Appends do not: they would hold
// order while the processor waits for the memory of many streams.
const applyEvery = 64 << 10

// appendTo appends d to the log, at position pos.
func (d *draft) appendTo(ctx context.Context, log *wal.Log, pos LSN) (wal.Pending, error) {
	if len(d.ops) == 1 && !d.kept && d.root == nil {
		return log.AppendContext(ctx, pos, d.ops[0].AppendHeader(d.header[:0]), d.ops[0].Body)
	}
	b := &d.batch
	b.Reset()
	b.SetFirst(pos)
	for i := range d.ops {
		o := &d.ops[i]
		header := o.AppendHeader(d.header[:0])
		record := b.Extend(len(header) + len(o.Body))
		copy(record[copy(record, header):], o.Body)
	}
	if d.root != nil {
		b.SetMeta(d.root)
	}
	if d.kept {
		b.UseKeptSpace()
	}
	return log.AppendBatchContext(ctx, b)
}

// accept notes that the log has accepted d.
func (q *queue) accept(d *draft, p wal.Pending, by sender) {
	q.next, q.newest = p.Last+1, p
	if q.keptMetas += d.metas; !d.kept && len(d.ops) > 0 && q.keptMetas > 0 {
		q.forgiven, q.forgiver, q.keptMetas = q.keptMetas, p.Last, 0
	}
	unwaits := by == async && len(d.ops) > 0
	for _, c := range d.changes {
		c.stream.queued, c.stream.ahead = true, c.after
		if unwaits {
			q.unwaited = append(q.unwaited, unwaited{c.stream, p.Last})
		}
	}
	if len(d.names) == 0 {
		return
	}
	if q.creating == nil {
		q.creating = map[string]LSN{}
	}
	for _, name := range d.names {
		q.creating[name] = p.Last
	}
	if q.nextID += uint64(len(d.names)); unwaits {
		q.unwaited = append(q.unwaited, unwaited{nil, p.Last})
	}
}

// prune forgets the ops up to visible.
func (q *queue) prune(visible LSN) {
	if q.pruned == visible {
		return
	}
	q.pruned = visible
	q.unwaited = slices.DeleteFunc(q.unwaited, func(u unwaited) bool { return u.pos <= visible })
	if maps.DeleteFunc(q.creating, func(_ string, pos LSN) bool { return pos <= visible }); len(q.creating) == 0 {
		q.creating = nil
	}
}

// Pending is an append that has its place in the set and may not be durable yet. The caller may
// copy it, keep it, or ignore it.
type Pending struct {
	First, Last LSN // of its record; 0 for a batch: see [Part.First]

	set    *Set
	stream *Stream // nil for a batch
	log    wal.Pending
	losses uint64 // Set.losses when the log accepted it
	drops  bool   // as in its draft
}

// Wait returns nil once the append is durable, under any policy. If ctx ends first, Wait returns
// its error, and the append goes on. The other errors are those of [wal.Pending.Wait].
func (p Pending) Wait(ctx context.Context) error {
	err := p.log.Wait(ctx)
	if err == nil || err == ctx.Err() || p.set == nil {
		return err
	}
	return cmp.Or(p.set.report(ctx, p), err)
}

// Done returns a channel that is closed once Wait would return at once. It asks for the sync as
// Wait does, and needs no goroutine. Call Wait for the outcome.
func (p Pending) Done() <-chan struct{} { return p.log.Done() }

// waitVisible returns when an Append of the log would. In a relaxed log, an empty batch returns
// once all earlier appends are written. If the set has lost nothing meanwhile, p is among them.
func (p *Pending) waitVisible() error {
	if s := p.set; s.relaxed {
		if _, err := s.log.AppendBatch(&s.barrier); err == nil && s.log.LastLSN() >= p.log.Last && s.losses.Load() == p.losses {
			return nil
		}
	}
	return p.Wait(context.Background())
}
