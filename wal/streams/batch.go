package streams

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/internal/format/machinefmt"
	"github.com/tidemark/tidemark/internal/format/streamop"
	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/wal"
)

// Batch has changes of any number of streams. [Set.AppendBatch] makes them in one step: readers see
// all of them or none, also after a crash. If one change is refused, the batch changes nothing.
//
// The zero value is an empty batch. A Batch is for one goroutine at a time. The set copies it, so
// the caller may change and append it again.
type Batch struct {
	parts  []*Part          // those beyond its length are for reuse
	byName map[string]*Part // the parts that create

	// Most callers ask for each stream once. So only a stream that may be in the batch needs the map.
	seen     idFilter
	byStream map[*Stream]*Part
	mapped   int // so many of the first parts are in byStream

	grants // for package machine; Reset keeps it
}

type grants = owner.Grants

// Stream returns the part of the batch for st, and adds one if there is none. The part is valid
// until [Batch.Reset].
func (b *Batch) Stream(st *Stream) *Part {
	if st != nil && b.seen.add(st.id) {
		return b.addFor(st)
	}
	if b.byStream == nil {
		b.byStream = map[*Stream]*Part{}
	}
	for _, p := range b.parts[b.mapped:] {
		if !p.creates {
			b.byStream[p.stream] = p
		}
	}
	b.mapped = len(b.parts)
	if p := b.byStream[st]; p != nil {
		return p
	}
	return b.addFor(st)
}

func (b *Batch) addFor(st *Stream) *Part {
	p := b.add()
	p.stream = st
	return p
}

// idFilter has a bit for the low 12 bits of each id.
type idFilter [64]uint64

// add reports whether id is certainly new.
func (f *idFilter) add(id uint64) bool {
	word, bit := &f[id/64%uint64(len(f))], uint64(1)<<(id%64)
	isNew := *word&bit == 0
	*word |= bit
	return isNew
}

// Create makes the batch create a stream, as [Set.Create] does, and returns the part for it. A
// second call with that name returns the same part, and replaces first. Once the batch is visible,
// [Set.Stream] returns the stream. One batch cannot delete a stream and use its name again.
func (b *Batch) Create(name string, first LSN) *Part {
	p := b.byName[name]
	if p == nil {
		if b.byName == nil {
			b.byName = map[string]*Part{}
		}
		p = b.add()
		p.name, p.creates, b.byName[name] = name, true, p
	}
	p.start = first
	return p
}

func (b *Batch) add() *Part {
	n := len(b.parts)
	if b.parts = slices.Grow(b.parts, 1)[:n+1]; b.parts[n] == nil {
		b.parts[n] = new(Part)
	}
	return b.parts[n]
}

// Size returns the number of bytes in the records and in the metas of b. A set accepts the larger
// of its SegmentSize and its MaxRecordSize.
func (b *Batch) Size() (size int) {
	for _, p := range b.parts {
		size += len(p.data) + len(p.meta)
	}
	return size
}

// Reset empties the batch and keeps its memory.
func (b *Batch) Reset() {
	for _, p := range b.parts {
		*p = Part{data: p.data[:0], ends: p.ends[:0], meta: p.meta[:0], bodies: p.bodies[:0]}
	}
	b.parts = b.parts[:0]
	b.seen = idFilter{}
	b.mapped = 0
	clear(b.byStream)
	clear(b.byName)
}

// Part has the changes of one stream in a [Batch]. Its methods work like those of [wal.Batch].
//
// The order of the calls does not matter. The set first truncates at the back, then compares the
// LSN of SetFirst, then sets the meta and appends the records. Last it truncates at the front, or
// deletes the stream.
type Part struct {
	stream *Stream // nil if it creates one
	name   string
	start  LSN

	data []byte // of all records
	ends []int  // where each ends in data
	meta []byte

	first, front, back, restart LSN

	creates, hasMeta, truncates, restarts, deletes, kept bool

	// Set by an append.
	id     uint64
	got    LSN
	bodies []body // of the records, if the set compresses
}

// Add adds a record. It copies data.
func (p *Part) Add(data []byte) {
	p.data = append(p.data, data...)
	p.ends = append(p.ends, len(p.data))
}

// Extend adds a record of n zero bytes and returns them. The caller must fill them before it calls
// another method of p, and before it appends the batch.
func (p *Part) Extend(n int) []byte {
	p.data = append(p.data, make([]byte, n)...)
	end := len(p.data)
	p.ends = append(p.ends, end)
	return p.data[end-n : end : end]
}

// SetMeta replaces the meta of the stream with a copy of meta.
func (p *Part) SetMeta(meta []byte) { p.meta, p.hasMeta = append(p.meta[:0], meta...), true }

// SetFirst sets the LSN that the first record must get. If it would get another, the batch fails
// with a [wal.ConflictError]. 0 removes the condition.
func (p *Part) SetFirst(lsn LSN) { p.first = lsn }

// TruncateBack drops the records above last, as [Stream.TruncateBack] does.
func (p *Part) TruncateBack(last LSN) { p.truncates, p.back = true, last }

// TruncateAll drops all records, as [Stream.Reset] does. A TruncateBack then has no effect.
func (p *Part) TruncateAll(next LSN) { p.restarts, p.restart = true, next }

// TruncateFront drops the records below first, as [Stream.TruncateFront] does.
func (p *Part) TruncateFront(first LSN) { p.front = first }

// Delete deletes the stream, as [Stream.Delete] does.
func (p *Part) Delete() { p.deletes = true }

// UseKeptSpace lets a batch without records take all the space of KeepFree, as a truncation may.
// Otherwise metas get a quarter of it. Use it for a meta that a truncation needs first.
func (p *Part) UseKeptSpace() { p.kept = true }

// Len returns the number of records in p.
func (p *Part) Len() int { return len(p.ends) }

// First returns the LSN that the first record of p got, after an append of the batch has returned
// nil. If p has no records, that is the LSN of the next one.
func (p *Part) First() LSN { return p.got }

// AppendBatch makes the changes of b in one step. It returns when [Stream.Append] would. The errors
// are those of the methods of Stream that make these changes. They name the stream that refused.
func (s *Set) AppendBatch(b *Batch) error {
	return s.submitAndWait(b.parts, owner.Granted(&b.grants), false)
}

// AppendBatchAsync is [Stream.AppendAsync] for a batch. An empty batch is a barrier: its Pending is
// done when all earlier appends are done. If the log loses the batch, all its streams refuse
// changes until a Wait or Sync has returned the error.
func (s *Set) AppendBatchAsync(b *Batch) (Pending, error) {
	return s.AppendBatchContext(context.Background(), b)
}

// AppendBatchContext is [Set.AppendBatchAsync] with a context. If ctx has ended, or ends while the batch
// waits, the error is that of ctx. The batch has then changed nothing: see [wal.Log.AppendContext].
func (s *Set) AppendBatchContext(ctx context.Context, b *Batch) (Pending, error) {
	return s.submitParts(ctx, b.parts, owner.Granted(&b.grants), async)
}

// change makes the changes of p, and returns once they are durable.
func (s *Set) change(p *Part) error { return s.submitAndWait([]*Part{p}, 0, true) }

// submitAndWait returns once the changes are visible, or durable. It repeats those that may take the
// space of KeepFree, since the log drops them too if an earlier append does not fit.
func (s *Set) submitAndWait(parts []*Part, granted owner.Kinds, durable bool) error {
	const most = 8 // attempts
	for attempts := 1; ; attempts++ {
		p, err := s.submitParts(context.Background(), parts, granted, waiting)
		switch {
		case err != nil:
			return err
		case durable:
			err = p.Wait(context.Background())
		default:
			err = p.waitVisible()
		}
		if p.drops {
			ring(s.cleaner.news)
			s.declareIfWhole()
		}
		if !errors.Is(err, wal.ErrNoSpace) || errors.Is(err, wal.ErrUnknownOutcome) || attempts == most || slices.ContainsFunc(parts, (*Part).grows) {
			return err
		}
	}
}

func (p *Part) grows() bool { return p.creates || len(p.ends) > 0 }

func (s *Set) submitParts(ctx context.Context, parts []*Part, granted owner.Kinds, by sender) (Pending, error) {
	var size int64
	for _, p := range parts {
		if !p.creates && (p.stream == nil || p.stream.set != s) {
			return Pending{}, errors.New("streams: the batch has a stream that is nil, or of another set")
		}
		if err := p.check(s.sizes); err != nil {
			return Pending{}, p.fail(err)
		}
		size += int64(len(p.data) + len(p.meta))
	}
	if err := tooLarge("a batch", size, s.sizes.batch); err != nil {
		return Pending{}, err
	}
	if s.codec.Compresses() {
		buf := codec.Borrow()
		defer buf.Return()
		for _, p := range parts {
			p.compress(s, buf)
		}
	}
	return s.submit(ctx, by, func(d *draft) error {
		grows := false
		for _, p := range parts {
			if err := p.stage(s, d, granted); err != nil {
				return p.fail(err)
			}
			grows, d.drops = grows || p.grows(), d.drops || p.kept
		}
		if !grows && !d.drops { // metas must leave room for the truncations that free the disk
			d.metas = size + metaBytes*int64(len(d.ops))
		}
		d.kept = !grows && (d.drops || s.order.keptMetas+d.metas <= s.sizes.keepFree/4)
		return nil
	})
}

// metaBytes is about how many bytes of a full disk a meta takes, in addition to its data.
const metaBytes = 256

func (p *Part) fail(err error) error {
	if p.creates {
		return named(p.name, err)
	}
	return p.stream.fail(err)
}

// check returns an error if no stream could take p.
func (p *Part) check(most sizes) error {
	largest, start := 0, 0
	for _, end := range p.ends {
		largest, start = max(largest, end-start), end
	}
	switch {
	case p.creates && (p.name == "" || len(p.name) > streamop.MaxName):
		return fmt.Errorf("a name of %d bytes, want 1 to %d", len(p.name), streamop.MaxName)
	case p.creates && (p.start == 0 || p.start > wal.MaxFirstLSN):
		return fmt.Errorf("first LSN %d, want 1 to %d", p.start, LSN(wal.MaxFirstLSN))
	case p.restarts && (p.restart == 0 || p.restart > wal.MaxFirstLSN):
		return fmt.Errorf("reset to LSN %d, want 1 to %d", p.restart, LSN(wal.MaxFirstLSN))
	}
	return cmp.Or(tooLarge("a record", int64(largest), most.record), tooLarge("a meta", int64(len(p.meta)), wal.MaxMetaSize))
}

// stage adds the ops of p to d, if they fit the stream. Requires order.
func (p *Part) stage(s *Set, d *draft, granted owner.Kinds) error {
	b, err := p.begin(s, d, granted)
	if err != nil {
		return err
	}
	add := func(kind streamop.Kind, lsn LSN, body []byte) {
		d.ops = append(d.ops, op{Kind: kind, Stream: p.id, LSN: lsn, Body: body})
		d.drops = d.drops || kind == streamop.Front || kind == streamop.Back || kind == streamop.Reset || kind == streamop.Delete
	}
	switch {
	case p.restarts:
		b.first, b.next, b.rewinds = p.restart, p.restart, b.rewinds+1
		add(streamop.Reset, b.next, nil)
	case p.truncates && p.back < b.first-1:
		return below(p.back, b.first-1)
	case p.truncates && p.back < b.next-1:
		b.next, b.rewinds = p.back+1, b.rewinds+1
		add(streamop.Back, b.next, nil)
	}
	if p.got = b.next; p.first != 0 && p.first != b.next {
		return &wal.ConflictError{Want: p.first, Next: b.next}
	}
	if p.hasMeta {
		b.owned = machinefmt.IsRoot(p.meta)
		add(streamop.Meta, 0, p.meta)
	}
	start := 0
	for i, end := range p.ends {
		record := body{data: p.data[start:end]}
		if s.codec.Compresses() {
			record = p.bodies[i]
		}
		d.ops = append(d.ops, op{Kind: streamop.Append, Joined: i > 0, Stream: p.id, LSN: b.next, Body: record.data, Method: record.method})
		b.next, start = b.next+1, end
	}
	switch {
	case p.front > b.next:
		return above(p.front, b.next)
	case p.deletes:
		b.deleted = true
		add(streamop.Delete, 0, nil)
		if p.creates { // it takes a number, and leaves its name free
			d.names[len(d.names)-1] = ""
		}
	case p.front > b.first:
		b.first = p.front
		add(streamop.Front, b.first, nil)
	}
	if !p.creates {
		d.changes = append(d.changes, change{p.stream, b})
	}
	return nil
}

// begin sets p.id, and returns the bounds of the stream before the changes of p.
func (p *Part) begin(s *Set, d *draft, granted owner.Kinds) (bounds, error) {
	if !p.creates {
		p.id = p.stream.id
		if p.deletes { // any caller may delete the stream of a machine
			granted |= owner.Machines
		}
		return p.stream.admit(granted)
	}
	s.lock()
	st := s.mu.byName[p.name]
	if s.mu.Unlock(); st != nil && !st.accepted().deleted || s.order.creating[p.name] != 0 {
		return bounds{}, errNameTaken
	}
	p.id = s.order.nextID + uint64(len(d.names))
	d.names = append(d.names, p.name)
	d.ops = append(d.ops, op{Kind: streamop.Describe, Stream: p.id, LSN: p.start, Arg: p.start, Body: streamop.Description{Name: p.name}.Append(nil)})
	return bounds{first: p.start, next: p.start}, nil
}
