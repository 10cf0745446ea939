package commit

import "context"

// watches lets a caller ride although its context can end.
//
// A rider sees only its gate. A waiter also sees its context, but that takes a select, which costs a crowd a tenth of its
// rate. So the Line watches the context in the caller's place, and keeps the watch for the caller's next appends:
//
//	rider                                    context.AfterFunc
//	under mu: finds its context watched
//	parks at the gate                        the context ends
//	                                         under mu: dismisses all riders
//	goes on as a waiter, and leaves
//
// The entry of a context is removed under the same lock. This guarantees that a caller that has found it is dismissed.
//
// A watch costs more than a select, so it pays only for a context that serves many appends. The Line cannot know that
// in advance. So it begins at most one watch for every watchCost waits. Contexts that stay soon all have one, and most
// of those that serve one request get none.
//
// All of it is under Line.mu.
type watches struct {
	byDone map[<-chan struct{}]*watch // by the channel, which contexts that only add values share
	credit int                        // waits with a context that have not paid for a watch yet
}

// watch is the watch of one context.
type watch struct {
	seq  uint64 // the highest position that a caller with the context has waited for
	stop func() bool
}

const (
	watchCrowd  = 8                // a caller gets a watch only if so many others wait
	watchCost   = 32               // a watch takes this from the credit,
	watchCredit = 1024 * watchCost // which is never more than this
	maxWatches  = 4096             // limits the memory for contexts that never end
)

// watches reports whether the end of ctx will dismiss a rider of the append at position seq. Requires mu.
func (l *Line) watches(ctx context.Context, seq uint64) bool {
	ws := &l.mu.watches
	if ws.credit < watchCredit { // it is usually full, and a store would move its cache line
		ws.credit++
	}
	w := ws.byDone[ctx.Done()]
	if w == nil {
		if l.Relaxed || l.mu.waiters.durable < watchCrowd || ws.credit < watchCost || len(ws.byDone) == maxWatches {
			return false
		}
		w = l.startWatch(ctx)
	}
	w.seq = max(w.seq, seq)
	return true
}

// startWatch begins to watch ctx. Requires mu.
func (l *Line) startWatch(ctx context.Context) *watch {
	w, done := new(watch), ctx.Done()
	w.stop = context.AfterFunc(ctx, func() { l.endWatch(w, done) })
	ws := &l.mu.watches
	if ws.byDone == nil {
		ws.byDone = map[<-chan struct{}]*watch{}
	}
	ws.byDone[done] = w
	ws.credit -= watchCost
	return w
}

// endWatch is called once the context of w has ended. done is its channel.
func (l *Line) endWatch(w *watch, done <-chan struct{}) {
	var wakes wakeList
	l.mu.Lock()
	delete(l.mu.watches.byDone, done)
	if w.seq > l.mu.synced {
		wakes = l.dismissRiders()
	}
	l.mu.Unlock()
	wakes.wake()
}

// forget ends all watches, so that no context keeps the Line alive, and the Line no context. No caller may ride.
func (ws *watches) forget() {
	for _, w := range ws.byDone {
		w.stop()
	}
	ws.byDone = nil
}
