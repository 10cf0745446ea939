package engine

import (
	"context"
	"errors"

	"github.com/tidemark/tidemark/service/entry"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

// hit is the result of a search.
type hit struct {
	lsn    wal.LSN
	base   uint64
	damage error // the entry before lsn is damaged, and might have matched
}

// search finds the first committed entry of the tail that matches, by bisection. Once match is true,
// it must stay true along the log. If no entry matches, the hit is the end of the log.
func (p *ledger) search(match func(entry.Header) bool) (hit, error) {
	bounds, last, err := p.view()
	if err != nil {
		return hit{}, err
	}
	s := bisection{partition: p, match: match, found: hit{lsn: last + 1, base: bounds.HighWatermark}}
	_, err = s.narrow(p.log.FirstLSN(), last+1)
	return s.found, err
}

// bisection is one search. It steps over damaged entries. Otherwise one in the middle of the log
// would make all records unreachable.
type bisection struct {
	partition *ledger
	match     func(entry.Header) bool
	found     hit // the first match so far
	buffer    []byte
}

// narrow looks for a match from low up to high. It reports whether it has read an entry that does
// not match, since then no earlier entry does.
func (s *bisection) narrow(low, high wal.LSN) (bounded bool, err error) {
	for low < high {
		middle := low + (high-low)/2
		h, err := s.partition.header(middle, &s.buffer)
		switch {
		case reason.Of(err) == reason.Corrupt:
			damage := err
			if after, err := s.passDamage(middle, high); after || err != nil {
				return true, err
			}
			high, s.found.damage = middle, damage
		case err != nil && !errors.Is(err, wal.ErrTruncated):
			return false, err
		case err == nil && s.match(h):
			high, s.found = middle, hit{lsn: middle, base: h.Base}
		default:
			low, bounded = middle+1, true
		}
	}
	return bounded, nil
}

// passDamage is narrow for the entries after a damaged one. It doubles its steps while it finds
// damage, which may be a whole segment.
func (s *bisection) passDamage(damaged, high wal.LSN) (bounded bool, err error) {
	for step := wal.LSN(1); damaged+step < high; step *= 2 {
		if _, err := s.partition.header(damaged+step, &s.buffer); reason.Of(err) != reason.Corrupt {
			break
		}
		damaged += step
	}
	return s.narrow(damaged+1, high)
}

// header reads the header of entry lsn, through a buffer that the caller may reuse.
func (p *ledger) header(lsn wal.LSN, buffer *[]byte) (entry.Header, error) {
	p.reads.Add(1)
	var err error
	if *buffer, err = p.log.Read(lsn, (*buffer)[:0]); err != nil {
		p.writer.noteDamage(err)
		return entry.Header{}, translate(p.name, err)
	}
	e, err := p.decode(lsn, *buffer)
	return e.Header, err
}

// find returns the entry that has offset, or the end of the log.
func (p *ledger) find(offset uint64) (hit, error) {
	found, err := p.search(func(h entry.Header) bool { return h.Next() > offset })
	if err == nil && found.base > offset {
		err = found.damage
	}
	return found, err
}

func (p *ledger) FindTime(ctx context.Context, ms int64) (uint64, error) {
	for {
		offset, err := p.findTime(ctx, ms)
		if reason.Of(err) != reason.Trimmed { // a trim has overtaken the search
			return offset, err
		}
	}
}

func (p *ledger) findTime(ctx context.Context, ms int64) (uint64, error) {
	bounds, _, _ := p.view()
	found, err := p.searchAll(func(h entry.Header) bool { return h.MaxTime >= ms && h.Next() > bounds.Start })
	if err != nil {
		return 0, err
	} else if found.damage != nil && found.base > bounds.Start {
		return 0, found.damage
	}
	c := &cursor{partition: p, lsn: found.lsn, offset: max(found.base, bounds.Start)}
	defer c.Close() // a read at that offset follows

	// The first batch has the matching record. If that record is gone, a later batch may match.
	for e, err := range c.Entries() {
		if err != nil {
			return 0, err
		}
		for r, err := range entry.RecordsFrom(e, c.offset) {
			if err != nil {
				return 0, translate(p.name, err)
			} else if r.TimestampMs >= ms {
				c.Advance(r.Offset)
				return r.Offset, nil
			}
		}
		if c.Advance(e.Next()); ctx.Err() != nil {
			return 0, ctx.Err()
		}
	}
	return c.offset, nil
}
