package queue

import (
	"slices"

	"github.com/tidemark/tidemark/internal/format/restoremark"
	"github.com/tidemark/tidemark/wal"
)

// This file deals with a log that has lost its newest items. Open appends an empty record for each LSN that the file LEDGER
// proves used. So the consumers pass and count the records like any other damage.
//
// The meta stays as it is, so the slot stays valid. After a crash, the next Open finds the same proof and appends the rest.

// passLostEnd returns the ledger with which the queue goes on. f is the one that Open has found.
func (q *Queue) passLostEnd(f found) (found, error) {
	last := f.last
	q.logger.Error("queue: damage may have cost the newest items", "first", f.skips.ID(last+1),
		"last", f.skips.ID(max(f.proved, last+1)), "proved", f.proved > last, "damage", q.log.Recovery().Passed)
	err := restoremark.Set(q.inner.FS, q.inner.Dir) // the records hide the loss from the next Open
	if err == nil {
		err = q.appendLost(f.proved)
	}
	if err == nil {
		f, err = q.findLedger(&q.saving.file)
	}
	if err == nil && !f.needsAny(last+1, f.last) { // the number of lost items is unknown, and must not count as 0
		err = q.appendLost(f.last + 1)
	}
	if !isFull(err) {
		return f, err
	}

	next := q.log.LastLSN() + 1
	for _, c := range f.cursors {
		c.damaged += uint64(max(f.proved, next) + 1 - next)
	}
	q.mu.changes++
	if f.proved < next {
		return f, nil
	}
	return f, q.saving.file.clear() // new items would make that slot count
}

// appendLost appends empty records until the log ends at last.
func (q *Queue) appendLost(last ID) error {
	const batchSize = 100 // records; they fit into the smallest segment
	for q.log.LastLSN() < last {
		var batch wal.Batch
		for range min(batchSize, last-q.log.LastLSN()) {
			batch.Add(nil)
		}
		err := q.withReserve(func() error {
			_, err := q.log.AppendBatch(&batch)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// needsAny reports whether a cursor needs an item from first on, in a log that ends at last.
func (l *ledger) needsAny(first, last ID) bool {
	return slices.ContainsFunc(l.cursors, func(c *cursor) bool {
		at, _ := c.find(first)
		return at < len(c.pending) || max(c.next, first) <= last
	})
}
