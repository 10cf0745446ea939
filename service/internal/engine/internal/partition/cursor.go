package partition

import (
	"errors"
	"fmt"
	"iter"

	"github.com/tidemark/tidemark/service/internal/engine/internal/partition/aborts"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition/ondisk"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/outcome"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

// cursor implements [Cursor].
//
// Below Manifest.End it reads the runs, and from there on the tail. A compaction may move that border
// past the cursor at any time. So only offset is its position, and each scan decides again where to
// read. lsn merely saves a search: it may lag, and the scan then skips entries.
type cursor struct {
	reader *reader
	offset uint64
	lsn    wal.LSN // no entry before it has offset or a later one; 0 if the cursor has only been in the runs

	// These are only for a [CommittedCursor].
	isCommitted bool
	aborts      aborts.Finder
	abortedBy   entry.Link // the marker for the entry of the present step, or zero
}

// Committed turns a cursor of a partition into one for committed records.
func Committed(of Cursor) CommittedCursor {
	c := of.(*cursor)
	c.isCommitted = true
	return c
}

func (c *cursor) Aborted() (uint64, bool) { return c.abortedBy.First, c.abortedBy.Offset != 0 }

func (c *cursor) Offset() uint64      { return c.offset }
func (c *cursor) Advance(next uint64) { c.offset = max(c.offset, next) }
func (c *cursor) Close()              { c.reader.hints.add(hint{offset: c.offset, lsn: c.lsn}) }

func (c *cursor) Entries() iter.Seq2[entry.Entry, error] {
	return func(yield func(entry.Entry, error) bool) {
		err := c.scan(yield)
		// The cursor may point at an entry without records. A trim may drop that entry and keep the
		// cursor's offset, so scan again. If the offset is trimmed too, that scan returns Trimmed.
		// If compaction has dropped the entry, that scan reads the runs.
		// On a replica, a reader may have seen entries that raft has replaced since.
		for errors.Is(err, wal.ErrTruncated) || errors.Is(err, wal.ErrRewound) {
			c.lsn = max(c.lsn, c.reader.files.WAL().FirstLSN())
			err = c.scan(yield)
		}
		if err != nil {
			yield(entry.Entry{}, c.reader.Explain(err))
		}
	}
}

// scan yields the entries from the cursor's offset on, first from the runs and then from the tail.
func (c *cursor) scan(yield func(entry.Entry, error) bool) error {
	files := c.reader.files
	for {
		bounds, last, roots, err := c.reader.tracker.viewWithAborts()
		if err != nil {
			return err
		}
		m := files.Manifest()
		end := bounds.HighWatermark
		if c.isCommitted {
			end = bounds.Stable()
			c.useIndex(roots)
		}
		// The runs of a leader's snapshot are in place a moment before its bounds.
		bounds.HighWatermark = max(bounds.HighWatermark, m.End)
		if err := outOfRange(files.Name, c.offset, bounds); err != nil {
			return err
		}
		if c.offset >= max(end, m.End) {
			return nil
		}
		if c.offset >= m.End {
			c.lsn = max(c.lsn, m.Tail)
			return c.scanTail(last, end, yield)
		}
		more, err := c.scanRuns(m.End, yield)
		if !more {
			return err
		}
	}
}

func (c *cursor) useIndex(roots aborts.Roots) {
	c.abortedBy = entry.Link{}
	c.aborts.Use(roots)
	if len(roots) > 0 && c.aborts.Children == nil { // so a log without aborts allocates nothing
		c.aborts.Children = c.reader.files.SalvagedChildren
	}
}

// judge finds the outcome of an entry of the tail. After a restore the tail has compacted entries, and
// a reader must get the same for them as from the runs.
func (c *cursor) judge(e entry.Entry) (err error) {
	switch {
	case outcome.IsSettled(e.Header):
		c.abortedBy = entry.Link{}
	case e.Kind == entry.KindMarker:
		c.abortedBy, _ = outcome.AbortOf(e.Header, e.Marker())
	default:
		var isAborted bool
		c.abortedBy, isAborted, err = c.aborts.Find(e.Header)
		if isAborted && aborts.IsPresumed(c.abortedBy) {
			return reason.New(reason.Corrupt, "%s: the records at offset %d may be aborted: the marker of their transaction is damaged; "+
				"read on from offset %d", c.reader.files.Name, e.Base, e.Next())
		}
	}
	return err
}

// scanTail is scan for the entries of the write-ahead log, up to last, and for the offsets below end.
func (c *cursor) scanTail(last wal.LSN, end uint64, yield func(entry.Entry, error) bool) error {
	files := c.reader.files
	r, err := c.reader.dir.Readers.Take(files.WAL(), c.lsn)
	if err != nil {
		return storage.Translate(files.Name, err)
	}
	defer c.reader.dir.Readers.Put(r)
	for c.lsn <= last && r.Next() {
		record := r.Record()
		files.CountRead()
		e, err := files.Decode(record.LSN, record.Data)
		if err != nil {
			return err
		} else if e.Base > c.offset {
			return c.gapError(record.LSN, e.Base)
		}
		if e.Count > 0 && e.Base >= end {
			return nil
		}
		if c.isCommitted && e.Next() > c.offset {
			if err := c.judge(e); err != nil {
				return err
			}
		}
		more := true
		if e.Next() > c.offset {
			more = yield(e, nil) // the caller advances the cursor
		}
		if e.Next() > c.offset {
			return nil // the caller has not taken all of it
		}
		c.lsn++
		if !more {
			break
		}
	}
	return storage.Translate(files.Name, r.Err())
}

// gapError returns the error for a cursor that finds a later offset than its own.
func (c *cursor) gapError(lsn wal.LSN, base uint64) error {
	files := c.reader.files
	bounds, _, _ := c.reader.tracker.view()
	if lsn <= files.WAL().FirstLSN() { // on a full disk, a trim drops entries before it moves the start
		bounds.Start = max(bounds.Start, base)
	}
	if err := outOfRange(files.Name, c.offset, bounds); err != nil {
		return err
	}
	return files.Damaged(lsn, fmt.Errorf("%w: it has offset %d, want %d", entry.ErrMalformed, base, c.offset))
}

// scanRuns is scan for the offsets below end, which are in runs. It reports whether the caller has
// taken them all, and wants more.
func (c *cursor) scanRuns(end uint64, yield func(entry.Entry, error) bool) (more bool, err error) {
	files := c.reader.files
	gap := entry.Header{Kind: entry.KindRecords, Compacted: true, Term: LocalTerm}
	for record, err := range files.Runs().Clean(c.offset) {
		files.CountRead()
		if err != nil {
			return false, c.reader.Explain(err)
		}
		e, err := ondisk.Stretched(record)
		if err != nil {
			return false, c.reader.Explain(err)
		}
		gap.Time = e.Time
		gap.MaxTime = e.MaxTime
		more, err := c.yieldGap(gap, e.Base, yield)
		if !more {
			return false, err
		}
		more = yield(e, nil)
		if !more || c.offset < e.Next() {
			return false, nil
		}
	}
	return c.yieldGap(gap, end, yield)
}

// yieldGap yields entries without records for the offsets up to end, which compaction has dropped. gap is the
// pattern for their headers. If a trim has dropped the cursor's offset instead, the reason of the error is Trimmed.
func (c *cursor) yieldGap(gap entry.Header, end uint64, yield func(entry.Entry, error) bool) (more bool, err error) {
	files := c.reader.files
	if start := files.Manifest().Start; c.offset < start {
		bounds, _, _ := c.reader.tracker.view()
		bounds.Start = max(bounds.Start, start)
		return false, outOfRange(files.Name, c.offset, bounds)
	}
	for c.offset < end {
		gap.Base = c.offset
		gap.Count = uint32(min(end-c.offset, entry.MaxCount))
		more := yield(entry.Entry{Header: gap}, nil)
		if !more || c.offset < gap.Next() {
			return false, nil
		}
	}
	return true, nil
}
