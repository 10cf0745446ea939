package wal

import (
	"errors"
	"sync"

	tidemark "github.com/tidemark/tidemark/wal"
)

// Log is an open log. Its methods are safe for concurrent use. After Close they return [ErrClosed].
type Log struct {
	// Set by Open, then read-only.
	log  *tidemark.Log
	opts Options

	// Writes share mu, and Tidemark orders them. A call that depends on where the log ends holds mu
	// alone. This guarantees that it sees the outcome of every write that has taken an index or has
	// changed a file, as it does in tidwall/wal.
	mu struct {
		sync.RWMutex
		closed bool
	}
}

// Batch is a set of entries for [Log.WriteBatch]. The zero value is an empty batch. A Batch is for
// one goroutine at a time.
type Batch struct {
	records    tidemark.Batch
	last       uint64 // index of the newest entry
	outOfOrder bool   // no log can take these indexes
}

// Write adds an entry to the batch. It copies data. WriteBatch checks the index.
func (b *Batch) Write(index uint64, data []byte) {
	if b.records.Len() == 0 {
		b.records.SetFirst(tidemark.LSN(index))
		b.last = index - 1
	}
	b.outOfOrder = b.outOfOrder || index == 0 || index != b.last+1
	b.last = index
	b.records.Add(data)
}

// Clear empties the batch and keeps its memory.
func (b *Batch) Clear() {
	b.records.Reset()
	b.outOfOrder = false
}

var batches = sync.Pool{New: func() any { return new(Batch) }}

// Write is [Log.WriteBatch] for one entry. The log keeps no reference to data.
func (l *Log) Write(index uint64, data []byte) error {
	b := batches.Get().(*Batch)
	defer batches.Put(b)
	b.Clear()
	b.Write(index, data)
	return l.WriteBatch(b)
}

// WriteBatch appends the entries of b, and clears b if it succeeds. It returns when they are
// durable, or with Options.NoSync when the operating system has them. After a crash the log has all
// of them or none.
//
// The indexes must count up from LastIndex()+1. Otherwise the error is [ErrOutOfOrder]. Other
// errors wrap those of [tidemark.Log.Append]. After [tidemark.ErrNoSpace], write the same indexes
// again when there is space. After [tidemark.ErrUnknownOutcome], open the log again and call
// LastIndex.
func (l *Log) WriteBatch(b *Batch) error {
	err := l.appendUnder(l.mu.RLocker(), b)
	if err != nil && isTaken(err) { // the write that has the index may still be under way, and may fail
		err = l.appendUnder(&l.mu, b)
	}
	if err == nil {
		b.Clear()
	}
	return l.opts.translate(err)
}

func (l *Log) appendUnder(lock sync.Locker, b *Batch) error {
	lock.Lock()
	defer lock.Unlock()
	switch {
	case l.mu.closed:
		return tidemark.ErrClosed
	case b.outOfOrder:
		return tidemark.ErrConflict
	case b.records.Len() == 0:
		return nil
	}
	_, err := l.log.AppendBatch(&b.records)
	return err
}

// isTaken reports whether err says that an earlier write has the index.
func isTaken(err error) bool {
	var conflict *tidemark.ConflictError
	return errors.As(err, &conflict) && conflict.Want < conflict.Next
}

// Read returns the data of an entry, which belongs to the caller. The error is [ErrNotFound] if the
// log has no such entry, and [ErrCorrupt] if the checksum does not match. Read waits for writes
// under way only if index is above the last one.
func (l *Log) Read(index uint64) (data []byte, err error) {
	if tidemark.LSN(index) > l.log.LastLSN() {
		if _, _, err := l.bounds(); err != nil {
			return nil, err
		}
	}
	if data, err = l.log.Read(tidemark.LSN(index), []byte{}); err != nil { // an empty entry is not nil
		return nil, l.opts.translate(err)
	}
	return data, nil
}

// FirstIndex returns the index of the oldest entry. For an empty log it returns 0, or LastIndex()+1
// with Options.AllowEmpty. It waits for writes under way.
func (l *Log) FirstIndex() (index uint64, err error) {
	first, last, err := l.bounds()
	if last == 0 && !l.opts.AllowEmpty {
		return 0, err
	}
	return first, err
}

// LastIndex returns the index of the newest entry. For an empty log it returns the index before
// that of the next write, which is 0 in a new log. It waits for writes under way.
func (l *Log) LastIndex() (index uint64, err error) {
	_, last, err := l.bounds()
	return last, err
}

// IsEmpty reports whether the log has no entries. It waits for writes under way.
func (l *Log) IsEmpty() (bool, error) {
	first, last, err := l.bounds()
	return first > last, err
}

// bounds waits for the writes under way, and returns the first and the last LSN.
func (l *Log) bounds() (first, last uint64, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.closed {
		return 0, 0, ErrClosed
	}
	first, last = asIndexes(l.log.Bounds())
	return first, last, nil
}

func asIndexes(first, last tidemark.LSN) (uint64, uint64) { return uint64(first), uint64(last) }

// TruncateFront drops the entries below index, and returns when that is durable. The index must be
// that of an entry. With Options.AllowEmpty it may also be LastIndex()+1. Otherwise the error is
// [ErrOutOfRange]. Other errors are those of [tidemark.Log.TruncateFront].
func (l *Log) TruncateFront(index uint64) error { return l.opts.translate(l.truncateFront(index)) }

func (l *Log) truncateFront(index uint64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	first, last := asIndexes(l.log.Bounds())
	if l.opts.AllowEmpty {
		last++
	}
	switch {
	case l.mu.closed:
		return ErrClosed
	case index < first || index > last:
		return ErrOutOfRange
	}
	return l.log.TruncateFront(tidemark.LSN(index))
}

// TruncateBack drops the entries above index, and returns when that is durable. The index must be
// that of an entry. With Options.AllowEmpty it may also be FirstIndex()-1. Otherwise the error is
// [ErrOutOfRange]. Other errors are those of [tidemark.Log.TruncateBack].
func (l *Log) TruncateBack(index uint64) error { return l.opts.translate(l.truncateBack(index)) }

func (l *Log) truncateBack(index uint64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	first, last := asIndexes(l.log.Bounds())
	if l.opts.AllowEmpty {
		first--
	}
	switch {
	case l.mu.closed:
		return ErrClosed
	case index < first || index > last:
		return ErrOutOfRange
	}
	if err := l.log.TruncateBack(tidemark.LSN(index)); err != nil {
		return err
	}
	if from, to := l.log.Bounds(); from > to { // a program that empties the log this way may never call TruncateFront
		_ = l.log.TruncateFront(from) // it only frees segments, and the next write reports a failed log
	}
	return nil
}

// Sync returns when all earlier writes are durable. Only a log with Options.NoSync needs it.
func (l *Log) Sync() error { return l.opts.translate(l.log.Sync()) }

// ClearCache does nothing, because the log keeps no entries in memory.
func (l *Log) ClearCache() error {
	_, _, err := l.bounds()
	return err
}

// Log returns the Tidemark log, for metrics, checkpoints and readers that follow it. Do not append
// to it, truncate it or close it. A hold on it protects entries from TruncateFront.
func (l *Log) Log() *tidemark.Log { return l.log }

// Close waits for the calls under way, makes all writes durable, and unlocks the directory. The log
// is closed even if there is an error.
func (l *Log) Close() error {
	l.mu.Lock()
	wasClosed := l.mu.closed
	l.mu.closed = true
	l.mu.Unlock()

	err := l.log.Close() // without mu: it waits for hooks, and they may call l
	if wasClosed {
		return ErrClosed
	}
	return l.opts.translate(err)
}
