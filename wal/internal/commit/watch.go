package commit

import "sync"

// watches lets a caller ride although its context can end.
//
// A rider sees only its gate. A waiter also sees its context, but that takes a select for each append, which slows a
// crowd. So a goroutine watches the context in the caller's place, and stays for the caller's next appends:
//
//	rider                                    watch
//	under mu: finds its context watched
//	parks at the gate                        sees that the context has ended
//	                                         under mu: removes itself, dismisses all riders
//	goes on as a waiter, and leaves
//
// This guarantees that a caller that has found a watch is dismissed, however close the two come.
//
// A watch has only the channel of its context. context.AfterFunc would need no goroutine, but it calls the context long
// after the append has returned. Some programs have reused the context for another request by then.
//
// A watch costs more than a select, so it pays only for a context that serves many appends. The Line cannot know that
// in advance. So it begins one watch for every watchCost waits, on average. Contexts that stay soon all have one, and most
// of those that serve one request get none.
//
// All of it is under Line.mu, except for ended.
type watches struct {
	byDone map[<-chan struct{}]*watch
	credit int            // waits with a context that have not paid for a watch yet
	ended  sync.WaitGroup // of the goroutines
}

// watch is the watch of one context.
type watch struct {
	seq     uint64        // the highest position that a caller with the context has waited for
	dropped chan struct{} // closed to end the goroutine
}

const (
	watchCrowd  = 32                     // a caller gets a watch only if so many others wait
	maxWatches  = 1024                   // limits the goroutines for contexts that never end
	watchCost   = 32                     // a watch takes this from the credit,
	watchCredit = maxWatches * watchCost // which is never more than this
)

// watched reports whether the end of the context with that channel will dismiss a rider of the append at position seq.
// If it pays, watched begins a watch for that. Requires mu.
func (l *Line) watched(done <-chan struct{}, seq uint64) bool {
	ws := &l.mu.watches
	if ws.credit < watchCredit { // it is usually full, and a store would move its cache line
		ws.credit++
	}
	found := ws.byDone[done]
	if found == nil && l.mu.waiters.durable >= watchCrowd && ws.credit >= watchCost {
		found = l.beginWatch(done)
	}
	if found == nil {
		return false
	}
	found.seq = max(found.seq, seq)
	return true
}

// beginWatch returns a new watch for the context with that channel, or nil if there are too many. Requires mu.
func (l *Line) beginWatch(done <-chan struct{}) *watch {
	ws := &l.mu.watches
	ws.credit -= watchCost
	if len(ws.byDone) == maxWatches && !ws.dropOne(l.mu.synced) {
		return nil
	}
	if ws.byDone == nil {
		ws.byDone = map[<-chan struct{}]*watch{}
	}
	w := &watch{dropped: make(chan struct{})}
	ws.byDone[done] = w
	ws.ended.Go(func() {
		select {
		case <-done:
			l.endWatch(w, done)
		case <-w.dropped:
		}
	})
	return w
}

// endWatch is called once the context of w has ended. done is its channel.
func (l *Line) endWatch(w *watch, done <-chan struct{}) {
	var wakes wakeList
	l.mu.Lock()
	if l.mu.watches.byDone[done] == w { // it may have been dropped meanwhile
		delete(l.mu.watches.byDone, done)
	}
	if w.seq > l.mu.synced {
		wakes = l.dismissRiders()
	}
	l.mu.Unlock()
	wakes.wake()
}

// dropOne looks at any one watch, and drops it if its appends are durable up to position synced. It reports whether it has.
func (ws *watches) dropOne(synced uint64) bool {
	for done, w := range ws.byDone {
		if w.seq > synced {
			break
		}
		close(w.dropped)
		delete(ws.byDone, done)
		return true
	}
	return false
}

// dropAll drops all watches. No caller may ride.
func (ws *watches) dropAll() {
	for _, w := range ws.byDone {
		close(w.dropped)
	}
	ws.byDone = nil
}

// endWatches drops all watches, and returns once their goroutines have ended. No caller may ride.
func (l *Line) endWatches() {
	l.mu.Lock()
	l.mu.watches.dropAll()
	l.mu.Unlock()
	l.mu.watches.ended.Wait()
}
