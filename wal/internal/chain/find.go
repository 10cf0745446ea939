package chain

import (
	"errors"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// This file finds the segment of a record. A segment whose head cannot be read hides only its own
// records: the search goes around it, and the segment before it takes its end from its seal.

// At returns the index of the last segment that begins at or below lsn, or 0 if there is none. It
// loads that segment. If record lsn may be in a segment that cannot be loaded, At returns the error
// of that segment. If the list is empty, the error is ErrGone.
func (l List) At(lsn LSN) (int, error) {
	if len(l) == 0 {
		return 0, ErrGone
	}
	for at := l.search(lsn); ; at++ {
		if err := l.Load(at); err != nil || at+1 == len(l) {
			return at, err
		}
		if last := l[at].sealedAt.Load(); last != nil && lsn <= *last {
			return at, nil
		}
		if err := l[at+1].LoadHead(); err != nil || l[at+1].Base() > lsn { // otherwise the search met an error that has passed
			return at, err
		}
	}
}

// search returns the index of the last segment whose head can be read and that begins at or below
// lsn, or 0 if there is none.
func (l List) search(lsn LSN) (at int) {
	if last := len(l) - 1; last > 0 && l[last].loaded.Load() && l[last].Base() <= lsn { // opens no older file
		return last
	}
	for from, to := 1, len(l); from < to; {
		middle := (from + to) / 2
		i := middle
		for i < to && !l[i].hasHead() {
			i++
		}
		if i < to && l[i].Base() <= lsn {
			at, from = i, i+1
		} else {
			to = middle
		}
	}
	return at
}

// Find loads and returns the segment that has record lsn, or a stand-in for it.
func (l List) Find(lsn LSN) (*Segment, error) {
	at, err := l.At(lsn)
	if hole, ok := err.(*segment.UnreadableError); ok {
		return l.findAround(at, lsn, hole)
	}
	if err != nil {
		return nil, err
	}
	if lsn < l[at].Base() {
		return nil, l[at].Lacks(lsn)
	}
	if lost := l[at].lost; lost != nil {
		return nil, lost
	}
	return l[at], nil
}

// Load sets Header, First and End of l[at], if they are not known yet. The next segment says where
// l[at] ends.
func (l List) Load(at int) error {
	s := l[at]
	if err := s.LoadHead(); err != nil {
		return err
	}
	if s.End.Load() != 0 || at+1 >= len(l) {
		return nil
	}
	next := l[at+1]
	if err := next.LoadHead(); err != nil {
		if errors.Is(err, ErrGone) || !s.endAtSeal(next.ID) {
			return err
		}
		return nil
	}
	if err := next.Follows(s); err != nil {
		return err
	}
	s.End.CompareAndSwap(0, next.First.Prev.Length)
	return nil
}

// endAtSeal sets End to the end in the seal of s, if s has a seal that names the segment next.
// Without such a seal, next may have begun with a truncation that dropped any records of s.
func (s *Segment) endAtSeal(next uint64) bool {
	seal, ok := s.FindSeal(s.size)
	if !ok || seal.Next != next {
		return false
	}
	s.sealedAt.Store(&seal.Last)
	s.End.CompareAndSwap(0, seal.Length)
	return true
}

// EndAfter returns where the log ends if last is its last record. first is its first record. If that leaves no record,
// and damage hides the place among the dropped ones, the result is zero: the log needs none of its segments.
func (l List) EndAfter(last, first LSN) (segment.Pin, error) {
	at, err := l.At(max(last, first))
	if err != nil {
		return segment.Pin{}, err
	}
	if at > 0 && last+1 == l[at].Base() {
		at--
	}
	if err := l.Load(at); err != nil {
		return segment.Pin{}, err
	}
	s := l[at]
	end, sum, err := s.Locate(s.index.Load(), s.End.Load(), last)
	var damage *segment.CorruptError
	isDropped := errors.As(err, &damage) && damage.LSN < first
	if isDropped || errors.Is(err, segment.ErrUnreadable) {
		end, sum, err = s.locateAround(last, err)
	}
	if isDropped && err != nil && last < first {
		return segment.Pin{}, nil
	}
	return segment.Pin{ID: s.ID, Salt: s.Header.Salt, Length: end, Durable: end, Chain: sum, Last: last}, err
}

// locateAround is [segment.File.Locate] past the bad sectors and the damage before record last. It needs that record and the header
// of its group. Otherwise it returns cause.
func (s *Segment) locateAround(last LSN, cause error) (end int64, chain uint64, err error) {
	var sc segment.Scanner
	sc.Start(s.around(new(vfs.Holes)), s.End.Load())
	sc.Between(s.Base(), 0)
	for sc.Next() != segment.StepFrame || sc.Frame().LSN < last {
		if sc.Ended() && !sc.Resume() {
			return 0, 0, cause
		}
	}
	if groupEnd, _ := sc.GroupEnd(); sc.Off() > groupEnd || sc.Frame().LSN != last {
		return 0, 0, cause
	}
	return sc.Frame().End(), sc.Chain(), nil
}
