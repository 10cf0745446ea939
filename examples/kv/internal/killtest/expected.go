package killtest

import (
	"fmt"

	"github.com/tidemark/tidemark/examples/kv/internal/engine"
	"github.com/tidemark/tidemark/wal"
)

// expected is the map that the store must have. It follows from the reports of the children.
type expected struct {
	entries  map[string]engine.Entry
	inFlight map[int]put // by writer: the put after the last reported one, which may be in the store

	// In all rounds:
	acknowledged int
	survived     int // puts that were in flight at a kill, and are in the store
}

func newExpected() *expected {
	return &expected{entries: map[string]engine.Entry{}, inFlight: map[int]put{}}
}

// begin notes that the writers of a round start.
func (e *expected) begin(round int) {
	for writer := range writers {
		e.inFlight[writer] = put{round: round, writer: writer}
	}
}

// note reads a report of the child.
func (e *expected) note(report string) error {
	var writer int
	var lsn wal.LSN
	if _, err := fmt.Sscan(report, &writer, &lsn); err != nil {
		return fmt.Errorf("report %q: %w", report, err)
	}
	p := e.inFlight[writer]
	e.apply(p, lsn)
	e.acknowledged++
	p.n++
	e.inFlight[writer] = p
	return nil
}

// apply gives the key of p its value, unless a later put has set it.
func (e *expected) apply(p put, lsn wal.LSN) {
	if lsn > e.entries[p.key()].LSN {
		e.entries[p.key()] = engine.Entry{Key: p.key(), Value: p.value(), LSN: lsn}
	}
}

// compare returns an error unless s has the expected map. It first settles the puts in flight, so
// a second call accepts only the same map.
func (e *expected) compare(s engine.Store) error {
	if err := e.settle(s); err != nil {
		return err
	}
	entries, err := s.Scan("")
	if err != nil {
		return err
	}
	for _, got := range entries {
		if want := e.entries[got.Key]; got != want {
			return fmt.Errorf("key %q is %q at LSN %d, want %q at LSN %d", got.Key, got.Value, got.LSN, want.Value, want.LSN)
		}
	}
	if len(entries) != len(e.entries) {
		return fmt.Errorf("keys are lost: the store has %d, want %d", len(entries), len(e.entries))
	}
	return nil
}

// settle takes over the puts in flight that s has. The count of all puts reveals a lost one, even
// if a later put has replaced its value.
func (e *expected) settle(s engine.Store) error {
	least := e.acknowledged + e.survived
	most := least + len(e.inFlight)
	for _, p := range e.inFlight {
		got, _, err := s.Get(p.key())
		if err != nil {
			return err
		}
		if got.Value == p.value() {
			e.apply(p, got.LSN)
			least++
		}
	}
	clear(e.inFlight)

	summary, err := s.Summary()
	if err != nil {
		return err
	}
	applied := int(summary.Changes)
	if applied < least {
		return fmt.Errorf("puts are lost: the store has applied %d, want at least %d", applied, least)
	}
	if applied > most {
		return fmt.Errorf("the store has applied %d puts, want at most %d", applied, most)
	}
	e.survived = applied - e.acknowledged
	return nil
}
