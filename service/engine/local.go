package engine

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/service/compact"
	"github.com/tidemark/tidemark/service/entry"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

const (
	localTerm   = 1
	settleAfter = 10 * time.Millisecond // an append that no caller waits for
	keptBuffer  = 256 << 10             // bytes; an idle partition keeps no larger buffer
)

// position is the state of a partition after one entry.
type position struct {
	lsn           wal.LSN
	next          uint64
	time, maxTime int64
}

var origin = position{maxTime: math.MinInt64}

func after(lsn wal.LSN, h entry.Header) position { return position{lsn, h.Next(), h.Time, h.MaxTime} }

// state is all that the durable entries of a partition amount to. A checkpoint saves it.
type state struct {
	position
	start     uint64
	producers producers
}

// apply adds the next entry. start is its [entry.Entry.Start].
func (s *state) apply(h entry.Header, start uint64) {
	s.producers.apply(h, s.time)
	s.position, s.start = after(s.lsn+1, h), max(s.start, start)
}

// local is a partition on one write-ahead log.
//
// An append passes two states. Append puts it in flight: it has an LSN and offsets. Once it is
// durable, settle applies it to the committed state, which readers see. The goroutine that waits for
// an append also writes and settles it, so a lone append runs on a single goroutine.
//
// The locks are taken in the order upkeep, order, mu.
type local struct {
	// Set by openLocal.
	place
	engine *Engine
	log    *wal.Log
	logger *slog.Logger

	config atomic.Pointer[pb.LogConfig]
	reads  atomic.Uint64               // entries read
	runs   atomic.Pointer[compact.Log] // nil before the first compaction; set under upkeep

	// upkeep is held during a checkpoint and a truncation.
	upkeep sync.Mutex

	// order is held while an append takes its place, which may wait for the disk.
	order struct {
		sync.Mutex
		batch wal.Batch
	}

	// mu is never held during I/O.
	mu struct {
		sync.Mutex
		committed state
		flights   []*flight // the entries after committed, in order
		ahead     producers // producers that have flights, as they will be after these
		unsaved   int64     // work for a replay, in bytes, since the last checkpoint
		lost      uint64
		hints     hints
		changed   chan struct{} // nil if no reader waits
		watched   bool          // watch will run
		closed    error

		share        float64   // for the next compaction, if that is above Options.CompactionShare
		cleanerErr   error     // of the last compaction
		cleanerRetry time.Time // after an error, no pass is due before it
	}
}

// flight is an entry on its way to the disk.
type flight struct {
	pending wal.Pending
	header  entry.Header
	start   uint64 // of a trim
	size    int

	done atomic.Bool
	err  error // written before done
}

func (p *local) configure(c *pb.LogConfig) { p.config.Store(c) }
func (p *local) failure() error            { return failure(p.name, p.log) }

func (p *local) Leader() Leader { return p.engine.Coordinator() }

func (p *local) ReadBarrier(context.Context) error {
	_, err := p.Bounds()
	return err
}

func (p *local) Append(b entry.Batch, c Conditions) (Ticket, error) {
	if b.Count == 0 || b.Codec != entry.Protobuf && b.Codec != entry.Kafka {
		return nil, reason.New(reason.Invalid, "%s: the batch is not from entry.Pack or entry.FromKafka", p.name)
	}
	if c.Producer != (entry.Producer{}) && (c.Producer.ID == 0 || c.Producer.Sequence > entry.MaxSequence) {
		return nil, reason.New(reason.Invalid, "%s: a producer needs an id above 0, and a sequence below 2^31", p.name)
	}
	e := entry.Entry{Payload: b.Payload, Header: entry.Header{
		Kind: entry.KindRecords, Codec: b.Codec, Compression: b.Compression, Count: b.Count, Producer: c.Producer,
	}}
	return p.submit(func(at position, now int64) (entry.Entry, *ticket, error) {
		if repeated, err := p.admit(e, c.Expect, at); repeated != nil || err != nil {
			return e, repeated, err
		}
		e.MaxTime = max(at.maxTime, b.MaxTime)
		if b.Untimed {
			e.MaxTime = max(e.MaxTime, now)
		}
		return e, nil, nil
	})
}

// admit decides whether batch e may follow position at. For a repeated batch it returns the ticket
// of the original. It checks that first, because an error would tell the caller that the batch is
// not in the log.
func (p *local) admit(e entry.Entry, expect *uint64, at position) (*ticket, error) {
	if e.Producer.ID != 0 {
		repeated, err := p.recognize(e.Header)
		if repeated != nil {
			return repeated, nil
		}
		if err = cmp.Or(p.engine.meta.checkEpoch(e.Producer), err); err != nil {
			return nil, err
		}
	}
	if expect != nil && *expect != at.next {
		return nil, reason.New(reason.Conflict, "%s: the append expects offset %d, but the next one is %d",
			p.name, *expect, at.next).WithExpected(*expect, at.next)
	}
	return nil, p.engine.reserve.take(p.name, int64(e.Size()), p.config.Load())
}

func (p *local) recognize(h entry.Header) (*ticket, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	original, err := p.producer(h.Producer.ID).check(p.name, h.Producer, h.Count)
	if original == nil {
		return nil, err
	}
	t := &ticket{partition: p, result: Result{Base: original.base, Time: original.time, Duplicate: true}}
	for _, f := range p.mu.flights {
		if f.header.Base == original.base && f.header.Count > 0 {
			t.flight = f
		}
	}
	return t, nil
}

// producer returns a producer as it will be after the flights. The caller holds mu.
func (p *local) producer(id uint64) producer {
	if ahead, ok := p.mu.ahead[id]; ok {
		return ahead
	}
	return p.mu.committed.producers[id]
}

// head returns the position after the flights. The caller holds mu.
func (p *local) head() position {
	if n := len(p.mu.flights); n > 0 {
		return after(p.mu.flights[n-1].pending.Last, p.mu.flights[n-1].header)
	}
	return p.mu.committed.position
}

// submit orders the entry that prepare makes for a position, unless prepare returns a ticket or an
// error instead.
func (p *local) submit(prepare func(at position, now int64) (entry.Entry, *ticket, error)) (Ticket, error) {
	p.order.Lock()
	defer p.order.Unlock()
	for {
		p.mu.Lock()
		at, refusal, lost := p.head(), p.mu.closed, p.mu.lost
		p.mu.Unlock()
		if refusal == nil && lost > 0 { // the next Open may find lost flights, so no condition can be judged
			refusal = p.failure()
		}
		if refusal != nil {
			return nil, refusal
		}
		now := max(time.Now().UnixMilli(), at.time)
		e, repeated, err := prepare(at, now)
		if err != nil {
			return nil, err
		} else if repeated != nil {
			return repeated, nil
		}
		e.Term, e.Base, e.Time = localTerm, at.next, now
		f, err := p.launch(e, at.lsn+1)
		if err == nil {
			return &ticket{p, f, Result{Base: e.Base, Time: e.Time}}, nil
		}
		// The cause may be an earlier flight that has failed unnoticed. Then the position was wrong.
		if p.drain() == 0 {
			return nil, translate(p.name, err)
		}
	}
}

// launch appends e to the log at lsn. The caller holds order.
func (p *local) launch(e entry.Entry, lsn wal.LSN) (*flight, error) {
	b := &p.order.batch
	e.Append(b.Extend(e.Size())[:0])
	b.SetFirst(lsn)
	pending, err := p.log.AppendBatchAsync(b)
	if b.Reset(); e.Size() > keptBuffer {
		*b = wal.Batch{}
	}
	if err != nil {
		return nil, err
	}
	f := &flight{pending: pending, header: e.Header, start: e.Start(), size: e.Size()}

	p.mu.Lock()
	defer p.mu.Unlock()
	if id := e.Producer.ID; id != 0 {
		p.mu.ahead[id] = p.producer(id).with(e.Header)
	}
	p.mu.flights = append(p.mu.flights, f)
	if !p.mu.watched {
		p.mu.watched = true
		time.AfterFunc(settleAfter, p.watch)
	}
	return f, nil
}

// watch settles the flights that no caller waits for.
func (p *local) watch() {
	p.mu.Lock()
	var last *flight
	if n := len(p.mu.flights); n > 0 {
		last = p.mu.flights[n-1]
	}
	p.mu.Unlock()
	if last != nil {
		p.wait(context.Background(), last) // Stats.Lost counts a failure, and the log reports it
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.watched = len(p.mu.flights) > 0; p.mu.watched {
		time.AfterFunc(settleAfter, p.watch)
	}
}

// wait returns the outcome of f.
func (p *local) wait(ctx context.Context, f *flight) error {
	if !f.done.Load() {
		switch err := f.pending.Wait(ctx); {
		case err == nil:
			p.settle()
		case errors.Is(err, ctx.Err()):
			return translate(p.name, err)
		}
	}
	if !f.done.Load() {
		p.order.Lock()
		p.drain()
		p.order.Unlock()
	}
	return f.err
}

// settle commits the flights that are durable. A flight's LSN cannot belong to another entry: after
// a failure, SetFirst refuses every append until drain has removed the lost flights.
func (p *local) settle() {
	p.mu.Lock()
	defer p.mu.Unlock()
	durable, n := p.log.LastLSN(), 0
	for _, f := range p.mu.flights {
		if f.pending.Last > durable {
			break
		}
		p.mu.committed.apply(f.header, f.start) // the commit point for readers
		if id := f.header.Producer.ID; id != 0 && p.mu.ahead[id].batches[0].base == f.header.Base {
			delete(p.mu.ahead, id)
		}
		p.mu.unsaved += replayCost(f.size)
		f.done.Store(true)
		n++
	}
	if n > 0 {
		p.mu.flights = slices.Delete(p.mu.flights, 0, n)
		p.wake()
	}
}

// drain waits for all flights, commits those that succeed, and returns the number of the others.
// Their offsets and sequences are free again. The caller holds order.
func (p *local) drain() (lost int) {
	p.mu.Lock()
	flights := slices.Clone(p.mu.flights)
	p.mu.Unlock()
	errs := make(map[*flight]error)
	for _, f := range flights {
		errs[f] = f.pending.Wait(context.Background())
	}
	p.settle()

	p.mu.Lock()
	defer p.mu.Unlock()
	for _, f := range p.mu.flights {
		if f.err = translate(p.name, errs[f]); f.err == nil {
			panic("engine: an append has succeeded, and the log does not have it")
		}
		f.done.Store(true)
		lost++
	}
	p.mu.flights = nil
	clear(p.mu.ahead)
	p.mu.lost += uint64(lost)
	return lost
}

type ticket struct {
	partition *local
	flight    *flight // nil for the repetition of a committed batch
	result    Result
}

func (t *ticket) Result() Result { return t.result }
func (t *ticket) Done() bool     { return t.flight == nil || t.flight.done.Load() }

func (t *ticket) Wait(ctx context.Context) error {
	if t.flight == nil {
		return nil
	}
	return t.partition.wait(ctx, t.flight)
}

func (p *local) Changed() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.changed == nil {
		p.mu.changed = make(chan struct{})
	}
	return p.mu.changed
}

// wake wakes the callers of Changed. The caller holds mu.
func (p *local) wake() {
	if p.mu.changed != nil {
		close(p.mu.changed)
		p.mu.changed = nil
	}
}

func (p *local) Bounds() (Bounds, error) {
	b, _, err := p.view()
	return b, err
}

// view returns the bounds, and the LSN of the last entry that readers may see.
func (p *local) view() (Bounds, wal.LSN, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := &p.mu.committed
	return Bounds{Start: s.start, HighWatermark: s.next, Next: p.head().next, Epoch: localTerm}, s.lsn, p.mu.closed
}

func (p *local) Stats() Stats {
	bounds, _, closed := p.view()
	s := Stats{Bounds: bounds, Reads: p.reads.Load(), Err: cmp.Or(closed, p.failure()), WAL: p.log}
	for _, segment := range p.log.Segments() {
		s.Bytes += segment.Size
		s.Segments++
	}
	s.Compaction = p.compaction(bounds, s.Bytes)
	s.Bytes += p.manifest().Bytes()
	p.mu.Lock()
	defer p.mu.Unlock()
	s.Producers, s.Lost = len(p.mu.committed.producers), p.mu.lost
	return s
}

func (p *local) close(cause error) error {
	p.upkeep.Lock()
	defer p.upkeep.Unlock()
	p.order.Lock()
	defer p.order.Unlock()
	if _, _, closed := p.view(); closed != nil {
		return nil
	}
	p.drain()

	p.mu.Lock()
	p.mu.closed = cause
	p.wake()
	p.mu.Unlock()
	p.closeRuns()

	if reason.Of(cause) != reason.NoSuchLog {
		if err := p.checkpoint(); err != nil {
			p.logger.Warn("no checkpoint written; the next start reads more entries", "error", err)
		}
	}
	defer p.engine.readers.forget(p.log)
	return translate(p.name, p.log.Close())
}
