package streams

import (
	"context"
	"errors"
	"fmt"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/inner"
)

// This file handles ops that the log has accepted and could not write, as on a full disk. The log
// then drops all later ones too.

// loss has the lost changes of one stream that no Wait or Sync has reported.
type loss struct {
	err     error
	losses  uint64       // Set.losses when the log accepted them
	batches map[LSN]bool // the position of the last op of each
	older   bool         // an earlier loss is not reported either
	refuses bool         // no Wait has reported any of them, so the stream takes no change
}

// refusal returns why st takes no change, or nil. A success would suggest that the lost change is
// in the stream too.
func (q *queue) refusal(st *Stream) error {
	l := q.lost[st]
	if l == nil || !l.refuses {
		return nil
	}
	cause := l.err
	if errors.Is(cause, wal.ErrUnknownOutcome) { // that is not true of the refused change
		cause = wal.ErrNoSpace
	}
	return fmt.Errorf("an earlier append is lost, call Sync: %w", cause)
}

// hasLostOps reports whether the queue may have ops that the log will never write. It does not wait.
// Requires order.
func (s *Set) hasLostOps() bool {
	return inner.Of(s.log).MayHaveLost(s.order.next)
}

// rollBack waits for the outcome of all accepted ops, and forgets those that the log has lost. It
// reports whether there were any. Requires order.
func (s *Set) rollBack() bool {
	q := &s.order.queue
	if q.newest == (wal.Pending{}) {
		return false
	}
	_ = s.log.Sync() // Wait alone would let the log wait for other committers, which need order
	err := q.newest.Wait(context.Background())
	if q.newest = (wal.Pending{}); err == nil {
		return false
	}
	_ = s.log.Sync() // the log takes appends again once it has reported the loss
	s.lock()
	defer s.mu.Unlock()
	q.prune(s.mu.applied)
	if passes(err) {
		q.noteLoss(err, s.losses.Load())
	}
	if q.forgiver > s.mu.applied {
		q.keptMetas, q.forgiver = q.keptMetas+q.forgiven, 0
	}
	for _, st := range s.mu.all {
		st.queued = false
	}
	s.journal.cut(s.journal.applied)
	q.next, q.creating, q.unwaited = s.mu.applied+1, nil, nil
	s.losses.Add(1)
	return true
}

// noteLoss notes that all unwaited changes are lost.
func (q *queue) noteLoss(err error, losses uint64) {
	if q.lost == nil {
		q.lost = map[*Stream]*loss{}
	}
	for _, u := range q.unwaited {
		l := q.lost[u.stream]
		if l == nil || l.losses != losses {
			l = &loss{err: err, losses: losses, batches: map[LSN]bool{}, older: l != nil, refuses: true}
			q.lost[u.stream] = l
		}
		l.batches[u.pos] = true
	}
}

// report notes that a caller gets the error of p. If report returns the error of ctx, the caller must get that instead.
func (s *Set) report(ctx context.Context, p Pending) error {
	if err := s.lockOrder(ctx); err != nil {
		return err
	}
	if s.losses.Load() == p.losses {
		err := s.lockAfter(ctx, func() { s.rollBack() })
		if err != nil {
			return err
		}
	}
	defer s.order.Unlock()
	if p.stream != nil {
		s.order.reportTo(p.stream, p)
		return nil
	}
	for st := range s.order.lost {
		s.order.reportTo(st, p)
	}
	return nil
}

func (q *queue) reportTo(st *Stream, p Pending) {
	l := q.lost[st]
	if l == nil || l.losses != p.losses || !l.batches[p.log.Last] || p.log.First > p.log.Last {
		return
	}
	delete(l.batches, p.log.Last)
	if l.refuses = false; len(l.batches) == 0 && !l.older {
		delete(q.lost, st)
	}
}

// sync makes all earlier ops durable, and reports the losses of st, or of all streams if st is nil.
func (s *Set) sync(st *Stream) error {
	if s.closed.Load() {
		return wal.ErrClosed
	}
	p := s.newest()
	if err := s.log.Sync(); s.readOnly || err != nil && !passes(err) {
		return err
	}
	s.settle(p)
	return s.takeLoss(st)
}

// newest returns a Pending that is done when all ops so far are, and reports no loss.
func (s *Set) newest() Pending {
	s.order.Lock()
	defer s.order.Unlock()
	return Pending{set: s, log: s.order.newest, losses: s.losses.Load()}
}

// settle returns once the ops up to p are durable, or rolled back. p is a result of newest.
func (s *Set) settle(p Pending) {
	if p.log != (wal.Pending{}) {
		p.log.First = p.log.Last + 1     // as a barrier, it reports nothing
		_ = p.Wait(context.Background()) // the error is for the callers of these ops
	}
}

// takeLoss returns and forgets the unreported loss of st, or those of all streams if st is nil.
func (s *Set) takeLoss(st *Stream) error {
	s.order.Lock()
	defer s.order.Unlock()
	if st != nil {
		l := s.order.lost[st]
		if delete(s.order.lost, st); l != nil {
			return st.fail(l.err)
		}
		return nil
	}
	defer clear(s.order.lost)
	for _, l := range s.order.lost {
		return l.err
	}
	return nil
}
