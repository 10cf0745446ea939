package engine

import (
	"errors"
	"fmt"
	"iter"

	"github.com/tidemark/tidemark/service/entry"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

type cursor struct {
	partition *ledger
	offset    uint64
	lsn       wal.LSN // no entry before it has offset or a later one
}

// hints are the places where the last cursors have stopped. A client that reads a log with one
// request after another begins each at such a place.
type hints struct {
	places [128]cursor
	oldest int
}

func (p *ledger) Cursor(offset uint64) (Cursor, error) {
	bounds, last, err := p.view()
	if err == nil {
		err = outOfRange(p.name, offset, bounds)
	}
	if err != nil {
		return nil, err
	}
	if offset == bounds.HighWatermark {
		return &cursor{p, offset, last + 1}, nil
	}
	if offset < p.manifest().End {
		return &cursor{partition: p, offset: offset}, nil
	}
	if c, ok := p.hint(offset); ok {
		return &c, nil
	}
	found, err := p.find(offset)
	if err != nil {
		return nil, err
	}
	return &cursor{p, offset, found.lsn}, nil
}

func (p *ledger) hint(offset uint64) (cursor, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range &p.mu.hints.places {
		if c.offset == offset && c.lsn != 0 {
			return c, true
		}
	}
	return cursor{}, false
}

func (c *cursor) Close() {
	p := c.partition
	if _, known := p.hint(c.offset); known {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	h := &p.mu.hints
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
			c.lsn = max(c.lsn, c.partition.log.FirstLSN())
			err = c.scan(yield)
		}
		if err != nil {
			c.partition.writer.noteDamage(err)
			yield(entry.Entry{}, err)
		}
	}
}

func (c *cursor) scan(yield func(entry.Entry, error) bool) error {
	p := c.partition
	for {
		bounds, last, err := p.view()
		m := p.manifest()
		// The runs of a leader's snapshot are in place a moment before its bounds.
		if bounds.HighWatermark = max(bounds.HighWatermark, m.End); err == nil {
			err = outOfRange(p.name, c.offset, bounds)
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
	r, err := p.engine.readers.take(p.log, c.lsn)
	if err != nil {
		return translate(p.name, err)
	}
	defer p.engine.readers.put(r)
	for c.lsn <= last && r.Next() {
		record := r.Record()
		p.reads.Add(1)
		e, err := p.decode(record.LSN, record.Data)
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
	return translate(p.name, r.Err())
}

// gap returns the error for a cursor that finds a later offset than its own.
func (c *cursor) gap(lsn wal.LSN, base uint64) error {
	p := c.partition
	bounds, _, _ := p.view()
	if lsn <= p.log.FirstLSN() { // on a full disk, a trim drops entries before it moves the start
		bounds.Start = max(bounds.Start, base)
	}
	if err := outOfRange(p.name, c.offset, bounds); err != nil {
		return err
	}
	return p.damaged(lsn, fmt.Errorf("%w: it has offset %d, want %d", entry.ErrMalformed, base, c.offset))
}

// decode decodes an entry of a partition.
func (p place) decode(lsn wal.LSN, data []byte) (entry.Entry, error) {
	e, err := entry.Decode(data)
	if err != nil {
		return e, p.damaged(lsn, err)
	}
	return e, nil
}

// damaged returns the error for an entry that has the right checksum and the wrong content.
func (p place) damaged(lsn wal.LSN, cause error) error {
	e := reason.New(reasonOf(cause), "%s: LSN %d in %s: %w", p.name, lsn, p.walDir(), cause)
	e.Info.Lsn, e.Info.Path = uint64(lsn), reason.Text(p.walDir())
	return e
}
