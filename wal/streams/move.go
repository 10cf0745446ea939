package streams

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/tidemark/tidemark/internal/format/streamop"
	"github.com/tidemark/tidemark/wal"
)

// A step of moves has twice the bytes that callers have appended during the step before. So moves
// keep up with any load, and delay a light one little.
const (
	leastStep = 64 << 10
	mostStep  = 8 << 20
)

// mostDamaged is more records than a page can have. If more are damaged, the cause is probably the
// head of a segment, which walctl repair can restore as long as the set keeps the file.
const mostDamaged = 256

// moveBelow copies the live records with a position below cut to the end of the log. It gives up
// the damaged ones, so that they do not hold the log for ever. Their reads go on to fail, and the log has kept their bytes aside.
//
// If a record may be readable later, moveBelow copies the others, gives up none, and returns errStuck.
func (s *Set) moveBelow(ctx context.Context, cut LSN, kept bool) error {
	m := mover{fetcher: fetcher{set: s}, kept: kept}
	m.pace()
	first := s.log.FirstLSN()
	s.lock()
	all := s.mu.all
	s.mu.Unlock()
	for r := range s.runs(all) {
		for i, p := range r.places {
			if p.Pos < first || p.Pos >= cut {
				continue
			}
			if err := m.move(ctx, r.stream, r.first+LSN(i), p); err != nil {
				return err
			}
		}
	}
	if err := m.flush(ctx); err != nil {
		return err
	}
	if m.stuck != nil {
		s.noteStuck(m.stuck, m.cause)
		return errStuck
	}
	if s.cleaner.damaged.Add(m.damaged); m.damaged > 0 {
		s.findGivenUp(cut)
		s.logger.Error("streams: damaged records cannot be moved, and are lost with their segment. A quarantined file keeps their bytes", "records", m.damaged, "first", m.damage)
	}
	return nil
}

// mover collects moves, and appends them in steps.
type mover struct {
	fetcher
	kept    bool
	ops     opList
	step    int64 // bytes after which a step is full
	written int64 // table.written when the step began
	damaged uint64
	damage  error // of the first damaged record
	stuck   []located
	cause   error // of the first stuck record
}

// move moves record lsn of st, which is at p. A move is one record and makes sense alone. The log
// may lose it, or the stream may drop the record first: neither does harm.
func (m *mover) move(ctx context.Context, st *Stream, lsn LSN, p place) error {
	var o op
	err := m.fetch(p, &o)
	if err == nil {
		err = st.verify(lsn, p, &o)
	}
	if m.set.takesForLost(err) {
		if m.damaged++; m.damage == nil {
			m.damage = st.failAt(lsn, err)
		}
		if m.damaged <= mostDamaged || m.set.options.AcceptLoss {
			return nil
		}
		return fmt.Errorf("more than %d records to move are damaged: run walctl repair, drop them, or set Options.AcceptLoss: %w",
			mostDamaged, m.damage)
	}
	if mayHeal(err) {
		m.stuck = append(m.stuck, located{st, lsn, p.Pos})
		m.cause = cmp.Or(m.cause, err)
		return ctx.Err()
	}
	if err != nil {
		return st.failAt(lsn, err)
	}
	m.ops.add(op{Kind: streamop.Move, Stream: st.id, LSN: lsn, Arg: p.Pos, Method: o.Method}, append(m.ops.bodies, o.Body...))
	if int64(m.ops.size()) < m.step {
		return nil
	}
	return m.flush(ctx)
}

// takesForLost reports whether the set gives up a record whose read has failed with err. Requires cleaner.working.
func (s *Set) takesForLost(err error) bool {
	return errors.Is(err, wal.ErrCorrupt) || s.cleaner.givesUp && errors.Is(err, wal.ErrUnreadable)
}

func (m *mover) flush(ctx context.Context) error {
	s, records, bytes := m.set, len(m.ops.ops), len(m.ops.bodies)
	m.written += int64(m.ops.size())
	if err := s.flush(ctx, &m.ops, m.kept); err != nil {
		return err
	}
	s.cleaner.moved.Add(uint64(records))
	s.cleaner.movedBytes.Add(uint64(bytes))
	m.pace()
	return nil
}

// pace sizes the next step.
func (m *mover) pace() {
	s := m.set
	s.lock()
	defer s.mu.Unlock()
	step := min(leastStep, s.sizes.segment/4)
	switch {
	case m.kept:
		step = max(step, s.cleaner.reliefStep)
	case m.step > 0:
		step = min(max(step, 2*(s.mu.written-m.written)), mostStep)
	}
	m.step, m.written = step, s.mu.written
}
