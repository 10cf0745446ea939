package engine

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/tidemark/tidemark/service/entry"
	"github.com/tidemark/tidemark/wal"
)

const (
	localTerm   = 1
	settleAfter = 10 * time.Millisecond // an append that no caller waits for
	keptBuffer  = 256 << 10             // bytes; an idle partition keeps no larger buffer
)

// local is a partition of a single server. An entry is committed once it is durable. The goroutine
// that waits for an append also writes and settles it, so a lone append runs on a single goroutine.
//
// The locks are taken in the order upkeep, order, mu.
type local struct {
	ledger
	watched bool // watch will run; guarded by mu

	// order is held while an append takes its place, which may wait for the disk.
	order struct {
		sync.Mutex
		batch wal.Batch
	}
}

func (p *local) sync() error                       { return nil }
func (p *local) truncateFront(first wal.LSN) error { return p.log.TruncateFront(first) }
func (p *local) setOwner(owner string) error       { return setOwner(p.log, owner) }
func (p *local) noteDamage(error)                  {} // the other records stay readable
func (p *local) failure() error                    { return failure(p.name, p.log) }
func (p *local) Leader() Leader                    { return p.engine.Coordinator() }

func (p *local) ReadBarrier(context.Context) error {
	_, err := p.Bounds()
	return err
}

func (p *local) submit(prepare preparation) (Ticket, error) {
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
	p.addFlight(f)
	if !p.watched {
		p.watched = true
		time.AfterFunc(settleAfter, p.watch)
	}
	return f, nil
}

// watch settles the flights that no caller waits for.
func (p *local) watch() {
	if last := p.newestFlight(); last != nil {
		p.wait(context.Background(), last) // Stats.Lost counts a failure, and the log reports it
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.watched = len(p.mu.flights) > 0; p.watched {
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
		p.commit(f.header, f.start, f.size)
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

func (p *local) close(cause error) error {
	p.upkeep.Lock()
	defer p.upkeep.Unlock()
	p.order.Lock()
	defer p.order.Unlock()
	if _, _, closed := p.view(); closed != nil {
		return nil
	}
	p.drain()

	p.shut(cause)
	defer p.engine.readers.forget(p.log)
	return translate(p.name, p.log.Close())
}
