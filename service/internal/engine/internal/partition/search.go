package partition

import (
	"errors"

	"github.com/tidemark/tidemark/service/compact"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition/ondisk"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

// hit is the result of a search.
type hit struct {
	lsn    wal.LSN
	base   uint64 // the first offset of that entry
	damage error  // the entry before lsn is damaged, and might have matched
}

// find returns the entry that has offset, or the end of the log.
func (r *reader) find(offset uint64) (hit, error) {
	found, err := r.searchTail(func(h entry.Header) bool { return h.Next() > offset })
	if err == nil && found.base > offset {
		err = found.damage
	}
	return found, err
}

// searchAll is searchTail for the whole partition. If the first match is in a run, the hit has no LSN,
// and its base is the end of the entry before the match.
func (r *reader) searchAll(match func(entry.Header) bool) (hit, error) {
	found, err := r.searchTail(match)
	if m := r.files.Manifest(); err != nil || len(m.Runs) == 0 || found.base > m.End {
		return found, err
	}
	base, err := r.files.Runs().Search(func(record compact.Record) (bool, error) {
		r.files.CountRead()
		e, err := ondisk.DecodeKept(record)
		return match(e.Header), err
	})
	return hit{base: base}, r.Explain(err)
}

// searchTail finds the first committed entry of the tail that matches, by bisection. Once match is true,
// it must stay true along the log. If no entry matches, the hit is the end of the log.
func (r *reader) searchTail(match func(entry.Header) bool) (hit, error) {
	bounds, last, err := r.tracker.view()
	if err != nil {
		return hit{}, err
	}
	s := bisection{files: r.files, match: match, found: hit{lsn: last + 1, base: bounds.HighWatermark}}
	if r.files.HasWAL() { // otherwise no entry has a record
		_, err = s.narrow(r.files.WAL().FirstLSN(), last+1)
	}
	return s.found, err
}

// bisection is one search. It steps over damaged entries. Otherwise one in the middle of the log
// would make all records unreachable.
type bisection struct {
	files  *ondisk.Files
	match  func(entry.Header) bool
	found  hit // the first match so far
	buffer []byte
}

// narrow looks for a match from low up to high. It reports whether it has read an entry that does
// not match, since then no earlier entry does.
func (s *bisection) narrow(low, high wal.LSN) (bounded bool, err error) {
	for low < high {
		middle := low + (high-low)/2
		h, err := s.files.Header(middle, &s.buffer)
		switch {
		case isUnreadable(err):
			damage := err
			boundedAfter, err := s.passDamage(middle, high)
			if boundedAfter || err != nil {
				return true, err
			}
			high = middle
			s.found.damage = damage
		case err != nil && !errors.Is(err, wal.ErrTruncated):
			return false, err
		case err == nil && s.match(h):
			high = middle
			s.found = hit{lsn: middle, base: h.Base}
		default: // it does not match, or a trim has dropped it
			low = middle + 1
			bounded = true
		}
	}
	return bounded, nil
}

// passDamage is narrow for the entries after a damaged one. It doubles its steps while it finds
// damage, which may be a whole segment.
func (s *bisection) passDamage(damaged, high wal.LSN) (bounded bool, err error) {
	for step := wal.LSN(1); damaged+step < high; step *= 2 {
		if _, err := s.files.Header(damaged+step, &s.buffer); !isUnreadable(err) {
			break
		}
		damaged += step
	}
	return s.narrow(damaged+1, high)
}

// isUnreadable reports whether an entry is damaged, or has a lost key. The other entries may be readable.
func isUnreadable(err error) bool {
	return reason.Of(err) == reason.Corrupt || errors.Is(err, wal.ErrKey)
}
