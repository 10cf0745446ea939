package streams

import (
	"cmp"
	"context"
	"slices"

	"github.com/tidemark/tidemark/internal/format/streamop"
)

// This file tracks the live records that the set has given up, since they were damaged. To its log that
// looks like any truncation. So the root names them, and a backup without keys can see that it would lose
// their only sound copy.

// located is a record, with its position at one moment.
type located struct {
	stream *Stream
	lsn    LSN
	pos    LSN
}

// isLive is false once the stream has dropped the record, or the set has moved it after all. Requires mu.
func (g located) isLive() bool {
	st := g.stream
	return st.first <= g.lsn && g.lsn < st.next() && st.places.at(int(g.lsn-st.first)).Pos == g.pos
}

// fromFirstLive returns list without the dead records at its start. Requires mu.
func fromFirstLive(list []located) []located {
	for len(list) > 0 && !list[0].isLive() {
		list = list[1:]
	}
	return list
}

// findGivenUp notes that the live records below the position cut are given up, and returns their number.
func (s *Set) findGivenUp(cut LSN) int {
	s.look()
	all := s.mu.all
	s.mu.Unlock()
	var list []located
	for r := range s.runs(all) {
		for i, p := range r.places {
			if p.Pos != 0 && p.Pos < cut {
				list = append(list, located{r.stream, r.first + LSN(i), p.Pos})
			}
		}
	}
	slices.SortFunc(list, func(a, b located) int { return cmp.Compare(a.pos, b.pos) })
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.givenUp = list
	return len(list)
}

// acceptGivenUp forgets where the records were. The next index makes that durable.
func (s *Set) acceptGivenUp() {
	s.lock()
	defer s.mu.Unlock()
	for _, g := range s.mu.givenUp {
		at := int(g.lsn - g.stream.first)
		s.mu.count(0, -int64(g.stream.places.at(at).Size))
		g.stream.places.set(at, place{})
	}
	s.mu.givenUp = nil
}

// oldestGivenUp returns the value for Root.Lost.
func (s *Set) oldestGivenUp() LSN {
	s.lock()
	defer s.mu.Unlock()
	s.mu.givenUp = fromFirstLive(s.mu.givenUp)
	if len(s.mu.givenUp) == 0 {
		return 0
	}
	return s.mu.givenUp[0].pos
}

// declareGivenUp brings Root.Lost up to date. Requires cleaner.working.
func (s *Set) declareGivenUp(ctx context.Context) error {
	if s.oldestGivenUp() == s.cleaner.root.Lost {
		return nil
	}
	return s.recap(ctx, s.cleaner.root.Start, true)
}

// declareIfWhole lets copies succeed as soon as a truncation has dropped the last such record.
func (s *Set) declareIfWhole() {
	if streamop.LostBelow(s.log.Meta(), s.log.FirstLSN()) != 0 && s.oldestGivenUp() == 0 {
		_ = s.withWorking(s.cleaner.ctx, s.declareGivenUp) // the next background work tries again
	}
}
