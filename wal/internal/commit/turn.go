package commit

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/tidemark/tidemark/wal/internal/tail"
)

// This file decides which caller leads, and which ones wait.

// lead is the right to write the log. There is one for each Line. A goroutine gets it from the
// Line, or is woken with it. It then begins a turn, writes, and gives the lead back with settle.
// The fields belong to the goroutine that has the lead.
type lead struct {
	*tail.Tail
	turn
}

// turn is what one goroutine does with the lead.
type turn struct {
	leader  leader
	loss    *tail.Loss // the appends that were not written; nil: all were written
	waited  time.Time  // when the first caller began to wait for an append; zero: none waits
	durable bool       // the appends are to be synced at once

	searched int64 // the turn looked for space for an append of this many bytes; 0: it did not look
	noSpace  error // with searched: why it found none, or nil
}

// leader says for whom a goroutine leads.
type leader uint8

const (
	asProxy     leader = iota // for others, for a write alone, or for a call that is no append
	asCommitter               // for an append that it needs durable
)

// step is what a caller does next. It writes if it has the lead, waits if there is a waiter or a gate,
// syncs if it has begun a sync, and otherwise returns err.
type step struct {
	lead   *lead
	waiter *waiter
	gate   *gate
	syncs  bool
	err    error
}

// await returns the outcome that w needs. s is the caller's first step.
func (l *Line) await(ctx context.Context, w want, s step) error {
	for {
		switch {
		case s.lead != nil:
			s.lead.loss = s.lead.Write()
			s = l.settle(s.lead, w)
		case s.syncs:
			s = l.runSync(w)
		case s.waiter != nil:
			t, err := l.park(ctx, s.waiter)
			if t == nil {
				return err
			}
			l.mu.Lock()
			s = step{lead: l.begin(t, w)}
			l.mu.Unlock()
		case s.gate != nil:
			s.gate.cond.Wait()
			if err := s.gate.outcome(w.seq); err != errUndecided {
				return err
			}
			w.done = nil // so that a caller with a context is dismissed only once
			l.mu.Lock()
			s = l.nextStep(w)
			l.mu.Unlock()
		default:
			return s.err
		}
	}
}

// nextStep returns the next step of a caller that wants w. Requires mu.
func (l *Line) nextStep(w want) step {
	if known, err := l.outcome(w); known {
		return step{err: err}
	}
	free := l.mayLead(w)
	if free && !w.passive {
		return step{lead: l.begin(l.take(), w)}
	}
	s := l.join(w)
	if free {
		l.passLead()
	}
	return s
}

// mayLead reports whether a caller that wants w, and does not wait yet, would begin a turn now. Requires mu.
func (l *Line) mayLead(w want) bool {
	if l.mu.freeLead == nil {
		return false
	}
	return !w.durable || !l.mu.syncing && !l.gathers(l.mu.waiters.durable+1)
}

// syncWaits reports whether committers need no leader now, since a sync runs or they wait for more of them. Requires mu.
func (l *Line) syncWaits() bool { return l.mu.syncing || l.mu.gather.waits() }

// park returns once w is woken, with the lead or with the outcome. If ctx ends first, park returns
// its error, except in this case:
//
//	leader                              the caller of park
//	removes w from the list
//	                                    sees that ctx has ended
//	wakes w, without the lock           finds w removed: returns the outcome or the lead
func (l *Line) park(ctx context.Context, w *waiter) (t *lead, err error) {
	defer l.mu.waiters.release(w)
	done := ctx.Done()
	if done == nil {
		<-w.wake
		return w.lead, w.err
	}
	select {
	case <-w.wake:
		return w.lead, w.err
	case <-done:
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if w.link != nil {
		l.mu.waiters.remove(w)
		return nil, ctx.Err()
	}
	<-w.wake
	return w.lead, w.err
}

// acquire waits for the lead and calls begin with it, under the lock. If begin returns an error,
// acquire gives the lead back and returns the error. If ctx ends first, acquire returns its error.
func (l *Line) acquire(ctx context.Context, begin func(*lead) error) (*lead, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	t := l.take()
	if t == nil {
		w := l.mu.waiters.push(want{seq: leadOnly})
		l.mu.Unlock()
		t, _ = l.park(ctx, w)
		l.mu.Lock()
		if t == nil {
			return nil, ctx.Err()
		}
	}
	if err := begin(t); err != nil {
		l.mu.freeLead = t
		l.passLead()
		return nil, err
	}
	return t, nil
}

// lead takes the lead, writes the queue, and calls f. Unless the log is relaxed, all earlier
// appends are durable by then, or have failed. If the log had failed before, or is closed, lead
// returns that and does not call f. If the log fails now, the error is ErrUnknownOutcome.
func (l *Line) lead(f func(*tail.Tail) error) error { return l.leadAfter(wholeQueue, f) }

// wholeQueue is a position after all appends.
const wholeQueue = math.MaxUint64

// leadAfter is lead for an f that only needs the appends up to position seq. If those are durable, it leaves the
// queue to its committers. They are usually still gathering, so a sync now would serve few of them.
func (l *Line) leadAfter(seq uint64, f func(*tail.Tail) error) error {
	if err := l.Ended(); err != nil {
		return err
	}
	t, err := l.acquire(context.Background(), func(t *lead) error {
		if err := l.ended(); err != nil {
			return err
		}
		if !l.Relaxed && seq <= l.mu.synced {
			t.beginOther()
			l.mu.gather.end(t.leader, l.mu.waiters.durable)
			return nil
		}
		l.begin(t, want{seq: nothing, durable: !l.Relaxed})
		return nil
	})
	if err != nil {
		return err
	}
	t.loss = t.Write()
	if t.Failed() == nil {
		err = f(t.Tail)
	}
	failed := t.Failed() != nil
	l.settle(t, want{seq: nothing})
	if !failed {
		return err
	}
	return fmt.Errorf("%w: %w", tail.ErrUnknownOutcome, l.Failure())
}

// leadAndSync calls lead. It returns once all that f wrote is durable, and the request that f got
// is done. In a relaxed log, appends go on during that sync.
func (l *Line) leadAndSync(f func(t *tail.Tail, q *tail.Request) error) error {
	return l.leadAndSyncAfter(wholeQueue, f)
}

// leadAndSyncAfter is leadAndSync with leadAfter.
func (l *Line) leadAndSyncAfter(seq uint64, f func(t *tail.Tail, q *tail.Request) error) error {
	q := tail.NewRequest()
	err := l.leadAfter(seq, func(t *tail.Tail) error {
		err := f(t, q)
		if err == nil && t.Failed() == nil {
			t.Ask(q)
		}
		return err
	})
	if err != nil {
		return err
	}
	return q.Await()
}

// take returns the lead, or nil if a goroutine has it. Requires mu.
func (l *Line) take() *lead {
	t := l.mu.freeLead
	l.mu.freeLead = nil
	return t
}

// begin begins a turn that writes the queue, for a caller that wants w, and returns t. Requires mu.
func (l *Line) begin(t *lead, w want) *lead {
	l.awaitRiders()
	q := &l.mu.queue
	t.turn = turn{leader: asProxy, waited: q.waited, durable: !l.mu.syncing && (w.durable || l.syncWanted())}
	if w.durable && w.seq != nothing {
		t.leader = asCommitter
	}
	t.Work = tail.Work{Buf: q.buf, Ops: q.ops, Sync: t.durable && !l.Relaxed}
	l.noteFlood()
	l.mu.taken = l.mu.seq
	l.mu.turn = q.ops
	l.mu.turnBuf = q.buf
	*q, l.mu.spare = l.mu.spare, queue{}
	q.clear()
	if t.durable || !l.Relaxed {
		l.mu.turnRiders, l.mu.riders = l.mu.riders, l.mu.turnRiders
		l.mu.syncsTo = l.mu.taken
		l.mu.gather.end(t.leader, l.mu.waiters.durable)
	} else {
		l.mu.riders.forgetCopiers()
	}
	l.room.Broadcast()
	return t
}

// beginOther begins a turn that writes no appends.
func (t *lead) beginOther() {
	t.turn = turn{leader: asProxy}
	t.Work = tail.Work{}
}
