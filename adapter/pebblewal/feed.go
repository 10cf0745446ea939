package pebblewal

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"github.com/tidemark/tidemark/wal"
)

// runSize is the size in bytes at which a combined batch or a Run takes no further batch.
const runSize = 512 << 10

// finish completes a write that the log has taken, up to the record lsn.
func (db *DB) finish(lsn wal.LSN, o *pebble.WriteOptions) error {
	err := db.catchUp(lsn)
	if err == nil && o.GetSync() && db.opts.Log.Sync != wal.SyncAlways {
		err = db.log.WaitDurable(context.Background(), lsn)
	}
	if err != nil {
		return fmt.Errorf("%w: LSN %d: %w", wal.ErrUnknownOutcome, lsn, err)
	}
	return nil
}

// catchUp returns once Pebble has the visible record lsn. It is the only way from the log into
// Pebble, for writers, replicas and Open alike. After a sync, the first writer to get here applies
// the batches of all.
func (db *DB) catchUp(lsn wal.LSN) error {
	for db.Applied() < lsn {
		if !db.feed.takeOrWait() {
			continue
		}
		var err error
		for err == nil && db.Applied() < lsn {
			err = db.applyNext()
		}
		if err != nil {
			db.feed.reader = nil // it has passed records that Pebble lacks
		}
		db.feed.release()
		return err
	}
	return nil
}

// applyNext applies the next records of the log as one batch. The caller holds db.feed.
func (db *DB) applyNext() (err error) {
	last := db.Applied()
	if db.feed.reader == nil {
		if db.feed.reader, err = db.log.NewReader(last + 1); err != nil {
			return err
		}
	}
	r := db.feed.reader
	all := db.pebble.NewBatch()
	defer all.Close()
	// A batch of half a memtable would force a flush.
	limit := int(min(runSize, db.opts.Pebble.MemTableSize/16))
	var one pebble.Batch
	for r.Next() {
		rec := r.Record()
		if err := db.addRecord(all, &one, rec.LSN, rec.Data); err != nil {
			return err
		}
		last = rec.LSN
		if all.Len() >= limit {
			break
		}
	}
	if err := r.Err(); err != nil {
		return err
	}
	if last == db.Applied() {
		return fmt.Errorf("%w: the log ends at LSN %d", wal.ErrNotFound, last)
	}
	return db.applyMarked(all, last)
}

// addRecord adds a record of the log to all. It overwrites scratch.
func (db *DB) addRecord(all, scratch *pebble.Batch, lsn wal.LSN, repr []byte) error {
	// Check again: the record may be from an Open with other options.
	if err := db.check(repr); err != nil {
		return fmt.Errorf("record %d of the log: %w", lsn, err)
	}
	if err := scratch.SetRepr(repr); err != nil {
		return err
	}
	return all.Apply(scratch, nil)
}

// applyMarked applies b, which has the records up to last, with its mark. The caller holds db.feed.
func (db *DB) applyMarked(b *pebble.Batch, last wal.LSN) error {
	m := mark{id: db.id, applied: last, loose: db.loose}
	if db.log != nil { // salvage has none, and must not rely on what is left of it
		m.durable = min(last, db.log.DurableLSN())
	}
	if err := b.Set(db.opts.AppliedKey, m.append(make([]byte, 0, markSize)), nil); err != nil {
		return err
	}
	size := uint64(b.Len())
	if err := db.pebble.Apply(b, pebble.NoSync); err != nil {
		return err
	}
	db.applied.Store(uint64(last))
	// LogData fills the log and not the memtable, so Pebble may see no reason to flush.
	if db.unflushed.Add(size) > 4*db.opts.Pebble.MemTableSize {
		signal(db.flushWanted)
	}
	return nil
}

// A turn is a lock that wakes all of its waiters at once. Most of them then find their batch
// applied. With a sync.Mutex they would still take the lock, one after the other.
type turn struct {
	ended atomic.Pointer[chan struct{}] // nil while the turn is free
}

// takeOrWait takes the turn and returns true, or waits for the end of another and returns false.
func (t *turn) takeOrWait() bool {
	if ended := t.ended.Load(); ended != nil {
		<-*ended
		return false
	}
	ended := make(chan struct{})
	return t.ended.CompareAndSwap(nil, &ended)
}

func (t *turn) take() {
	for !t.takeOrWait() {
	}
}

func (t *turn) release() { close(*t.ended.Swap(nil)) }
