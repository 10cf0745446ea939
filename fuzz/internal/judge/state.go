package judge

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/tidemark/tidemark/wal"
)

// State is the contents of a log. No method changes a State, so a copy stays valid.
type State struct {
	first   wal.LSN
	records []Rec // the zero Rec stands for a record of an unknown operation, and matches none in a log
	meta    ID    // 0: never set
}

// First returns the first LSN.
func (s State) First() wal.LSN { return s.first }

// Last returns the last LSN. It is First()-1 if the log is empty.
func (s State) Last() wal.LSN { return s.first + wal.LSN(len(s.records)) - 1 }

// Len returns the number of records.
func (s State) Len() int { return len(s.records) }

// WriterOf returns the operation that wrote the record at lsn, or [Nothing] if there is no such record.
func (s State) WriterOf(lsn wal.LSN) ID {
	if lsn < s.first || lsn > s.Last() {
		return Nothing
	}
	return s.records[lsn-s.first].ID
}

// after returns s after concurrent operations, and the barrier that follows them.
func (s State) after(ops []*entry, barrier *entry) (State, error) {
	s, err := s.afterConcurrent(ops)
	if err != nil {
		return s, err
	}
	return s.afterBarrier(barrier)
}

// afterConcurrent returns s after the operations between two barriers. Their LSNs give their order.
// Only appends with unknown LSNs can explain a gap.
func (s State) afterConcurrent(ops []*entry) (State, error) {
	first := s.first
	var placed []*entry
	var unplaced wal.LSN // records
	for _, e := range ops {
		switch {
		case e.fate == refused:
		case e.Kind == Front && e.fate == underWay:
			return s, fmt.Errorf("%v had not returned", e)
		case e.Kind == Front:
			first = max(first, e.Arg)
		case e.lacksLSN():
			unplaced += wal.LSN(e.N)
		case e.N > 0:
			placed = append(placed, e)
		}
	}
	slices.SortFunc(placed, func(a, b *entry) int { return cmp.Compare(a.first, b.first) })
	s.records = slices.Clip(s.records)
	for _, e := range placed {
		next := s.Last() + 1
		if e.first < next || e.first > next+unplaced {
			return s, fmt.Errorf("%v is at LSN %d, want %d", e, e.first, next)
		}
		gap := e.first - next
		unplaced -= gap
		s.records = append(s.records, make([]Rec, gap)...)
		s = s.append(e)
	}
	if first > s.Last()+1 {
		return s, fmt.Errorf("TruncateFront(%d), but the last LSN is %d", first, s.Last())
	}
	s.records = s.records[first-s.first:]
	s.first = first
	return s, nil
}

func (s State) afterBarrier(e *entry) (State, error) {
	switch {
	case e.Kind.truncatesBack():
		if e.Arg+1 < s.first {
			return s, fmt.Errorf("truncated back to LSN %d, but the first LSN is %d", e.Arg, s.first)
		}
		s.records = slices.Clip(s.records[:min(e.Arg, s.Last())+1-s.first])
	case e.Kind.resets():
		s.first = e.Arg
		s.records = nil
	}
	if e.N > 0 && e.first != 0 && e.first != s.Last()+1 {
		return s, fmt.Errorf("%v is at LSN %d, want %d", e, e.first, s.Last()+1)
	}
	return s.append(e), nil
}

// append returns s with the records and the meta of e. No other State may share the spare capacity of s.records.
func (s State) append(e *entry) State {
	for i := range e.N {
		s.records = append(s.records, Rec{e.ID, i, e.N})
	}
	if e.Kind.setsMeta() {
		s.meta = e.ID
	}
	return s
}
