package produce

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/tidemark/tidemark/service/internal/engine"
)

const (
	minWindow = 16
	maxWindow = 512 // batches

	tolerableDelay = 100 * time.Millisecond
	adjustEvery    = 250 * time.Millisecond
	windowLife     = 5 * time.Second // after its last adjustment
)

// pacer limits the batches that each connection has in flight, while those delay other clients.
//
// Each batch costs the members a round of raft. A client that pipelines batches to a thousand partitions
// can so queue a second of work. A lone append, the only one of its connection, waits for all of that.
//
// The limit is a window. A lone append adjusts it, if the last adjustment is at least adjustEvery ago. The period between
// the two is slow if even its fastest lone append was slow, so one slow partition is no cause. Slow is relative to the
// fastest append so far, so a long round trip is no cause either. There are two states:
//
//	unlimited  The window is 0. A slow period sets it to half of maxWindow.
//	limited    A slow period halves the window, down to minWindow. Any other period adds an eighth, or ends the
//	           limit if the window has reached maxWindow.
//
// The limit also ends windowLife after its last adjustment: without lone appends, it protects no client. A single server
// observes none, and stays unlimited. The zero value is ready.
type pacer struct {
	mu         sync.Mutex
	window     int // in batches
	adjustedAt time.Time

	fastestOfPeriod, fastestEver time.Duration // 0: there was no lone append
}

// observe notes how long a lone append has taken.
func (p *pacer) observe(took time.Duration, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.fastestOfPeriod = min(cmp.Or(p.fastestOfPeriod, took), took)
	p.fastestEver = min(cmp.Or(p.fastestEver, took), took)
	if now.Sub(p.adjustedAt) < adjustEvery {
		return
	}
	window := p.windowAt(now)
	switch {
	case p.fastestOfPeriod > 2*p.fastestEver+tolerableDelay:
		p.window = max(minWindow, cmp.Or(window, maxWindow)/2)
	case window < maxWindow:
		p.window = window + window/8
	default:
		p.window = 0
	}
	p.fastestOfPeriod = 0
	p.adjustedAt = now
}

// limit returns the batches that a connection may have in flight; 0: any number.
func (p *pacer) limit(now time.Time) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.windowAt(now)
}

func (p *pacer) windowAt(now time.Time) int {
	if now.Sub(p.adjustedAt) > windowLife {
		return 0
	}
	return p.window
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
