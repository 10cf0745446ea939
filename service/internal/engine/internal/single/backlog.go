package single

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/wal"
)

const settleAfter = 10 * time.Millisecond // an append that no caller waits for

// While callers wait, their next request soon asks for all syncs. So many times, settle leaves a partition to them.
const mostPasses = 4

// backlog has the partitions of a server that have proposals.
//
// A request for many partitions appends to all, and then waits for one after the other. Its first
// wait starts all their syncs, so that they share one of the journal. Its other waits start none. So the
// later requests gather meanwhile, and each partition writes their batches as one group.
type backlog struct {
	callers atomic.Int32 // that wait for a proposal now

	mu      sync.Mutex
	unasked []*local // no caller has asked for the syncs of their newest proposals
	watched []*local // the next settle looks at them
}

// standing is the state of a partition in the backlog.
type standing struct {
	newest      wal.Pending
	unaskedFrom wal.LSN // 0: it is not in backlog.unasked
	watched     bool
	passes      int // of settle, since the last sync was asked for
}

func (b *backlog) add(p *local, pending wal.Pending) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := &p.standing
	s.newest = pending
	if s.unaskedFrom == 0 {
		s.unaskedFrom = pending.First
		b.unasked = append(b.unasked, p)
	}
	b.watch(p)
}

// watch makes sure that settle will look at p. Requires mu.
func (b *backlog) watch(p *local) {
	if p.standing.watched {
		return
	}
	if len(b.watched) == 0 {
		time.AfterFunc(settleAfter, b.settle)
	}
	p.standing.watched = true
	b.watched = append(b.watched, p)
}

// ask starts the syncs of all other partitions, unless that of pending has been asked for. The caller then waits for it.
func (b *backlog) ask(p *local, pending wal.Pending) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if from := p.standing.unaskedFrom; from == 0 || pending.First < from {
		return
	}
	for _, other := range b.unasked {
		other.standing.unaskedFrom = 0
		other.standing.passes = 0
		if other != p {
			other.standing.newest.Done()
		}
	}
	clear(b.unasked)
	b.unasked = b.unasked[:0]
}

// settle settles the proposals that no caller waits for.
func (b *backlog) settle() {
	b.mu.Lock()
	watched := b.watched
	b.watched = nil
	b.mu.Unlock()
	for _, p := range watched {
		f := p.Newest()
		if f == nil {
			b.unwatch(p)
			continue
		}
		passed := b.pass(p)
		if passed {
			p.Settle()
			b.unwatch(p)
			continue
		}
		go func() { // so that a stalled sync delays no other partition
			p.wait(context.Background(), f) // Stats.Lost counts a failure, and the log reports it
			b.unwatch(p)
		}()
	}
}

// pass reports whether settle may leave the sync of p to the callers, and counts that.
func (b *backlog) pass(p *local) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	p.standing.passes++
	return p.standing.passes <= mostPasses && b.callers.Load() > 0
}

// unwatch ends the watch of p. If p still has proposals, it begins the next one.
func (b *backlog) unwatch(p *local) {
	b.mu.Lock()
	p.standing.watched = false // first, so that a new proposal is either seen here, or watches p itself
	b.mu.Unlock()
	if p.Newest() != nil {
		b.mu.Lock()
		b.watch(p)
		b.mu.Unlock()
	}
}
