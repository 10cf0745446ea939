package partition

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"sync"

	"github.com/tidemark/tidemark/service/compact"
	"github.com/tidemark/tidemark/service/engine/internal/storage"
	"github.com/tidemark/tidemark/service/entry"
	"github.com/tidemark/tidemark/service/internal/expand"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

type cursor struct {
	partition *Log
	offset    uint64
	lsn       wal.LSN // no entry before it has offset or a later one
}

const maxHints = 128

// hints are the places where the last cursors have stopped. A client that reads a log with one
// request after another begins each at such a place.
type hints struct {
	mu     sync.Mutex
	places []cursor // up to maxHints
	oldest int
}

func (p *Log) Cursor(offset uint64) (Cursor, error) {
	bounds, last, err := p.view()
	if err == nil {
		err = outOfRange(p.Name, offset, bounds)
	}
	if err != nil {
		return nil, err
	}
	if offset == bounds.HighWatermark {
		return &cursor{p, offset, last + 1}, nil
	}
	if offset < p.Manifest().End {
		return &cursor{partition: p, offset: offset}, nil
	}
	if c, ok := p.hints.find(offset); ok {
		return &c, nil
	}
	found, err := p.find(offset)
	if err != nil {
		return nil, err
	}
	return &cursor{p, offset, found.lsn}, nil
}

func (h *hints) find(offset uint64) (cursor, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, c := range h.places {
		if c.offset == offset && c.lsn != 0 {
			return c, true
		}
	}
	return cursor{}, false
}

func (c *cursor) Close() {
	h := &c.partition.hints
	if _, known := h.find(c.offset); known {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.places) < maxHints {
		h.places = append(h.places, *c)
		return
	}
	h.places[h.oldest] = *c
	h.oldest = (h.oldest + 1) % len(h.places)
}

func (c *cursor) Offset() uint64      { return c.offset }
func (c *cursor) Advance(next uint64) { c.offset = max(c.offset, next) }

func (c *cursor) Entries() iter.Seq2[entry.Entry, error] {
	return func(yield func(entry.Entry, error) bool) {
		err := c.scan(yield)
		// The cursor may point at an entry without records. A trim may drop that entry and keep the
		// cursor's offset, so scan again. If the offset is trimmed too, that scan returns Trimmed.
		// If compaction has dropped the entry, that scan reads the runs.
		// On a replica, a reader may have seen entries that raft has replaced since.
		for errors.Is(err, wal.ErrTruncated) || errors.Is(err, wal.ErrRewound) {
			c.lsn = max(c.lsn, c.partition.WAL.FirstLSN())
			err = c.scan(yield)
		}
		if err != nil {
			yield(entry.Entry{}, c.partition.Explain(err))
		}
	}
}

func (c *cursor) scan(yield func(entry.Entry, error) bool) error {
	p := c.partition
	for {
		bounds, last, err := p.view()
		m := p.Manifest()
		// The runs of a leader's snapshot are in place a moment before its bounds.
		if bounds.HighWatermark = max(bounds.HighWatermark, m.End); err == nil {
			err = outOfRange(p.Name, c.offset, bounds)
		}
		if err != nil || c.offset == bounds.HighWatermark {
			return err
		}
		if c.offset >= m.End {
			c.lsn = max(c.lsn, m.Tail)
			return c.scanTail(last, yield)
		}
		if more, err := c.scanRuns(m.End, yield); !more {
			return err
		}
	}
}

func (c *cursor) scanTail(last wal.LSN, yield func(entry.Entry, error) bool) error {
	p := c.partition
	r, err := p.dir.Readers.Take(p.WAL, c.lsn)
	if err != nil {
		return storage.Translate(p.Name, err)
	}
	defer p.dir.Readers.Put(r)
	for c.lsn <= last && r.Next() {
		record := r.Record()
		p.reads.Add(1)
		e, err := p.Decode(record.LSN, record.Data)
		if err != nil {
			return err
		} else if e.Base > c.offset {
			return c.gap(record.LSN, e.Base)
		}
		more := e.Next() <= c.offset || yield(e, nil)
		if e.Next() > c.offset {
			return nil // the caller has not taken all of it
		}
		if c.lsn++; !more {
			break
		}
	}
	return storage.Translate(p.Name, r.Err())
}

// gap returns the error for a cursor that finds a later offset than its own.
func (c *cursor) gap(lsn wal.LSN, base uint64) error {
	p := c.partition
	bounds, _, _ := p.view()
	if lsn <= p.WAL.FirstLSN() { // on a full disk, a trim drops entries before it moves the start
		bounds.Start = max(bounds.Start, base)
	}
	if err := outOfRange(p.Name, c.offset, bounds); err != nil {
		return err
	}
	return p.Damaged(lsn, fmt.Errorf("%w: it has offset %d, want %d", entry.ErrMalformed, base, c.offset))
}

func outOfRange(where string, offset uint64, b Bounds) error {
	var e *reason.Error
	switch {
	case offset < b.Start:
		e = reason.New(reason.Trimmed, "%s: offset %d is trimmed; the log starts at %d", where, offset, b.Start)
	case offset > b.HighWatermark:
		e = reason.New(reason.BeyondEnd, "%s: offset %d is beyond the end, %d", where, offset, b.HighWatermark)
	default:
		return nil
	}
	e.Info.StartOffset, e.Info.HighWatermark = b.Start, b.HighWatermark
	return e
}

// hit is the result of a search.
type hit struct {
	lsn    wal.LSN
	base   uint64
	damage error // the entry before lsn is damaged, and might have matched
}

// search finds the first committed entry of the tail that matches, by bisection. Once match is true,
// it must stay true along the log. If no entry matches, the hit is the end of the log.
func (p *Log) search(match func(entry.Header) bool) (hit, error) {
	bounds, last, err := p.view()
	if err != nil {
		return hit{}, err
	}
	s := bisection{partition: p, match: match, found: hit{lsn: last + 1, base: bounds.HighWatermark}}
	_, err = s.narrow(p.WAL.FirstLSN(), last+1)
	return s.found, err
}

// bisection is one search. It steps over damaged entries. Otherwise one in the middle of the log
// would make all records unreachable.
type bisection struct {
	partition *Log
	match     func(entry.Header) bool
	found     hit // the first match so far
	buffer    []byte
}

// narrow looks for a match from low up to high. It reports whether it has read an entry that does
// not match, since then no earlier entry does.
func (s *bisection) narrow(low, high wal.LSN) (bounded bool, err error) {
	for low < high {
		middle := low + (high-low)/2
		h, err := s.partition.Header(middle, &s.buffer)
		switch {
		case isUnreadable(err):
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

// isUnreadable reports whether an entry is damaged, or has a lost key. The other entries may be readable.
func isUnreadable(err error) bool {
	return reason.Of(err) == reason.Corrupt || errors.Is(err, wal.ErrKey)
}

// passDamage is narrow for the entries after a damaged one. It doubles its steps while it finds
// damage, which may be a whole segment.
func (s *bisection) passDamage(damaged, high wal.LSN) (bounded bool, err error) {
	for step := wal.LSN(1); damaged+step < high; step *= 2 {
		if _, err := s.partition.Header(damaged+step, &s.buffer); !isUnreadable(err) {
			break
		}
		damaged += step
	}
	return s.narrow(damaged+1, high)
}

// find returns the entry that has offset, or the end of the log.
func (p *Log) find(offset uint64) (hit, error) {
	found, err := p.search(func(h entry.Header) bool { return h.Next() > offset })
	if err == nil && found.base > offset {
		err = found.damage
	}
	return found, err
}

// FirstOfTerm returns the offset of the first remaining batch with a term that matches, or the high
// watermark. Once match is true, it must stay true for higher terms.
func FirstOfTerm(p *Log, match func(term uint64) bool) (uint64, error) {
	found, err := p.searchAll(func(h entry.Header) bool { return match(h.Term) })
	if err = cmp.Or(err, found.damage); err != nil {
		return 0, err
	}
	c := &cursor{partition: p, lsn: found.lsn, offset: max(found.base, p.Committed().Start)}
	for e, err := range c.Entries() { // in the runs, a gap may come first, and a consumer may have read into it
		if err != nil || e.Codec != entry.NoCodec && match(e.Term) {
			return c.offset, err
		}
		c.Advance(e.Next())
	}
	return c.offset, nil
}

func (p *Log) FindTime(ctx context.Context, ms int64) (uint64, error) {
	for {
		offset, err := p.findTime(ctx, ms)
		if reason.Of(err) != reason.Trimmed { // a trim has overtaken the search
			return offset, err
		}
	}
}

func (p *Log) findTime(ctx context.Context, ms int64) (uint64, error) {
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
		for r, err := range expand.Records(expand.LenderOf(ctx), e, c.offset) {
			if err != nil {
				return 0, storage.Translate(p.Name, err)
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

// scanRuns is scan for the offsets below end, which are in runs. It reports whether the caller has
// taken them all, and wants more.
func (c *cursor) scanRuns(end uint64, yield func(entry.Entry, error) bool) (more bool, err error) {
	p := c.partition
	gap := entry.Header{Kind: entry.KindRecords, Compacted: true, Term: LocalTerm}

	// skipTo declares the offsets up to next as a gap, unless a trim has dropped them.
	skipTo := func(next uint64) (more bool, err error) {
		if start := p.Manifest().Start; c.offset < start {
			bounds, _, _ := p.view()
			bounds.Start = max(bounds.Start, start)
			return false, outOfRange(p.Name, c.offset, bounds)
		}
		for more = true; more && c.offset < next; {
			gap.Base, gap.Count = c.offset, uint32(min(next-c.offset, entry.MaxCount))
			more = yield(entry.Entry{Header: gap}, nil) && c.offset >= gap.Next()
		}
		return more, nil
	}
	for r, err := range p.runs.Load().Clean(c.offset) {
		var e entry.Entry
		if p.reads.Add(1); err == nil {
			e, err = Stretched(r)
		}
		if err != nil {
			return false, p.Explain(err)
		}
		gap.Time, gap.MaxTime = e.Time, e.MaxTime
		if more, err := skipTo(e.Base); !more {
			return false, err
		}
		if !yield(e, nil) || c.offset < e.Next() {
			return false, nil
		}
	}
	return skipTo(end)
}

// Explain gives the error of a read its reason. Damage stops a replica, which then sends the caller to another member.
func (p *Log) Explain(err error) error {
	p.committer.NoteDamage(err)
	if _, _, closed := p.view(); closed != nil && err != nil {
		return closed
	}
	return storage.Translate(p.Name, err)
}

// searchAll is search for the whole partition. If the first match is in a run, the hit has no LSN,
// and its base is the end of the entry before the match.
func (p *Log) searchAll(match func(entry.Header) bool) (hit, error) {
	found, err := p.search(match)
	if m := p.Manifest(); err != nil || len(m.Runs) == 0 || found.base > m.End {
		return found, err
	}
	base, err := p.runs.Load().Search(func(r compact.Record) (bool, error) {
		p.reads.Add(1)
		e, err := decodeKept(r)
		return match(e.Header), err
	})
	return hit{base: base}, p.Explain(err)
}
