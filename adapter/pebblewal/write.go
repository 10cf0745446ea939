package pebblewal

import (
	"cmp"
	"fmt"
	"sync"

	"github.com/cockroachdb/pebble/v2"

	"github.com/tidemark/tidemark/wal"
)

// Commit appends the batch to the log, applies it to Pebble, and returns its LSN. Readers see all
// of the batch or nothing, also after a crash. If o is nil or pebble.Sync, the batch is durable
// when Commit returns. For pebble.NoSync, see the package comment.
//
// Use the zero value of pebble.Batch, and never call its own method Commit. The DB does not keep
// the batch, so the caller may reuse it. An empty batch gets an LSN too.
//
// The errors:
//   - wal.ErrUnknownOutcome: the batch may or may not take effect, now or at the next Open. After
//     any other error it certainly has no effect.
//   - wal.ErrNoSpace, wal.ErrNotReady: the DB goes on. Try again later.
//   - wal.ErrFailed: the DB takes no more writes. Close it and open it again.
//   - [ErrInvalidBatch], [ErrRole], wal.ErrTooLarge, wal.ErrClosed.
func (db *DB) Commit(b *pebble.Batch, o *pebble.WriteOptions) (wal.LSN, error) {
	lsn, err := db.commit(b, o)
	if err != nil {
		return 0, wrap("commit", err)
	}
	return lsn, nil
}

func (db *DB) commit(b *pebble.Batch, o *pebble.WriteOptions) (wal.LSN, error) {
	if err := db.enter(); err != nil {
		return 0, err
	}
	defer db.calls.Done()
	if db.opts.Replica {
		return 0, fmt.Errorf("%w: with Options.Replica, only Replicate may write", ErrRole)
	}
	if b == nil {
		return 0, fmt.Errorf("%w: it is nil", ErrInvalidBatch)
	}
	repr := b.Repr()
	if err := cmp.Or(db.check(repr), db.hasRoom()); err != nil {
		return 0, err
	}
	lsn, err := db.log.Append(repr) // the commit point
	if err != nil {
		return 0, db.refused(err)
	}
	return lsn, db.finish(lsn, o)
}

// Apply is [DB.Commit] without the LSN.
func (db *DB) Apply(b *pebble.Batch, o *pebble.WriteOptions) error {
	_, err := db.Commit(b, o)
	return err
}

// Set is [DB.Apply] for a batch with one [pebble.Batch.Set].
func (db *DB) Set(key, value []byte, o *pebble.WriteOptions) error {
	return db.write(o, func(b *pebble.Batch) error { return b.Set(key, value, nil) })
}

// Merge is [DB.Apply] for a batch with one [pebble.Batch.Merge].
func (db *DB) Merge(key, value []byte, o *pebble.WriteOptions) error {
	return db.write(o, func(b *pebble.Batch) error { return b.Merge(key, value, nil) })
}

// Delete is [DB.Apply] for a batch with one [pebble.Batch.Delete].
func (db *DB) Delete(key []byte, o *pebble.WriteOptions) error {
	return db.write(o, func(b *pebble.Batch) error { return b.Delete(key, nil) })
}

// DeleteSized is [DB.Apply] for a batch with one [pebble.Batch.DeleteSized].
func (db *DB) DeleteSized(key []byte, valueSize uint32, o *pebble.WriteOptions) error {
	return db.write(o, func(b *pebble.Batch) error { return b.DeleteSized(key, valueSize, nil) })
}

// SingleDelete is [DB.Apply] for a batch with one [pebble.Batch.SingleDelete].
func (db *DB) SingleDelete(key []byte, o *pebble.WriteOptions) error {
	return db.write(o, func(b *pebble.Batch) error { return b.SingleDelete(key, nil) })
}

// DeleteRange is [DB.Apply] for a batch with one [pebble.Batch.DeleteRange].
func (db *DB) DeleteRange(start, end []byte, o *pebble.WriteOptions) error {
	return db.write(o, func(b *pebble.Batch) error { return b.DeleteRange(start, end, nil) })
}

// LogData is [DB.Apply] for a batch with one [pebble.Batch.LogData].
func (db *DB) LogData(data []byte, o *pebble.WriteOptions) error {
	return db.write(o, func(b *pebble.Batch) error { return b.LogData(data, nil) })
}

// RangeKeySet is [DB.Apply] for a batch with one [pebble.Batch.RangeKeySet].
func (db *DB) RangeKeySet(start, end, suffix, value []byte, o *pebble.WriteOptions) error {
	return db.write(o, func(b *pebble.Batch) error { return b.RangeKeySet(start, end, suffix, value, nil) })
}

// RangeKeyUnset is [DB.Apply] for a batch with one [pebble.Batch.RangeKeyUnset].
func (db *DB) RangeKeyUnset(start, end, suffix []byte, o *pebble.WriteOptions) error {
	return db.write(o, func(b *pebble.Batch) error { return b.RangeKeyUnset(start, end, suffix, nil) })
}

// RangeKeyDelete is [DB.Apply] for a batch with one [pebble.Batch.RangeKeyDelete].
func (db *DB) RangeKeyDelete(start, end []byte, o *pebble.WriteOptions) error {
	return db.write(o, func(b *pebble.Batch) error { return b.RangeKeyDelete(start, end, nil) })
}

func (db *DB) write(o *pebble.WriteOptions, fill func(*pebble.Batch) error) error {
	b := batches.Get().(*pebble.Batch)
	defer batches.Put(b)
	defer b.Reset()
	if err := fill(b); err != nil {
		return wrap("commit", err)
	}
	return db.Apply(b, o)
}

var batches = sync.Pool{New: func() any { return new(pebble.Batch) }}
