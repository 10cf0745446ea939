package wal

import (
	"cmp"
	"errors"
	"log/slog"
	"sync/atomic"

	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/chain"
	"github.com/tidemark/tidemark/wal/internal/commit"
	"github.com/tidemark/tidemark/wal/internal/holdsfile"
	"github.com/tidemark/tidemark/wal/internal/inner"
	"github.com/tidemark/tidemark/wal/internal/intake"
	"github.com/tidemark/tidemark/wal/internal/redo"
	"github.com/tidemark/tidemark/wal/internal/tail"
	"github.com/tidemark/tidemark/wal/internal/viewer"
)

// LSN is the number of a record: the LSN of the record before it plus one. No record has LSN 0.
type LSN = segment.LSN

// Report says what Open found after a crash, and what it did about it.
type Report = recovery.Report

// Record is a record that a [Reader] or an iterator has read.
type Record struct {
	LSN  LSN
	Data []byte // valid until the next step; copy it to keep it
	More bool   // the next record belongs to the same batch
}

// Under these names the public types embed what only this module may use: see package owner.
type (
	handle   = owner.Handle
	grants   = owner.Grants
	headroom = owner.Headroom
)

// Log is an open log. Any goroutine may call any of its methods at any time.
type Log struct {
	*openLog
	handle
}

// refusal returns why this handle takes no appends and truncations, or nil.
func (l *Log) refusal() error { return owner.Refusal(&l.handle) }

// openLog is the state that all handles of a log share.
type openLog struct {
	// Set by Open, then read-only.
	fs     FS
	dir    string
	limits intake.Limits
	codec  *codec.Codec // nil: it has none
	report Report
	logger *slog.Logger

	chain *chain.Chain // the segments, and which records are visible

	// If the log is read-only, these are nil.
	line  *commit.Line
	tail  *tail.Tail // belongs to line until Close
	lock  vfs.LockedDir
	holds *holdsfile.File
	scrub *scrubber
	disk  *vfs.Watched // is lock
	meter *vfs.Metered // below disk
	stuck *hookRunner  // calls Hooks.Stuck

	viewer   *viewer.Viewer // nil unless the log is read-only
	journals *redo.Journals // nil unless it also reads the bytes that only a journal has

	pollsOnlyDurable bool // a Reader that has been at the end stops at DurableLSN

	copying  copying
	hooks    *hookRunner
	stats    *statistics
	closing  atomic.Bool   // Close was called
	closed   chan struct{} // closed when Close returns
	closeErr error         // the result of Close; set before closed is closed
}

// FirstLSN returns the LSN of the oldest record. If the log is empty, it returns LastLSN()+1.
func (l *Log) FirstLSN() LSN {
	l.look()
	return l.chain.First.Load()
}

// LastLSN returns the LSN of the newest visible record. Under SyncAlways that record is durable,
// except in a read-only log. Otherwise the operating system has it. If the log is empty, LastLSN
// returns FirstLSN()-1. Only TruncateBack and Reset make it lower, and in a read-only log also a
// restore.
func (l *Log) LastLSN() LSN {
	l.look()
	return l.chain.Last.Load()
}

// Bounds returns FirstLSN and LastLSN at one moment. Between two separate calls the log may change, and
// after a Reset the two results may even be of different records.
func (l *Log) Bounds() (first, last LSN) {
	l.look()
	return l.chain.Bounds()
}

// DurableLSN returns the LSN of the newest record that is known to be durable. It does not tell
// whether a certain append is durable, since a truncation may have given that LSN to another
// record. Use [Pending.Wait] for that.
func (l *Log) DurableLSN() LSN {
	l.look()
	return l.chain.Durable.Load()
}

// Meta returns the newest visible meta, or nil if none was ever set. No truncation changes it. The
// caller must not change the result.
func (l *Log) Meta() []byte {
	l.look()
	if m := l.chain.Meta.Load(); m != nil {
		return m.Data
	}
	return nil
}

// Recovery returns the report of Open: what it found after a crash, and what it did about it.
func (l *Log) Recovery() Report { return l.report }

// Err returns nil while the log takes appends. Otherwise it returns why not:
//   - [ErrNoSpace], [ErrNotReady]: the last append failed. The next one may succeed. But if the log
//     has lost an AppendAsync, a Wait or a Sync must first return that error.
//   - [ErrFailed]: the log takes no more appends. The error wraps the cause.
//   - [ErrClosed].
//
// On a nearly full disk, small appends may succeed while large ones fail. Err then returns nil, and
// Stats.NoSpace rises.
//
// Err of a read-only log returns nil while the log can be read. If it could not be read for a
// second, Err returns the cause until the log can be read again. If a bad sector may hide the end of
// the log or its newest meta, Err returns an [UnreadableError].
func (l *Log) Err() error {
	l.look()
	switch {
	case l.isClosed():
		return ErrClosed
	case l.viewer != nil:
		return l.failure()
	}
	return l.line.Err()
}

func (l *Log) isClosed() bool { return l.chain.IsClosed() }

func (l *Log) failure() error {
	if l.viewer != nil {
		return cmp.Or(l.viewer.Failure(), l.journals.Err())
	}
	return l.line.Failure()
}

// Close makes all earlier appends durable, under any policy, and unlocks the directory. It waits
// for reads in progress, and ends all other waits. Later appends return [ErrClosed] and are not in
// the log.
//
// Close spends at most a second on the removal of truncated segments. The next Open removes the
// rest.
//
// If the log has failed, Close syncs nothing and returns that error. If an AppendAsync failed and
// no Wait or Sync has returned its error, Close returns it. Further calls return the same result.
func (l *Log) Close() error {
	if l.closing.Swap(true) {
		<-l.closed
		return l.closeErr
	}
	close(l.copying.quit)
	if l.viewer != nil {
		l.copying.begin <- struct{}{} // waits for the checkpoint that runs
		l.closeErr = errors.Join(l.viewer.Close(), l.journals.Close())
	} else {
		l.closeErr = l.line.Close()
		l.copying.begin <- struct{}{} // as above
		l.chain.Close()
		l.scrub.end()
		l.holds.Close()
		if err := errors.Join(l.tail.Close(), l.lock.Close()); l.closeErr == nil {
			l.closeErr = err
		}
	}
	inner.Of(l).Reads.Wait()
	if l.stuck != nil {
		l.stuck.wait()
	}
	l.hooks.wait()
	close(l.closed)
	return l.closeErr
}
