package commit

import (
	"fmt"
	"time"

	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/tail"
)

// This file says what has become of an append, and of the log.

// Losses counts the times that the log has dropped appends that it could not write. It rises before others get their LSNs.
func (l *Line) Losses() uint64 { return l.mu.losses.count.Load() }

// outcome reports whether the outcome that w needs is known, and returns it. Requires mu.
func (l *Line) outcome(w want) (known bool, err error) {
	if w.seq == nothing || w.seq == leadOnly {
		return w.seq == nothing, nil
	}
	if err := l.mu.losses.outcome(w.seq); err != nil { // first, since synced passes lost appends
		return true, err
	}
	switch {
	case w.seq <= l.mu.synced, !w.durable && w.seq <= l.mu.written:
		return true, nil
	case l.mu.failed == nil:
		return false, nil
	case w.seq <= l.mu.unknown:
		return true, fmt.Errorf("%w: %w", tail.ErrUnknownOutcome, l.mu.failed)
	}
	return true, l.mu.failed
}

// refusal returns why the log queues no append now, whatever its size, or nil. Requires mu.
func (l *Line) refusal() error {
	if err := l.ended(); err != nil {
		return err
	}
	return l.mu.losses.refusal
}

// ended returns ErrClosed, the failure of the log, or nil. Requires mu.
func (l *Line) ended() error {
	if l.mu.closed {
		return ErrClosed
	}
	return l.mu.failed
}

// Ended returns why the log takes no appends until it is opened again: ErrClosed, or an error that
// wraps ErrFailed and the cause. It returns nil while the log is open and has not failed.
func (l *Line) Ended() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ended()
}

// Err returns why the log refuses appends now, or nil. In addition to the errors of Ended, it
// returns ErrNoSpace and ErrNotReady, until an append succeeds again.
func (l *Line) Err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.refusal(); err != nil {
		return err
	}
	return l.mu.stall.ofAll()
}

// Failure returns why the log has failed, or nil. The error wraps ErrFailed and the cause.
func (l *Line) Failure() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.failed
}

// NextLSN returns the LSN that the next record gets. It goes down when the log loses appends.
func (l *Line) NextLSN() LSN {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.next
}

// Status is the state of a Line at one moment.
type Status struct {
	Queued  int       // bytes in the queue, and in the turn of the leader
	Holds   int       // number of holds
	NoSpace uint64    // turns that found no space
	Memory  int       // bytes of memory that the queue has allocated
	Turned  time.Time // when the last turn ended
	Sleeps  bool      // the flusher has no timer
}

// Status returns the current state.
func (l *Line) Status() Status {
	l.mu.Lock()
	defer l.mu.Unlock()
	queued := len(l.mu.queue.buf) - segment.GroupHeaderSize
	if n := len(l.mu.turn); n > 0 {
		queued += l.mu.turn[n-1].End - segment.GroupHeaderSize
	}
	return Status{queued, len(l.mu.retention.holds), l.mu.stall.fullTurns, cap(l.mu.queue.buf) + cap(l.mu.spare.buf),
		l.mu.due.turned, l.mu.due.armed.IsZero()}
}
