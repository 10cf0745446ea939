// Package committed is the state that the committed entries of a partition build: its offsets, its times,
// its producers and its transactions. It also encodes that state, for a checkpoint file and for a snapshot of raft. It does no I/O.
//
// If a partition must remember something else about its entries, add a field to [State] and to pb.Checkpoint.
// [State.Apply] updates it, [State.Clone] copies it, and [State.Message] and fromMessage convert it.
package committed

import (
	"fmt"
	"maps"
	"math"

	"github.com/tidemark/tidemark/service/internal/engine/internal/dedup"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/wal"
)

// A Position is the end of a partition after one entry. None of its fields falls along the log.
type Position struct {
	LSN     wal.LSN // of that entry
	Next    uint64  // the offset of the next record
	Time    int64   // of that entry's append, in milliseconds since 1970
	MaxTime int64   // the highest timestamp of any record so far
}

// After returns the position after an entry.
func After(lsn wal.LSN, h entry.Header) Position {
	return Position{LSN: lsn, Next: h.Next(), Time: h.Time, MaxTime: h.MaxTime}
}

// Before returns a position that an entry can follow. It stands in for the true one if the earlier entries are trimmed.
func Before(lsn wal.LSN, h entry.Header) Position {
	return Position{LSN: lsn - 1, Next: h.Base, Time: h.Time, MaxTime: h.MaxTime}
}

// Header returns a header after which a log is at the position.
func (at Position) Header() entry.Header {
	return entry.Header{Base: at.Next, Time: at.Time, MaxTime: at.MaxTime}
}

// State is the result of applying the committed entries of a partition.
//
// Usually the position and the producers reflect the same entries, and Covered equals LSN. A snapshot is
// the exception. Its position is that of the last dropped entry, but a partition knows only its latest
// producers, so the snapshot carries those. A state from a snapshot therefore goes through two phases:
//
//   - While LSN < Covered, an entry moves only the position, since the producers include it already.
//   - From then on, an entry changes both.
//
// An entry with a term above coveredTerm ends the first phase early. It cannot be one of the covered entries,
// so a takeover has lost the rest of them. The producers forget these batches. Otherwise a repetition
// of a lost batch would be acknowledged as a duplicate.
type State struct {
	Position
	Start uint64 // the offset of the oldest record that is not trimmed

	Transactions Transactions // they go with the position, not with Covered

	Producers   dedup.Table
	Covered     wal.LSN // the last entry that Producers include
	coveredTerm uint64  // the term of that entry

	Annex []byte // further fields of its checkpoint, encoded: see partition.Env
}

// Empty returns the state before the first entry.
func Empty() State {
	return State{Position: Position{MaxTime: math.MinInt64}, Producers: dedup.Table{}}
}

// Clone returns a copy that later entries do not change.
func (s *State) Clone() State {
	clone := *s
	clone.Producers = maps.Clone(s.Producers)
	clone.Transactions.open = maps.Clone(s.Transactions.open)
	return clone
}

// CheckNext returns an error unless e can be the entry after s.
func (s *State) CheckNext(at storage.Location, lsn wal.LSN, e entry.Entry) error {
	if e.Kind == entry.KindCommand || e.Base != s.Next || e.Time < s.Time || e.MaxTime < s.MaxTime {
		return at.Damaged(lsn, fmt.Errorf("%w: %s with offset %d and time %d cannot follow offset %d and time %d",
			entry.ErrMalformed, e.Kind, e.Base, e.Time, s.Next, s.Time))
	}
	return nil
}

// Apply adds the next entry. It does not look at the payload of a batch.
func (s *State) Apply(e entry.Entry) {
	h := e.Header
	if s.LSN < s.Covered && h.Term > s.coveredTerm { // a takeover has lost the other entries
		s.Producers.ForgetFrom(s.Next)
		s.Covered = s.LSN
	}
	if s.LSN >= s.Covered {
		s.Producers.Apply(h, s.Time)
		s.Covered = s.LSN + 1
		s.coveredTerm = h.Term
	}
	s.Position = After(s.LSN+1, h)
	s.Start = max(s.Start, e.Start())
	s.Transactions.Apply(s.LSN, e)
}

// Follow checks that a record of the log is the entry after s, and applies it. The empty state
// accepts any entry, as the first of a trimmed log.
func (s *State) Follow(at storage.Location, record wal.Record) (entry.Entry, error) {
	e, err := at.Decode(record.LSN, record.Data)
	if err != nil {
		return e, err
	}
	if s.LSN == 0 && record.LSN > 1 {
		s.Position = Before(record.LSN, e.Header)
		s.Start = e.Base
	}
	if err := s.CheckNext(at, record.LSN, e); err != nil {
		return e, err
	}
	s.Apply(e)
	return e, nil
}
