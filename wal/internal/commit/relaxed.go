package commit

// This file syncs a relaxed log. There the callers that only need a write must not wait for a sync. So the leader gives
// the lead back before it syncs:
//
//	committer A                              writer B
//	is the last of the expected committers
//	takes the queue, and writes it
//	settles: begins a sync, frees the lead   takes the lead, writes its append
//	syncs                                    settles, and returns
//	takes the lead again, notes the sync
//	settles: wakes the committers
//
// If B still leads when the sync ends, B notes it before it gives the lead back. If the leader is no committer, a new
// goroutine syncs in its place. All else is as in any other log: committers gather, and ride.

// beginSync begins a sync at the end of the turn t, if one is needed and none runs. It reports whether it has. Requires mu.
func (l *Line) beginSync(t *lead) (began bool) {
	switch {
	case !l.Relaxed, l.mu.failed != nil:
	case t.durable, l.syncDue(), l.mu.due.hasOldSegments():
		began = t.BeginSync()
	default:
		began = t.BeginUpkeep()
	}
	if !began {
		return false
	}
	l.mu.syncing = true
	l.mu.gather.end(asProxy, l.mu.waiters.durable)
	if t.durable && (t.leader == asCommitter || l.mu.waiters.durable > 0) {
		l.supply.Awaited()
	}
	return true
}

// assignSync has the sync run that the turn t has begun. It reports whether the leader, which wants w, must call runSync.
// Requires mu.
func (l *Line) assignSync(t *lead, w want) bool {
	known, _ := l.outcome(w)
	if known || t.leader != asCommitter {
		l.syncs.Add(1)
		go l.syncAside()
		return false
	}
	l.mu.syncer = asCommitter
	return true
}

// runSync runs the sync for a caller that wants w, and returns the caller's next step.
func (l *Line) runSync(w want) step {
	l.syncer.Run()
	l.mu.Lock()
	if l.mu.freeLead == nil || !l.syncer.Finished() || l.ended() != nil { // a leader notes the sync, or Close does
		if w.durable && l.mu.syncing && w.seq > l.mu.synced { // from now on it counts as a waiter
			l.mu.syncer = asProxy
		}
		s := l.nextStep(w)
		l.mu.Unlock()
		return s
	}
	t := l.take()
	t.beginOther()
	l.mu.Unlock()
	t.NoteSync()
	return l.settle(t, w)
}

// noteFlood notes whether the queue, which a leader takes, comes mostly from callers that never wait, while committers do. Those
// callers never block, so they keep the processors from the committers and from the sync. Until the flood ends, they park
// for the lock instead of spinning. Requires mu.
func (l *Line) noteFlood() {
	const share = 4 // appends for each committer
	q, committers := &l.mu.queue, l.mu.waiters.durable
	flooded := l.Relaxed && committers > 0 && len(q.buf) > WriteSize/2 && len(q.ops) > share*committers
	if flooded != l.flooded.Load() { // a store would move the cache line
		l.flooded.Store(flooded)
	}
}
