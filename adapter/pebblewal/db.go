package pebblewal

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"github.com/tidemark/tidemark/internal/detach"
	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/wal"
)

// DB is a Pebble database and its log. It is a pebble.Reader and a pebble.Writer. Its methods are
// safe for concurrent use.
type DB struct {
	// Set by Open, then read-only.
	opts      Options
	pebbleDir string
	id        ID
	loose     bool // see mark; false once Open has returned
	log       *wal.Log
	pebble    *pebble.DB
	isApplied func(key []byte) bool // reports whether a key in Pebble is the applied key

	// The goroutine that holds feed is the only one that writes to Pebble.
	feed struct {
		turn
		reader *wal.Reader // at applied+1; nil before the first batch and after an error
	}
	applied atomic.Uint64 // written under feed; applied <= log.LastLSN()

	front       sync.Mutex // log.FirstLSN() changes only under it
	replicating sync.Mutex // one Replicate at a time, because log.Sync reports a loss only once

	// Signals for trimLoop.
	trimWanted  chan struct{}
	flushWanted chan struct{}
	unflushed   atomic.Uint64 // bytes that Pebble got since a flush last ended

	// Written by Pebble's listener.
	flushErr    atomic.Pointer[error] // of the last flush; nil if it has succeeded
	flushFailed chan struct{}         // a signal for Close
	hasManifest atomic.Bool           // Pebble has created a manifest since Open

	// Close waits for the calls, because Pebble panics if it is used after its Close.
	gate   sync.RWMutex // orders calls.Add before the closing of closed
	closed chan struct{}
	calls  sync.WaitGroup

	flushes     detach.Group // of Flush
	compactions detach.Group // of Compact
	shutOnce    func() error
}

var (
	_ pebble.Reader = (*DB)(nil)
	_ pebble.Writer = (*DB)(nil)
)

// Log returns the log, for its Stats, Holds and Sync. Each record is the Repr of a batch. Appends
// and truncations return [wal.ErrOwned]. Do not close the log.
func (db *DB) Log() *wal.Log { return owner.Lend(db.log, errOwned) }

var errOwned = fmt.Errorf("pebblewal: %w: append with Apply, and truncate with Flush", wal.ErrOwned)

// Applied returns the LSN of a batch that readers can see, with all earlier ones. It is at least
// the LSN of every write that has succeeded. It is 0 in a new database.
func (db *DB) Applied() wal.LSN { return wal.LSN(db.applied.Load()) }

// Metrics returns the metrics of Pebble. The only error is wal.ErrClosed.
func (db *DB) Metrics() (*pebble.Metrics, error) {
	if err := db.enter(); err != nil {
		return nil, wrap("metrics", err)
	}
	defer db.calls.Done()
	return db.pebble.Metrics(), nil
}

// Compact compacts the keys from start to end, as [pebble.DB.Compact] does. If ctx ends first, Compact returns its
// error, and the work may go on.
func (db *DB) Compact(ctx context.Context, start, end []byte, parallelize bool) error {
	start, end = bytes.Clone(start), bytes.Clone(end)
	return wrap("compact", db.compactions.Do(ctx, func() error {
		if err := db.enter(); err != nil {
			return err
		}
		defer db.calls.Done()
		return db.pebble.Compact(ctx, start, end, parallelize)
	}))
}

// Close waits for the calls in progress, makes all writes durable, and closes Pebble and the log.
// As with Pebble, the caller must first close all iterators, snapshots and results of Get.
//
// Close flushes, so plain Pebble then finds every write in dir/pebble. If it cannot, as on a full disk or after
// wal.ErrFailed, the log still has the writes, and plain Pebble refuses the directory. That is no error of Close.
//
// Later calls of other methods return wal.ErrClosed, and so does a running Follow. Further calls of
// Close return the same result. A hook or an event listener must not call Close.
func (db *DB) Close() error { return wrap("close", db.shutOnce()) }

func (db *DB) flushAndShut() error {
	db.endCalls()
	err := db.flushLast()
	if err == nil {
		err = unguard(db.opts.fs(), db.pebbleDir, tablesGuard)
	}
	db.warn("Close has left batches to the next Open, so plain Pebble refuses the database", err)
	return db.shut()
}

func (db *DB) endCalls() {
	db.gate.Lock()
	close(db.closed)
	db.gate.Unlock()
	db.calls.Wait()
}

// shut closes Pebble and the log, also if Open has not finished. No call may run.
func (db *DB) shut() (err error) {
	if db.pebble != nil {
		err = db.pebble.Close()
	}
	if db.log != nil { // last, because its lock guards both directories
		err = errors.Join(err, db.log.Close())
	}
	return err
}

// enter begins a call that uses Pebble. If it returns nil, the caller must call db.calls.Done.
func (db *DB) enter() error {
	db.gate.RLock()
	defer db.gate.RUnlock()
	select {
	case <-db.closed:
		return wal.ErrClosed
	default:
		db.calls.Add(1)
		return nil
	}
}
