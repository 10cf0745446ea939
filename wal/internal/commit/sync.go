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
	w := want{seq: l.mu.seq, durable: true}
	ended := l.ended() != nil
	l.mu.Unlock()
	var err error
	if l.Relaxed && !ended { // otherwise lead syncs, or returns why it cannot
		err = syncOf(l.wait(context.Background(), w))
	}
	if err == nil {
		err = l.lead(func(t *tail.Tail) error {
			t.MarkLater()
			return nil
		})
	}
	l.mu.Lock()
	defer l.mu.Unlock()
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
