package commit

import (
	"context"
	"sync/atomic"
)

// want is what a caller waits for.
type want struct {
	seq     uint64 // position of the append whose outcome the caller needs, nothing or leadOnly
	durable bool   // the append must be durable; otherwise the write to the OS is enough
	passive bool   // the caller cannot lead, since its context may end at any moment

	done <-chan struct{} // with passive: that of its context, if the caller may ride while the Line watches it; otherwise nil
}

// wantDurable returns the want of a caller with ctx that needs the append at position seq durable.
func wantDurable(ctx context.Context, seq uint64) want {
	done := ctx.Done()
	return want{seq: seq, durable: true, passive: done != nil, done: done}
}

// Positions that no append has.
const (
	nothing  uint64 = 0          // the caller waits for nothing
	leadOnly        = ^uint64(0) // the caller waits for the lead
)

// waiter is a caller that is parked.
type waiter struct {
	want

	// Set before the waiter is woken.
	lead *lead // nil: the waiter does not get it
	err  error // with lead nil: the outcome

	// from is not 0 if the waiter is no caller, but a channel that Done has returned for appends from
	// here to seq. The channel is closed to wake it, so the waiter is never reused.
	from uint64

	wake chan struct{}
	next *waiter
	link **waiter // the pointer to this waiter in the list; nil: it is not in the list
}

// waiters is a list of the parked callers, oldest first. It reuses the memory of former ones.
type waiters struct {
	durable int // number of riders, and of waiters in the list that wait for durability
	others  int // number of all others in the list
	head    *waiter
	end     **waiter               // with head not nil: where to store the next waiter
	free    *waiter                // released waiters, for reuse
	gone    atomic.Pointer[waiter] // released waiters that are not in free yet; needs no lock
}

func (ws *waiters) push(wants want) *waiter {
	if ws.free == nil {
		ws.free = ws.gone.Swap(nil)
	}
	w := ws.free
	if w == nil {
		w = &waiter{wake: make(chan struct{}, 1)}
	} else {
		ws.free = w.next
	}
	w.want = wants
	w.lead = nil
	w.err = nil
	w.next = nil
	if ws.head == nil {
		ws.end = &ws.head
	}
	*ws.end, w.link = w, ws.end
	ws.end = &w.next
	*ws.count(w)++
	return w
}

// remove takes w out of the list in constant time. It does not wake w.
func (ws *waiters) remove(w *waiter) {
	*w.link = w.next
	if w.next == nil {
		ws.end = w.link
	} else {
		w.next.link = w.link
	}
	*ws.count(w)--
	w.next, w.link = nil, nil
}

// count returns the counter for w: durable or others.
func (ws *waiters) count(w *waiter) *int {
	if w.durable {
		return &ws.durable
	}
	return &ws.others
}

// release makes the memory of w available for reuse. w is in no list, and nobody will wake it.
// release needs no lock.
func (ws *waiters) release(w *waiter) {
	for {
		w.next = ws.gone.Load()
		if ws.gone.CompareAndSwap(w.next, w) {
			return
		}
	}
}

// forget frees the memory of all released waiters.
func (ws *waiters) forget() {
	ws.free = nil
	ws.gone.Store(nil)
}
