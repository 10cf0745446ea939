package kafka

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/tidemark/tidemark/service/engine"
)

const (
	minWindow, maxWindow = 16, 512 // batches

	tolerableDelay = 100 * time.Millisecond
	adjustEvery    = 250 * time.Millisecond
	windowLife     = 5 * time.Second // after its last adjustment
)

// pacer limits the batches that each connection has in flight, while those delay other clients.
//
// Each batch costs the members a round of raft. A client that pipelines batches to a thousand partitions
// can so queue a second of work. A lone append, the only one of its connection, waits behind that.
//
// The limit is a window. It halves when even the fastest lone append of a period was slow, and otherwise grows. Slow
// is relative to the fastest one so far, so a long round trip is no cause. Without lone appends there is no limit.
type pacer struct {
	mu       sync.Mutex
	size     int // 0: no limit
	adjusted time.Time

	fastest, fastestEver time.Duration // 0: there was none
}

// observe notes how long a lone append has taken.
func (p *pacer) observe(took time.Duration, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.fastest = min(cmp.Or(p.fastest, took), took)
	p.fastestEver = min(cmp.Or(p.fastestEver, took), took)
	if now.Sub(p.adjusted) < adjustEvery {
		return
	}
	size := p.sizeAt(now)
	switch {
	case p.fastest > 2*p.fastestEver+tolerableDelay:
		p.size = max(minWindow, cmp.Or(size, maxWindow)/2)
	case size < maxWindow:
		p.size = size + size/8
	default:
		p.size = 0
	}
	p.fastest = 0
	p.adjusted = now
}

// limit returns the batches that a connection may have in flight; 0: any number.
func (p *pacer) limit(now time.Time) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.sizeAt(now)
}

func (p *pacer) sizeAt(now time.Time) int {
	if now.Sub(p.adjusted) > windowLife {
		return 0
	}
	return p.size
}

// inFlight has the last batches of a connection, while there is a limit.
type inFlight []engine.Ticket

// add notes a batch, and waits until the limit allows the next one.
func (f *inFlight) add(ctx context.Context, t engine.Ticket, limit int) {
	if limit == 0 {
		*f = nil
		return
	}
	*f = append(*f, t)
	for len(*f) >= limit {
		(*f)[0].Wait(ctx) // the answer reports its error
		*f = (*f)[1:]
	}
}
