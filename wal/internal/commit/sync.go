package commit

import (
	"context"
	"errors"
	"fmt"

	"github.com/tidemark/tidemark/wal/internal/tail"
)

// This file has the methods that concern all appends: Sync, Flush and Close.

// Sync returns once all earlier appends are durable. If the log has lost an append that no caller
// waited for, and no Wait has reported that, Sync returns the error, once. The log then takes
// appends again. An error that wraps ErrFailed or ErrClosed stays.
func (l *Line) Sync() error {
	l.mu.Lock()
	before := l.mu.losses.unawaited
	newest := l.mu.seq
	l.mu.marks.callers++
	marked, err := l.syncWithOthers()
	if err == nil && l.Relaxed && l.mu.synced < min(newest, l.mu.written) { // the newest append is lost, and proves nothing
		l.mu.Unlock()
		err = l.Flush()
		l.mu.Lock()
	}
	if err == nil && !marked {
		l.mu.Unlock()
		err = l.lead(func(t *tail.Tail) error { // or it returns why it cannot
			t.MarkLater()
			return nil
		})
		l.mu.Lock()
	}
	defer l.mu.Unlock()
	l.mu.marks.callers--
	lost := l.mu.losses.reportAll(before)
	switch {
	case lost == nil:
		return err
	case errors.Is(err, ErrFailed):
		return fmt.Errorf("%w; before that: %w", err, lost)
	default:
		return lost
	}
}

// marks lets all callers of Sync share one mark, which proves to a later Open that their appends are durable. The leader
// that notes a sync writes it, before it wakes them. It is under Line.mu.
type marks struct {
	callers int    // of Sync, at this moment
	wanted  uint64 // the highest position that a Sync has waited for
	written uint64 // the appends up to here were durable when a leader last wrote a mark for that
}

// owesMark reports whether the turn t has made appends durable that a Sync waits for. Requires mu.
func (l *Line) owesMark(t *lead) bool {
	m := &l.mu.marks
	return m.wanted > m.written && t.Synced() > max(m.written, l.mu.synced)
}

// syncWithOthers waits for the newest append as a committer, if that is not durable. marked says that a mark has followed
// its sync. Requires mu, and releases it meanwhile.
//
// Unless the log is relaxed, a Sync beside no other is usually background work. Committers must not learn to wait for it.
// So it does not wait here, and syncs in its own turn.
func (l *Line) syncWithOthers() (marked bool, err error) {
	w := want{seq: l.mu.seq, durable: true}
	if l.ended() != nil || l.isDecided(w.seq) || !l.Relaxed && l.mu.marks.callers == 1 {
		return false, nil
	}
	l.mu.marks.wanted = w.seq
	s := l.nextStep(w)
	l.mu.Unlock()
	err = l.await(context.Background(), w, s)
	l.mu.Lock()
	if err == nil {
		err = l.mu.failed // the write of the mark may have failed
	}
	return err == nil && l.mu.marks.written >= w.seq, syncOf(err)
}

// syncOf returns the error of a Sync that has waited for the newest append, whose outcome is err.
// If only that append was lost, syncOf returns nil, since losses has the error.
func syncOf(err error) error {
	switch {
	case !errors.Is(err, ErrFailed):
		return nil
	case errors.Is(err, tail.ErrUnknownOutcome):
		return err
	}
	return fmt.Errorf("%w: %w", tail.ErrUnknownOutcome, err)
}

// Flush returns once all earlier appends are durable or have failed. Unlike Sync, it leaves their
// errors to their own callers.
func (l *Line) Flush() error {
	return l.leadAndSync(func(*tail.Tail, *tail.Request) error { return nil })
}

// Close makes all appends in the queue durable, marks the log as closed, and wakes all waiters.
// Later appends return ErrClosed. If the log has failed, Close returns the failure. Otherwise it
// returns the error of a lost append that no Wait or Sync has reported. It is called once.
func (l *Line) Close() error {
	l.mu.Lock()
	l.mu.closed = true
	l.room.Broadcast()
	l.mu.Unlock()
	l.supply.End()
	t, _ := l.acquire(context.Background(), func(t *lead) error {
		l.begin(t, want{seq: nothing, durable: true})
		return nil
	})
	t.loss = t.Write()
	t.Finish()
	l.settle(t, want{seq: nothing})
	l.flusher.end(l)
	l.syncs.Wait()
	l.endWatches()
	l.detached.Wait()

	l.mu.Lock()
	defer l.mu.Unlock()
	lost := l.mu.losses.reportAll(l.mu.losses.unawaited)
	if l.mu.failed != nil {
		return l.mu.failed
	}
	return lost
}
