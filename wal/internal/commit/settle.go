package commit

import (
	"errors"
	"fmt"
	"time"

	"github.com/tidemark/tidemark/wal/internal/tail"
)

// This file ends a turn.

// settle ends the turn t of a caller that wants w, and returns the caller's next step. It wakes the
// callers whose outcome is now known, and passes the lead on.
func (l *Line) settle(t *lead, w want) step {
	l.mu.Lock()
	for l.owesSync(t) || l.owesMark(t) {
		l.catchUp(t)
	}
	wakes, s := l.conclude(t, w)
	l.mu.Unlock() // first, since the woken callers soon need the lock to append again
	wakes.wake()
	return s
}

// owesSync reports whether a sync has ended during the turn t. Its goroutine has then found the lead taken, and relies on
// the leader to note the result. Requires mu.
func (l *Line) owesSync(t *lead) bool { return l.Relaxed && l.syncer.Finished() && t.Failed() == nil }

// catchUp notes a sync that has ended, and writes the mark that a Sync waits for. Requires mu, and releases it meanwhile.
func (l *Line) catchUp(t *lead) {
	marks := l.owesMark(t)
	if marks {
		l.mu.marks.written = t.Synced()
	}
	l.mu.Unlock()
	defer l.mu.Lock()
	if marks {
		t.MarkLater()
	}
	t.NoteSync()
}

// conclude is the part of settle that requires mu. It returns the callers to wake.
func (l *Line) conclude(t *lead, w want) (wakeList, step) {
	now, counts := t.State(), t.TakeCounts()
	waiting := l.mu.waiters.durable
	l.noteTurn(t, now, counts)
	began := l.beginSync(t)
	wakes := l.removeDecided()
	l.releaseRiders(t, &wakes)
	if released := waiting - l.mu.waiters.durable; !l.Relaxed {
		l.mu.gather.settle(t.leader, released, l.mu.waiters.durable, counts.Syncs)
	} else if len(counts.Syncs) > 0 {
		l.mu.gather.settle(l.mu.syncer, released, l.mu.waiters.durable, counts.Syncs)
	}
	if !now.Syncing {
		l.mu.syncer = asProxy
	}
	l.room.Broadcast()
	syncs := began && l.assignSync(t, w)
	l.mu.freeLead = t
	if next := l.nextLeader(l.mu.due.turned); next != nil {
		wakes.add(next) // at the end: Go runs the goroutine that was woken last first
	}
	if syncs {
		return wakes, step{syncs: true}
	}
	return wakes, l.nextStep(w)
}

// noteTurn notes how far the turn t has brought the appends, and what failed. Requires mu.
func (l *Line) noteTurn(t *lead, now tail.State, counts tail.Counts) {
	l.mu.turn = nil
	l.mu.written = now.Written
	l.mu.synced = now.Synced
	l.mu.syncing = now.Syncing
	l.mu.worthEnding = now.WorthEnding
	l.mu.turnBuf = nil
	l.mu.due.note(t, now)
	if now.Failed != nil && l.mu.failed == nil {
		l.fail(t, now)
	}
	if t.loss != nil {
		l.dropLost(t, now)
	}
	if now.Failed != nil || t.loss != nil {
		l.chain.News.Fire()
	}
	if t.searched > 0 && now.Failed == nil {
		l.mu.stall.noteSearch(t.searched, t.noSpace)
	}
	if errors.Is(t.noSpace, tail.ErrNoSpace) || t.loss != nil && errors.Is(t.loss.Err, tail.ErrNoSpace) {
		l.mu.stall.fullTurns++
	}
	l.logStall(t, now, counts)
	l.Events.Turn(counts, l.longestWait(t, now))
	if t.Work.Buf != nil {
		l.mu.spare.buf, l.mu.spare.ops = t.Work.Buf, t.Work.Ops
	}
}

// removeDecided removes the waiters whose outcome is known, and returns them. Requires mu.
func (l *Line) removeDecided() (wakes wakeList) {
	for w, next := l.mu.waiters.head, (*waiter)(nil); w != nil; w = next {
		next = w.next
		if known, err := l.outcome(w.want); known {
			l.mu.waiters.remove(w)
			w.err = err
			wakes.add(w)
		}
	}
	return wakes
}

// syncWanted reports whether a sync is due, or a waiter needs one. A turn of a relaxed log leaves it to the committers
// that still wait for others. Requires mu.
func (l *Line) syncWanted() bool {
	n := l.mu.waiters.durable
	return n > 0 && !(l.Relaxed && l.gathers(n)) || l.syncDue()
}

// wakeList has the callers that settle wakes.
type wakeList struct {
	first, last *waiter
	len         int // of the waiters
	turn, queue riders
}

func (l *wakeList) add(w *waiter) {
	if l.last == nil {
		l.first = w
	} else {
		l.last.next = w
	}
	l.last = w
	l.len++
}

// wake wakes the riders, and then the waiters in their order.
func (l *wakeList) wake() {
	l.turn.wake()
	l.queue.wake()
	for w := l.first; w != nil; {
		next := w.next // once it is woken, the waiter may be reused
		if w.from != 0 {
			close(w.wake)
		} else {
			w.wake <- struct{}{}
		}
		w = next
	}
}

// longestWait returns how long the first caller has waited for the turn t. It returns -1 if no
// caller waited, or an append of the turn failed. Requires mu.
func (l *Line) longestWait(t *lead, now tail.State) time.Duration {
	if t.waited.IsZero() || now.Failed != nil || t.loss != nil || !t.Work.Sync && !l.Relaxed {
		return -1
	}
	return l.mu.due.turned.Sub(t.waited)
}

// fail notes that the log has failed. Requires mu.
func (l *Line) fail(t *lead, now tail.State) {
	l.awaitRiders()
	l.mu.failed = fmt.Errorf("%w, open the log again: %w", ErrFailed, now.Failed)
	l.mu.unknown = now.Handed
	l.mu.queue.clear()
	l.Logger.Error("wal: the log has failed and takes no appends until it is opened again",
		"path", now.Path, "durable", now.Durable, "written", now.Last, "err", now.Failed)
	l.Events.Failed(l.mu.failed)
	t.Refuse(fmt.Errorf("%w: %w", tail.ErrUnknownOutcome, l.mu.failed))
}

// dropLost drops the appends that the turn t could not write, and the whole queue, since its LSNs
// follow theirs. New appends get these LSNs again. Requires mu.
func (l *Line) dropLost(t *lead, now tail.State) {
	l.awaitRiders()
	l.mu.losses.add(t.loss, l.mu.seq, t.Work.Ops, l.mu.queue.ops)
	for w := l.mu.waiters.head; w != nil; w = w.next {
		if w.from != 0 && w.from < t.loss.From { // its appends before the loss may not be durable yet
			w.seq = min(w.seq, t.loss.From-1)
		}
	}
	l.mu.queue.clear()
	l.mu.taken = l.mu.seq // no turn will write the dropped appends
	l.mu.next = now.Last + 1
	l.mu.reset = reset{now.Reset, now.ResetTo}
	if now.Ended { // otherwise a truncation has failed, and the active segment still has its space
		l.mu.stall.noteEnded(t.loss.Size, t.loss.Err)
	}
}

// passLead gives the lead to the oldest waiter that needs it, or wakes the flusher. Requires mu,
// and that nobody leads.
func (l *Line) passLead() {
	w := l.nextLeader(time.Now())
	if w != nil {
		w.wake <- struct{}{}
	}
}

// nextLeader gives the lead to the oldest waiter that needs it, and returns that waiter. The caller
// must wake it. If there is none, nextLeader wakes the flusher and returns nil. Committers that wait
// for others do not need it. Requires mu, and that nobody leads.
func (l *Line) nextLeader(now time.Time) *waiter {
	if !l.gathers(l.mu.waiters.durable) {
		l.mu.gather.stop()
	}
	if w := l.needsLeader(false); w != nil {
		l.mu.waiters.remove(w)
		w.lead = l.take()
		return w
	}
	l.wakeFlusher(now)
	return nil
}

// needsLeader returns the oldest waiter that needs a turn now, and is passive or not. It may return nil. Requires mu.
func (l *Line) needsLeader(passive bool) *waiter {
	waits := l.syncWaits()
	if waits && l.mu.waiters.others == 0 {
		return nil
	}
	for w := l.mu.waiters.head; w != nil; w = w.next {
		if w.passive == passive && !(w.durable && waits) {
			return w
		}
	}
	return nil
}
