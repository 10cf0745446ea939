package queue

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/tidemark/tidemark/internal/format/queuefmt"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/inner"
)

// This file makes the ledger durable. A save goes into the log if it can: it then shares the sync of the items, and each copy
// has it. But a log only grows while an old item stays, so the saves of a long outage would push out the items. Hence they have a
// budget in the log. The others overwrite the file LEDGER, which also works on a full disk.

// saveCost is the number of bytes of new items that pay for one byte of saves in the log.
const saveCost = 32

// A place says where a save should go.
type place uint8

const (
	anywhere place = iota
	aside          // anywhere, and the log must not take the caller for a producer
	inLog          // beyond the budget too; into the file if the log refuses it
	onlyInLog
)

// Sync returns once all earlier acknowledgements are durable, and so are the attempts and delays. Concurrent calls share one
// sync. Sync works on a full disk too, except on file systems that copy on write.
//
// After [wal.ErrNoSpace] or [wal.ErrNotReady], the acknowledgements still count, and the background tries again. The other
// errors are those of [wal.Log.Append].
func (q *Queue) Sync() error {
	q.mu.Lock()
	changes := q.mu.changes
	q.mu.Unlock()
	if q.isClosed() {
		return wal.ErrClosed
	}
	q.saving.Lock()
	defer q.saving.Unlock()
	if q.saving.saved >= changes {
		q.wakeBackground() // a Rotate may have left a dead segment
		return nil
	}
	return q.saveAndReclaim(anywhere)
}

// Checkpoint is [wal.Log.Checkpoint], and the copy also has all earlier acknowledgements. [Open] opens it as a queue.
// On a full disk it may return [wal.ErrNoSpace].
func (q *Queue) Checkpoint(dir string) (last ID, err error) {
	q.saving.Lock()
	err = q.save(onlyInLog)
	q.saving.Unlock()
	if err != nil {
		return 0, fmt.Errorf("queue: save before a checkpoint: %w", err)
	}
	last, err = q.log.Checkpoint(dir)
	if err != nil {
		return 0, err
	}
	return q.idAt(last), nil
}

// saveAndReclaim requires saving.
func (q *Queue) saveAndReclaim(where place) error {
	if err := q.save(where); err != nil {
		return err
	}
	_ = q.reclaim(inner.Busy) // the background tries again, and reports it
	return nil
}

// save makes the ledger durable. If even the file has no space, it frees some first. Requires saving.
func (q *Queue) save(where place) error {
	err := q.writeLedger(where)
	if !isFull(err) {
		return err
	}
	_ = q.inner.Obsolete(q.front(), inner.Busy) // it needs no space, and Open takes the missing items for acknowledged
	return q.withReserve(func() error { return q.writeLedger(where) })
}

// writeLedger writes the ledger, if it has changed. Requires saving.
func (q *Queue) writeLedger(where place) error {
	s := &q.saving
	wantsLog := where == inLog || where == onlyInLog
	q.mu.Lock()
	changes := q.mu.changes
	if changes == s.saved && (!wantsLog || s.logged) {
		q.mu.Unlock()
		return nil
	}
	stored := q.mu.export(time.Now())
	acks := q.mu.acks
	q.mu.Unlock()
	acksEach := (acks - s.loggedAcks) / int64(max(1, len(stored.Consumers)))
	s.serial++
	stored.Serial = s.serial
	encoded := stored.Encode()

	var err error
	logged := wantsLog || s.metaUnsure || q.fitsBudget(stored.Front, len(encoded), acksEach) ||
		s.file.slotFor(len(encoded)) == queuefmt.NoSlot
	if logged {
		err = q.appendLedger(encoded, where)
	}
	if !logged || err != nil && !s.metaUnsure && where != onlyInLog {
		logged = false
		err = s.file.write(q.log.Meta(), encoded)
	}
	if err != nil {
		return err
	}
	if wantsLog && !logged { // so one bad sector cannot hide a new consumer
		_ = s.file.write(q.log.Meta(), encoded) // the first copy is durable
	}
	s.saved = changes
	s.front = stored.Front
	s.logged = logged
	if logged {
		s.loggedAcks = acks
	}
	return nil
}

// fitsBudget reports whether the log may take a ledger. One that lets the log drop items pays for itself. So does one
// with an acknowledgement of each consumer for each of its bytes: copies then stay recent without new items.
func (q *Queue) fitsBudget(front ID, size int, acksEach int64) bool {
	segmentSize := q.opts.Log.SegmentSize
	switch {
	case int64(size) > segmentSize/saveCost: // each new segment would begin with a copy of it
		return false
	case front > q.log.LastLSN() || q.inner.FreesSegment(front), acksEach >= int64(size)+q.opts.overhead(1):
		return true
	}
	q.usage.Lock()
	defer q.usage.Unlock()
	return q.usage.owed < min(segmentSize, cmp.Or(q.opts.MaxBytes, segmentSize))
}

// appendLedger sets the meta. Requires saving.
func (q *Queue) appendLedger(encoded []byte, where place) error {
	if err := q.setMeta(encoded, where); err != nil {
		q.saving.metaUnsure = q.saving.metaUnsure || errors.Is(err, wal.ErrUnknownOutcome)
		return err
	}
	q.saving.metaUnsure = false
	size := int64(len(encoded)) + q.opts.overhead(1)
	q.usage.Lock()
	defer q.usage.Unlock()
	q.usage.stored += size
	q.usage.owed = min(q.usage.owed, q.opts.Log.SegmentSize) + size*saveCost
	return nil
}

func (q *Queue) setMeta(meta []byte, where place) error {
	if where == aside {
		return q.inner.SetMeta(meta)
	}
	var batch wal.Batch
	batch.SetMeta(meta)
	_, err := q.log.AppendBatch(&batch)
	return err
}
