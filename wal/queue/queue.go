package queue

import (
	"cmp"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/internal/detach"
	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/chansync"
	"github.com/tidemark/tidemark/wal/internal/inner"
	"github.com/tidemark/tidemark/wal/internal/reserve"
)

// Queue is an open queue. Its methods, and those of its consumers, are safe for concurrent use.
type Queue struct {
	// Set by Open, then read-only.
	items
	opts   Options
	logger *slog.Logger
	close  func() error

	stop       chan struct{} // closed when Close begins
	wake       chan struct{} // tells the background that there is something to save
	background sync.WaitGroup

	freed   chansync.Signal // fires when a consumer no longer needs an item
	written chansync.Signal // fires when the write of a Put has ended

	reported throttle // of inexact limits

	upkeep    detach.Group // the reads and syncs that a Put needs near a limit, or on a full disk
	abandoned detach.Group // the rest of each Put whose caller has left

	skipUnsaved atomic.Bool // no Put may write; changes under saving

	// The locks, in the order in which a goroutine may take them.
	limiting chansync.Mutex // held by the Put that waits for room, or drops items
	saving   struct {
		chansync.Mutex
		saved      uint64 // mu.changes when the durable ledger was made
		front      ID     // of that ledger
		logged     bool   // that ledger is the meta
		loggedAcks int64  // mu.acks when the meta was made
		serial     uint64 // of the last ledger that may have been written
		metaUnsure bool   // a crash may leave another meta, which would make the file's ledgers invalid
		file       ledgerFile
		reserve    *reserve.File
	}
	usage usage
	_     [64]byte // keeps the two busy locks in different cache lines
	mu    struct { // never held during I/O
		sync.Mutex
		ledger
		consumers map[string]*Consumer
		changes   uint64 // of the ledger
		acks      int64  // since Open
	}
}

// Log returns the queue's log, for its Stats and for package archive. It refuses appends and truncations. A copy of it has all
// items, and may lack acknowledgements: see [Queue.Checkpoint]. Close the queue, and not this log.
func (q *Queue) Log() *wal.Log {
	return owner.Lend(q.log, fmt.Errorf("%w: only its queue may change the log in %s", wal.ErrOwned, q.inner.Dir))
}

// Err is [wal.Log.Err]: it returns nil while the disk takes writes. After [wal.ErrFailed], close the queue and open it again.
func (q *Queue) Err() error { return q.log.Err() }

// Close makes all acknowledgements durable, as [Queue.Sync] does, and closes the log. It waits for the items that are being
// written. Calls that wait for room or for an item return [wal.ErrClosed], and so do later calls. Pending items come again
// after the next Open. Further calls of Close return the same result.
func (q *Queue) Close() error { return q.close() }

func (q *Queue) shutDown() error {
	close(q.stop)
	q.background.Wait()
	q.awaitWrites()
	q.abandoned.Wait()
	q.upkeep.Wait()

	q.saving.Lock()
	defer q.saving.Unlock()
	err := q.save(inLog)
	if err == nil && !q.inner.HasCopy() { // an archive lacks the end of the newest segment, which may exceed its MaxHeld
		_ = q.reclaim(inner.Idle) // or the next Open does
	}
	return cmp.Or(err, q.log.Close())
}

// isClosed reports whether Close has begun. If it is false under usage or mu, Close sees what the holder changes.
func (q *Queue) isClosed() bool {
	select {
	case <-q.stop:
		return true
	default:
		return false
	}
}

// sleep returns false once Close has begun.
func (q *Queue) sleep(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-q.stop:
		return false
	}
}

func (q *Queue) front() ID {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.mu.front
}

// changed notes a change of the ledger. Requires mu.
func (q *Queue) changed() {
	q.mu.changes++
	q.wakeBackground()
}

// finished notes that a consumer no longer needs some items. Requires mu.
func (q *Queue) finished() {
	q.mu.advance()
	q.changed()
	q.freed.Fire()
}
