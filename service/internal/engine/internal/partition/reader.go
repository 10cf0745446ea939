package partition

import (
	"cmp"
	"context"

	"github.com/tidemark/tidemark/service/internal/engine/internal/partition/ondisk"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/expand"
	"github.com/tidemark/tidemark/service/reason"
)

// A reader finds and reads the committed entries of a partition. It does not take Maintenance,
// so a trim or a compaction may overtake any of its steps.
type reader struct {
	// These are set by New, and then only read.
	files      *ondisk.Files
	tracker    *tracker
	dir        *storage.Dir // lends the readers of the write-ahead log
	noteDamage func(error)  // see ondisk.Writer

	hints hints
}

// Cursor implements [Partition].
func (r *reader) Cursor(offset uint64) (Cursor, error) {
	bounds, last, err := r.tracker.view()
	if err != nil {
		return nil, err
	}
	if err := outOfRange(r.files.Name, offset, bounds); err != nil {
		return nil, err
	}
	if offset == bounds.HighWatermark {
		return &cursor{reader: r, offset: offset, lsn: last + 1}, nil
	}
	if offset < r.files.Manifest().End {
		return &cursor{reader: r, offset: offset}, nil
	}
	if lsn, ok := r.hints.find(offset); ok {
		return &cursor{reader: r, offset: offset, lsn: lsn}, nil
	}
	found, err := r.find(offset)
	if err != nil {
		return nil, err
	}
	return &cursor{reader: r, offset: offset, lsn: found.lsn}, nil
}

// FindTime implements [Partition].
func (r *reader) FindTime(ctx context.Context, ms int64) (uint64, error) {
	for {
		offset, err := r.findTime(ctx, ms)
		if reason.Of(err) != reason.Trimmed { // a trim has overtaken the search
			return offset, err
		}
	}
}

func (r *reader) findTime(ctx context.Context, ms int64) (uint64, error) {
	bounds, _, _ := r.tracker.view()
	found, err := r.searchAll(func(h entry.Header) bool { return h.MaxTime >= ms && h.Next() > bounds.Start })
	if err != nil {
		return 0, err
	} else if found.damage != nil && found.base > bounds.Start {
		return 0, found.damage
	}
	c := &cursor{reader: r, lsn: found.lsn, offset: max(found.base, bounds.Start)}
	defer c.Close() // a read at that offset follows

	// The first batch has the matching record. If that record is gone, a later batch may match.
	for e, err := range c.Entries() {
		if err != nil {
			return 0, err
		}
		for record, err := range expand.Records(expand.LenderOf(ctx), e, c.offset) {
			if err != nil {
				return 0, storage.Translate(r.files.Name, err)
			} else if record.TimestampMs >= ms {
				c.Advance(record.Offset)
				return record.Offset, nil
			}
		}
		c.Advance(e.Next())
		if ctx.Err() != nil {
			return 0, ctx.Err()
		}
	}
	return c.offset, nil
}

// FirstOfTerm returns the offset of the first remaining batch with a term that matches, or the high
// watermark. Once match is true, it must stay true for higher terms.
func (r *reader) FirstOfTerm(match func(term uint64) bool) (uint64, error) {
	found, err := r.searchAll(func(h entry.Header) bool { return match(h.Term) })
	if err := cmp.Or(err, found.damage); err != nil {
		return 0, err
	}
	c := &cursor{reader: r, lsn: found.lsn, offset: max(found.base, r.tracker.Committed().Start)}
	for e, err := range c.Entries() { // in the runs, a gap may come first, and a consumer may have read into it
		if err != nil || !e.IsGap() && match(e.Term) {
			return c.offset, err
		}
		c.Advance(e.Next())
	}
	return c.offset, nil
}

// Explain gives the error of a read its reason. Damage stops a replica, which then sends the caller to another member.
func (r *reader) Explain(err error) error {
	r.noteDamage(err)
	if closed := r.tracker.refusal(); closed != nil && err != nil {
		return closed
	}
	return storage.Translate(r.files.Name, err)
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
	e.Info.StartOffset = b.Start
	e.Info.HighWatermark = b.HighWatermark
	return e
}
