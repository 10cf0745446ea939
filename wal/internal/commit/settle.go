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
	wakes, s := l.conclude(t, w)
	l.mu.Unlock() // first, since the woken callers soon need the lock to append again
	wakes.wake()
	return s
}

// conclude is the part of settle that requires mu. It returns the callers to wake.
func (l *Line) conclude(t *lead, w want) (wakeList, step) {
	now, counts := t.State(), t.TakeCounts()
	taken := l.mu.taken // a loss moves it
	l.noteTurn(t, now, counts)
	wakes := l.removeDecided()
	l.releaseRiders(t, taken, &wakes)
	l.mu.gather.settle(t.leader, wakes.len+wakes.turn.n+wakes.queue.n, l.mu.waiters.durable, counts.Syncs)
	l.room.Broadcast()
	if l.Relaxed && l.mu.failed == nil && (t.durable || now.Behind || l.syncWanted()) {
		l.mu.syncing = t.StartSync()
	}
	l.mu.freeLead = t
	if !l.gathers(l.mu.waiters.durable) {
		next := l.nextLeader()
		if next != nil {
			wakes.add(next) // at the end: Go runs the goroutine that was woken last first
		}
	}
	return wakes, l.nextStep(w)
}

// noteTurn notes how far the turn t has brought the appends, and what failed. Requires mu.
func (l *Line) noteTurn(t *lead, now tail.State, counts tail.Counts) {
	l.mu.turn = nil
	l.mu.written = now.Written
	l.mu.synced = now.Synced
	l.mu.syncing = now.Syncing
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

// syncWanted reports whether a sync is due, or a waiter needs one. Requires mu.
func (l *Line) syncWanted() bool { return l.mu.waiters.durable > 0 || l.syncDue() }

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
	w := l.nextLeader()
	if w != nil {
		w.wake <- struct{}{}
	}
}

// nextLeader gives the lead to the oldest waiter that needs it, and returns that waiter. The caller
// must wake it. If there is none, nextLeader wakes the flusher and returns nil. In both cases
// committers stop waiting for others. Requires mu, and that nobody leads.
func (l *Line) nextLeader() *waiter {
	l.mu.gather.stop()
	for w := l.mu.waiters.head; w != nil; w = w.next {
		if !w.passive && !l.isSyncing(w.want) {
			l.mu.waiters.remove(w)
			w.lead = l.take()
			return w
		}
	}
	l.wakeFlusher(time.Now())
	return nil
}
