package commit

import (
	"errors"
	"sync"
	"sync/atomic"
)

// gate parks [riders] until their appends are settled. A rider calls cond.Wait, and then outcome.
//
// Unlike a channel that is closed, a gate serves one queue after the other, so appends allocate nothing. But it is
// not used again once it has woken a rider whose append was not durable. This guarantees that a rider finds its own
// outcome, however late it looks.
type gate struct {
	cond    sync.Cond // on arrived
	arrived arrivals  // back to 0 once the gate has woken its riders

	trouble atomic.Pointer[outcomes] // nil: all appends that the gate has served are durable

	_ [48]byte // 128 bytes on 64-bit systems, which aligns it: riders write to only one cache line of it
}

// outcomes has the outcomes of the appends of one queue.
type outcomes struct {
	first uint64 // position of errs[0]
	errs  []error
}

// errUndecided tells a rider to wait anew: the turn ended before the sync, or the rider was dismissed.
var errUndecided = errors.New("commit: the outcome is not known yet")

func newGate() *gate {
	g := new(gate)
	g.arrived.all = make(chan struct{}, 1)
	g.cond.L = &g.arrived
	return g
}

// isIdle reports whether g, which may be nil, can serve another queue. An earlier leader may not have opened it yet.
func (g *gate) isIdle() bool {
	return g != nil && g.arrived.n.Load() == 0 && g.trouble.Load() == nil
}

// open wakes all riders. They must have arrived.
func (g *gate) open() {
	g.cond.Broadcast()
	g.arrived.n.Store(0)
}

// outcome returns the outcome of the append at position seq, or errUndecided. The gate must have woken its rider.
func (g *gate) outcome(seq uint64) error {
	o := g.trouble.Load()
	switch {
	case o == nil || seq < o.first:
		return nil
	case seq-o.first >= uint64(len(o.errs)):
		return errUndecided
	}
	return o.errs[seq-o.first]
}

// arrivals counts the callers that arrive at a gate. It stands in for the lock of a [sync.Cond], so woken riders do
// not queue up for one. Wait calls Unlock once the next Broadcast is certain to wake the caller.
type arrivals struct {
	n   atomic.Int64  // negative while await is parked: minus the riders that are missing
	all chan struct{} // holds one: the last missing rider has arrived
}

func (a *arrivals) Lock() {}

func (a *arrivals) Unlock() {
	if a.n.Add(1) == 0 {
		a.all <- struct{}{}
	}
}

// await returns once n riders have arrived. No more than n may be on their way. It is for one goroutine at a time.
func (a *arrivals) await(n int64) {
	const tries = 10_000 // a few microseconds, which is enough for a rider that has a processor
	for range tries {
		if a.n.Load() == n {
			return
		}
	}
	if a.n.Add(-n) < 0 {
		<-a.all
	}
	a.n.Store(n)
}
