package pebblewal

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/tidemark/tidemark/internal/warnings"
	"github.com/tidemark/tidemark/wal"
)

// trimRetry is the time between attempts to truncate the log, while a hold or an error prevents it.
const trimRetry = time.Second

// Flush writes Pebble's memtables to tables. Then it truncates the log, as far as holds and
// Options.Retain allow. Both also happen in the background. Writes are durable without them.
//
// Pebble repeats a flush that fails. If ctx ends or the DB is closed first, Flush returns the error
// of ctx or wal.ErrClosed. Close does not end a wait in a write stall of Pebble. The other errors are
// those of [wal.Log.TruncateFront].
func (db *DB) Flush(ctx context.Context) error {
	return wrap("flush", db.flushes.Do(ctx, func() error {
		if err := db.enter(); err != nil {
			return err
		}
		defer db.calls.Done()
		err := db.flush(ctx)
		if err == nil {
			_, err = db.trim()
		}
		return err
	}))
}

// flush returns once Pebble's tables have all applied batches, and their mark.
func (db *DB) flush(ctx context.Context) error {
	done, err := db.beginFlush()
	if err != nil {
		return err
	}
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-db.closed:
		return wal.ErrClosed
	}
}

func (db *DB) beginFlush() (done <-chan struct{}, err error) {
	db.feed.take()
	err = db.applyMarked(new(pebble.Batch), db.Applied())
	db.feed.release()
	if err != nil {
		return nil, err
	}
	return db.pebble.AsyncFlush()
}

// flushLast returns nil once Pebble's tables have all batches of the log. No call may run. Unlike flush, it does not
// wait while Pebble repeats a flush that fails.
func (db *DB) flushLast() error {
	if err := db.log.Err(); errors.Is(err, wal.ErrFailed) { // its files may have batches with an unknown outcome
		return err
	}
	if err := db.catchUp(db.log.LastLSN()); err != nil {
		return err
	}
	if m, err := db.flushedMark(); err != nil || m.applied == db.Applied() {
		return err
	}
	if err := db.flushErr.Load(); err != nil { // beginFlush could wait in a write stall
		return *err
	}
	if !db.hasSpaceFor(min(db.pebble.Metrics().MemTable.Size, db.opts.Pebble.MemTableSize)) {
		return fmt.Errorf("%w: Pebble cannot flush to %s", wal.ErrNoSpace, db.pebbleDir)
	}
	done, err := db.beginFlush()
	for err == nil {
		select {
		case <-done:
			return nil
		case <-db.flushFailed: // the signal may be old
			if failure := db.flushErr.Load(); failure != nil {
				err = *failure
			}
		}
	}
	return err
}

// trim drops the flushed batches from the log, and returns the first LSN that it wants to keep.
//
// Pebble must have synced a manifest since Open. Until then, the flushed mark may come from one
// that the last process wrote and never synced.
func (db *DB) trim() (first wal.LSN, err error) {
	m, err := db.flushedMark()
	if err != nil {
		return 0, err
	}
	first = m.applied + 1 - min(m.applied, wal.LSN(db.opts.Retain))
	db.front.Lock()
	defer db.front.Unlock()
	// With Log.KeepReady an Open may add a segment, even if no batch follows.
	if was := db.log.FirstLSN(); first < was || first == was && db.log.Stats().Segments <= manySegments {
		return first, nil // TruncateFront would sync
	}
	return first, db.log.TruncateFront(first)
}

// trimLoop keeps the log short until Close.
func (db *DB) trimLoop() {
	var retry <-chan time.Time
	var forced wal.LSN // Applied at the last flush that this loop asked for
	for {
		select {
		case <-db.closed:
			return
		case <-db.flushWanted:
			if applied := db.Applied(); applied > forced && db.canFlush() {
				forced = applied
				db.warn("flush", db.flush(context.Background()))
			}
			continue
		case <-db.trimWanted:
		case <-retry:
		}
		first, err := db.trim()
		db.warn("truncate the log", err)
		retry = nil
		if (err != nil || db.log.FirstLSN() < first) && !errors.Is(db.log.Err(), wal.ErrFailed) {
			retry = time.After(trimRetry)
		}
	}
}

// canFlush reports whether Pebble's disk may have space for a flush. Pebble repeats a failed flush
// without a pause, and ends the process if it cannot write its manifest.
func (db *DB) canFlush() bool { return db.hasSpaceFor(db.opts.Pebble.MemTableSize) }

// hasSpaceFor is canFlush for memtables of that many bytes.
func (db *DB) hasSpaceFor(size uint64) bool {
	usage, err := db.opts.fs().GetDiskUsage(db.pebbleDir)
	return err != nil || usage.AvailBytes > 2*size
}

// hasRoom returns wal.ErrNoSpace while Pebble repeats a flush on a full disk. Further writes would
// fill its memtables, and then wait without a limit.
func (db *DB) hasRoom() error {
	if err := db.flushErr.Load(); err != nil && vfs.IsNoSpaceError(*err) {
		return fmt.Errorf("%w: Pebble cannot flush to %s: free space on that disk", wal.ErrNoSpace, db.pebbleDir)
	}
	return nil
}

// refused returns the error of an append. If the disk is full, it asks for a flush: without writes
// the memtable never fills, so the log would never get shorter.
func (db *DB) refused(err error) error {
	if errors.Is(err, wal.ErrNoSpace) || errors.Is(db.log.Err(), wal.ErrNoSpace) {
		signal(db.flushWanted)
	}
	return err
}

func (db *DB) warn(op string, err error) {
	if err != nil && !errors.Is(err, wal.ErrClosed) {
		warnings.OrDefault(db.opts.Log.Logger).Warn("pebblewal: "+op, "dir", db.opts.LogDir, "err", err)
	}
}

// listener returns a copy of the caller's listener that also wakes trimLoop. TeeEventListener
// would add default handlers, and the one for DataCorruption ends the process.
func (db *DB) listener(callers *pebble.EventListener) *pebble.EventListener {
	var l pebble.EventListener
	if callers != nil {
		l = *callers
	}
	flushEnd, manifestCreated := l.FlushEnd, l.ManifestCreated
	l.FlushEnd = func(info pebble.FlushInfo) {
		if info.Err == nil {
			db.flushErr.Store(nil)
			db.unflushed.Store(0)
			signal(db.trimWanted)
		} else {
			db.flushErr.Store(&info.Err)
			signal(db.flushFailed)
		}
		if flushEnd != nil {
			flushEnd(info)
		}
	}
	// Pebble creates a manifest when it opens. So the log loses what an earlier run has flushed and
	// not dropped, even on a disk that is too full for a flush.
	l.ManifestCreated = func(info pebble.ManifestCreateInfo) {
		if info.Err == nil {
			db.hasManifest.Store(true)
			signal(db.trimWanted)
		}
		if manifestCreated != nil {
			manifestCreated(info)
		}
	}
	return &l
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
