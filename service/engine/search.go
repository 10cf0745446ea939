package engine

import (
	"context"
	"errors"

	"github.com/tidemark/tidemark/service/entry"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

// maxProbes is the number of damaged entries in a row at which a search gives up.
const maxProbes = 4096

// hit is the result of a search.
type hit struct {
	lsn    wal.LSN
	base   uint64
	damage error // the entry before lsn is damaged, and might have matched
}

// search finds the first committed entry that matches, by bisection. Once match is true, it must
// stay true along the log. If no entry matches, the hit is the end of the log.
//
// The search steps over damaged entries. Otherwise one in the middle of the log would make all
// records unreachable.
func (p *local) search(match func(entry.Header) bool) (hit, error) {
	bounds, last, err := p.view()
	if err != nil {
		return hit{}, err
	}
	found := hit{lsn: last + 1, base: bounds.HighWatermark}
	var buffer []byte
	for low, high := p.log.FirstLSN(), last+1; low < high; {
		middle := low + (high-low)/2
		var damage error
		for lsn := middle; ; lsn++ {
			if lsn == high {
				high, found.damage = middle, damage
				break
			}
			h, err := p.header(lsn, &buffer)
			if reason.Of(err) == reason.Corrupt && lsn-middle < maxProbes {
				damage = err
				continue
			}
			if err != nil && !errors.Is(err, wal.ErrTruncated) {
				return hit{}, err
			}
			if err == nil && match(h) {
				high, found = middle, hit{lsn, h.Base, damage}
			} else {
				low = lsn + 1
			}
			break
		}
	}
	return found, nil
}

// header reads the header of entry lsn, through a buffer that the caller may reuse.
func (p *local) header(lsn wal.LSN, buffer *[]byte) (entry.Header, error) {
	p.reads.Add(1)
	var err error
	if *buffer, err = p.log.Read(lsn, (*buffer)[:0]); err != nil {
		return entry.Header{}, translate(p.name, err)
	}
	e, err := p.decode(lsn, *buffer)
	return e.Header, err
}

// find returns the entry that has offset, or the end of the log.
func (p *local) find(offset uint64) (hit, error) {
	found, err := p.search(func(h entry.Header) bool { return h.Next() > offset })
	if err == nil && found.base > offset {
		err = found.damage
	}
	return found, err
}

func (p *local) FindTime(ctx context.Context, ms int64) (uint64, error) {
	for {
		offset, err := p.findTime(ctx, ms)
		if reason.Of(err) != reason.Trimmed { // a trim has overtaken the search
			return offset, err
		}
	}
}

func (p *local) findTime(ctx context.Context, ms int64) (uint64, error) {
	found, err := p.search(func(h entry.Header) bool { return h.MaxTime >= ms })
	if err != nil {
		return 0, err
	} else if found.damage != nil {
		return 0, found.damage
	}
	bounds, _, _ := p.view()
	c := &cursor{partition: p, lsn: found.lsn, offset: max(found.base, bounds.Start)}
	defer c.Close() // a read at that offset follows

	// The first batch has the record, unless that one is trimmed. Then a later one may.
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
