package queue

import (
	"time"

	"github.com/tidemark/tidemark/wal"
)

// Sync returns once all earlier acknowledgements are durable, and so are the attempts and delays. Concurrent calls share one
// sync. Each save takes space in the log: about 130 bytes, and 1 to 8 for each pending item.
//
// After [wal.ErrNoSpace] or [wal.ErrNotReady], the acknowledgements still count, and the background tries again. The other
// errors are those of [wal.Log.Append].
func (q *Queue) Sync() error {
	q.mu.Lock()
	changes := q.mu.changes
	closed := q.mu.closed
	q.mu.Unlock()
	if closed {
		return wal.ErrClosed
	}
	q.saving.lock()
	defer q.saving.unlock()
	if q.saving.saved >= changes {
		return nil
	}
	return q.saveAndReclaim()
}

// saveAndReclaim requires saving.
func (q *Queue) saveAndReclaim() error {
	if err := q.save(); err != nil {
		return err
	}
	_ = q.reclaim(noRotation) // the background tries again, and reports it
	return nil
}

// save makes the ledger durable, also on a full disk if it can. Requires saving.
func (q *Queue) save() error {
	err := q.writeLedger()
	if isFull(err) {
		return q.relieve()
	}
	return err
}

// writeLedger appends the ledger, if it has changed. Requires saving.
func (q *Queue) writeLedger() error {
	q.mu.Lock()
	changes := q.mu.changes
	unsaved := q.mu.unsaved
	if changes == q.saving.saved {
		q.mu.Unlock()
		return nil
	}
	stored := q.mu.export(time.Now())
	q.mu.Unlock()

	var batch wal.Batch
	batch.SetMeta(stored.Encode())
	if _, err := q.log.AppendBatch(&batch); err != nil {
		return err
	}
	q.saving.saved = changes
	q.saving.savedAt = stored.Time
	q.saving.front = stored.Front

	q.mu.Lock()
	defer q.mu.Unlock()
	q.mu.stored += int64(batch.Size()) + q.opts.overhead(1)
	q.written.Fire()
	q.mu.unsaved -= unsaved
	if q.mu.unsaved > 0 {
		q.wakeBackground()
	}
	return nil
}
