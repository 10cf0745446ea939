package commit

// riders are callers that wait together for the appends of one queue, and are woken by one call.
//
// A rider needs no memory of its own, and settle does not visit it under the lock. It cannot be woken with the lead. So
// the first caller of a queue that can lead becomes a waiter. If there is none, the flusher leads.
//
//	rider                                    leader
//	under mu: is counted, takes room
//	writes its draft and its op there        under mu: waits until all have arrived
//	arrives at the gate, and parks           takes the queue, writes, syncs
//	                                         settles: opens the gate
//
// A rider takes no lock between the first step and its arrival. This guarantees that the leader's wait is
// short, that it writes whole drafts, and that no rider misses the opening. A copier is a caller that takes room and does
// not ride. It arrives too, but does not park.
//
// In a relaxed log, a turn may take the queue without a sync. Its riders then stay, and those of the next queue join them.
//
// All of it is under Line.mu.
type riders struct {
	n         int    // they also count in waiters.durable
	copiers   int    // they arrive without parking
	hasLeader bool   // a committer that can lead waits for the queue, so later ones can ride
	first     uint64 // with arrivals: position of the first append of the queue
	gate      *gate  // without arrivals: nil, or that of an earlier queue
}

// arrivals returns how many callers arrive at the gate.
func (r *riders) arrivals() int { return r.n + r.copiers }

// forgetCopiers is called when a turn takes the queue, and leaves its riders to a later one. All must have arrived.
func (r *riders) forgetCopiers() {
	if r.copiers > 0 {
		r.gate.arrived.n.Store(int64(r.n))
		r.copiers = 0
	}
}

// join makes a caller that wants w a waiter or a rider. Requires mu.
func (l *Line) join(w want) step {
	switch r := &l.mu.riders; {
	case !w.durable, w.seq <= l.mu.syncsTo:
	case w.passive:
		if w.done != nil && l.watched(w.done, w.seq) {
			return step{gate: l.ride()}
		}
	case r.hasLeader:
		return step{gate: l.ride()}
	default:
		r.hasLeader = true
		l.noteWaited() // for the riders
	}
	return step{waiter: l.mu.waiters.push(w)}
}

// ride counts one more rider. The caller must wait at the result before it locks mu again. Requires mu.
func (l *Line) ride() *gate {
	r := &l.mu.riders
	if r.arrivals() == 0 {
		l.readyGate()
	}
	r.n++
	l.mu.waiters.durable++
	return r.gate
}

// addCopier counts one more copier. It must arrive at the result before it locks mu again. Requires mu.
func (l *Line) addCopier() *gate {
	r := &l.mu.riders
	if r.arrivals() == 0 {
		l.readyGate()
	}
	r.copiers++
	return r.gate
}

// readyGate prepares the gate of the queue for its first arrival. Requires mu.
func (l *Line) readyGate() {
	r := &l.mu.riders
	r.first = max(l.mu.syncsTo, l.mu.synced) + 1
	if !r.gate.isIdle() {
		r.gate = newGate()
	}
}

// awaitRiders returns once all callers of the queue have arrived. Until it releases mu, the caller may then read,
// move or reuse the drafts and the ops of the queue. Requires mu.
func (l *Line) awaitRiders() {
	if r := &l.mu.riders; r.arrivals() > 0 {
		r.gate.arrived.await(int64(r.arrivals()))
	}
}

// dismissRiders releases the riders of the turn and of the queue before their outcome is known. Each of them
// then waits anew, or leaves if its context has ended. Requires mu.
func (l *Line) dismissRiders() (wakes wakeList) {
	l.awaitRiders()
	wakes.turn = l.release(&l.mu.turnRiders, l.outcomes(l.mu.turnRiders, l.mu.syncsTo))
	wakes.queue = l.release(&l.mu.riders, l.outcomes(l.mu.riders, l.mu.seq))
	return wakes
}

// releaseRiders adds to wakes the riders of a sync that has ended by the end of the turn t. After a loss or a failure the
// log has dropped the queue, so all riders are released. Requires mu.
func (l *Line) releaseRiders(t *lead, wakes *wakeList) {
	switch sound := t.loss == nil && l.mu.failed == nil; {
	case sound && l.mu.syncsTo <= l.mu.synced:
		wakes.turn = l.release(&l.mu.turnRiders, nil)
	case !sound || !l.mu.syncing:
		wakes.turn = l.release(&l.mu.turnRiders, l.outcomes(l.mu.turnRiders, l.mu.syncsTo))
	}
	if t.loss != nil || l.mu.failed != nil || l.ridersOvertaken() {
		l.awaitRiders()
		wakes.queue = l.release(&l.mu.riders, l.outcomes(l.mu.riders, l.mu.seq))
	}
}

// ridersOvertaken reports whether a sync for another call may have covered committers of the next one. Those must not wait
// for that one too. It may never come, and a watch dismisses nobody for a durable append. Requires mu.
func (l *Line) ridersOvertaken() bool {
	r := &l.mu.riders
	return l.mu.seq <= l.mu.synced || r.n > 0 && r.first <= l.mu.synced
}

// release empties r, and returns what it had. The riders must have arrived. trouble is nil if all their appends
// are durable. Requires mu.
func (l *Line) release(r *riders, trouble *outcomes) riders {
	released := *r
	*r = riders{gate: r.gate}
	if released.n > 0 {
		released.gate.trouble.Store(trouble) // also if nil: it orders the turn before the return of each rider
		l.mu.waiters.durable -= released.n
	}
	return released
}

// wake wakes released riders. It needs no lock.
func (r riders) wake() {
	if r.arrivals() > 0 {
		r.gate.open()
	}
}

// maxOutcomes limits the outcomes that a gate keeps. Riders with later positions ask the Line. Only a relaxed log has so many
// appends for one sync.
const maxOutcomes = 2 * QueueOps

// outcomes returns the outcomes for the riders r, which have positions up to last. Requires mu.
func (l *Line) outcomes(r riders, last uint64) *outcomes {
	if r.n == 0 {
		return nil
	}
	o := &outcomes{first: r.first}
	for seq := r.first; seq <= min(last, r.first+maxOutcomes); seq++ {
		known, err := l.outcome(want{seq: seq, durable: true})
		if !known {
			err = errUndecided
		}
		o.errs = append(o.errs, err)
	}
	return o
}
