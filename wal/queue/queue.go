package queue

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"sync"
	"time"

	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/internal/queuefmt"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/chain"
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

	freed   chain.Signal // fires when a consumer no longer needs an item
	written chain.Signal // fires when the write of a Put has ended

	// The locks, in the order in which a goroutine may take them.
	limiting turn // held by the Put that waits for room, or drops items
	saving   struct {
		turn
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

// turn is a lock whose waiters get it in their order, and may give up.
type turn chan struct{}

func newTurn() turn    { return make(turn, 1) }
func (t turn) lock()   { t <- struct{}{} }
func (t turn) unlock() { <-t }

func (t turn) lockContext(ctx context.Context) error {
	select {
	case t <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Open opens the queue in dir, or creates it. It reads only the end of the log, however large the backlog is. An existing
// queue opens on a full disk too, and with damaged items.
//
// The errors are those of [wal.Open]. If dir has a log that is no queue, the error is [wal.ErrOwned], and nothing has changed.
func Open(dir string, opts *Options) (*Queue, error) {
	q, err := open(dir, *cmp.Or(opts, &Options{}))
	if errors.Is(err, wal.ErrCorrupt) {
		err = fmt.Errorf("%w. Run walctl verify, which names the repair, or restore a copy", err)
	}
	if err != nil {
		return nil, fmt.Errorf("queue: open %s: %w", dir, err)
	}
	return q, nil
}

func open(dir string, o Options) (*Queue, error) {
	if err := o.check(); err != nil {
		return nil, err
	}
	o = o.withDefaults()
	log, err := wal.Open(dir, &o.Log)
	if err != nil {
		return nil, err
	}
	q := &Queue{items: itemsOf(log), opts: o, stop: make(chan struct{}), wake: make(chan struct{}, 1), limiting: newTurn()}
	q.logger = cmp.Or(o.Log.Logger, slog.Default()).With("queue", cmp.Or(o.Log.Name, dir))
	q.close = sync.OnceValue(q.shutDown)
	q.saving.turn = newTurn()
	q.saving.reserve = reserve.New(q.inside, o.Log.KeepFree)
	if err := q.load(); err != nil {
		_ = log.Close() // err is the one to report
		return nil, err
	}
	q.reportUncounted()
	q.fillReserve()
	q.wakeBackground() // a crash may have come between a save and its truncation
	warnings := &warner{logger: q.logger, dropped: q.mu.dropped}
	q.background.Go(func() { q.saveInBackground(warnings) })
	if q.expires() {
		q.background.Go(q.expireInBackground)
	}
	return q, nil
}

func (q *Queue) load() error {
	q.mu.consumers = map[string]*Consumer{}
	q.usage.stored = min(q.opts.MaxBytes, math.MaxInt64/2) // so the first Put measures
	s := &q.saving
	s.file = ledgerFile{log: q.inside, inForce: queuefmt.NoSlot}
	if len(q.log.Meta()) == 0 { // wal.Open has refused such a log unless it is empty
		empty := queuefmt.Ledger{Time: time.Now(), Front: q.log.FirstLSN()}
		if err := q.appendLedger(empty.Encode()); err != nil {
			return err
		}
	}
	f, err := q.findLedger()
	if err == nil && f.stale { // new items would make that slot count
		err = s.file.clear()
	}
	if err != nil {
		return err
	}
	q.mu.ledger = f.ledger
	for _, c := range f.cursors {
		q.mu.consumers[c.name] = newConsumer(q, c)
	}
	s.front = f.front
	s.serial = f.serial
	s.logged = f.slot == queuefmt.NoSlot
	s.file.inForce = f.slot
	if !s.logged { // a restart gives no new budget
		q.usage.owed = q.opts.Log.SegmentSize
	}
	err = s.file.prepare()
	if err != nil && !isFull(err) { // a cleared slot could come back
		return err
	}
	if err != nil && !s.logged { // the slot may not be durable, so Sync must not rely on it
		q.mu.changes++
	}
	return nil
}

// reportUncounted logs the damage that no consumer will come to.
func (q *Queue) reportUncounted() {
	r := q.log.Recovery()
	if r.EndUnknown {
		q.logger.Error("queue: damage may have cost the newest items, and new ones get their IDs", "last", r.Last, "damage", r.Passed)
	}
	if r.MetaUnknown {
		q.logger.Warn("queue: damage may have cost the last save: items may come again, and a new consumer may be missing",
			"damage", r.Passed)
	}
}

// Log returns the queue's log, for its Stats and for package archive. It refuses appends and truncations. A copy of it has all
// items, and may lack acknowledgements: see [Queue.Checkpoint]. Close the queue, and not this log.
func (q *Queue) Log() *wal.Log {
	return owner.Lend(q.log, fmt.Errorf("%w: only its queue may change the log in %s", wal.ErrOwned, q.inside.Dir))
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

	q.saving.lock()
	defer q.saving.unlock()
	err := q.save(inLog)
	if err == nil && !q.opts.Log.AwaitArchive { // the archiver closes first, and no longer keeps what it lacks
		_ = q.reclaim(worthRotation) // or the next Open does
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
