package queue

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math"
	"sync"
	"time"

	"github.com/tidemark/tidemark/internal/owner"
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
	written chain.Signal // fires when a write or a pause has ended

	// The locks, in the order in which a goroutine may take them.
	limiting turn // held by the Put that waits for room, or drops items
	saving   struct {
		turn
		saved   uint64    // mu.changes when the durable ledger was made
		savedAt time.Time // and the time
		front   ID        // of that ledger
		reserve *reserve.File
	}
	mu struct { // never held during I/O
		sync.Mutex
		ledger
		usage
		consumers map[string]*Consumer
		changes   uint64 // of the ledger
		unsaved   int64  // bytes of the items that were finished since the last save
		paused    bool   // a holder of saving wants no Put to write
		refused   uint64
		closed    bool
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

func (q *Queue) load() (err error) {
	q.mu.consumers = map[string]*Consumer{}
	q.mu.stored = min(q.opts.MaxBytes, math.MaxInt64/2) // so the first Put measures
	q.saving.savedAt = time.Now()
	first, last := q.log.Bounds()
	meta := q.log.Meta()
	if len(meta) == 0 { // wal.Open has refused such a log unless it is empty
		q.mu.front = first
		q.mu.changes++
		return q.writeLedger()
	}
	q.mu.ledger, err = loadLedger(meta, first, last, time.Now())
	q.saving.front = q.mu.front
	for _, c := range q.mu.cursors {
		q.mu.consumers[c.name] = newConsumer(q, c)
	}
	return err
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

// Log returns the queue's log, for Checkpoint, Stats and package archive. It refuses appends and truncations. A copy has the
// acknowledgements that are durable, so call [Queue.Sync] before a Checkpoint. Close the queue, and not this log.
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
	q.mu.Lock()
	q.mu.closed = true
	q.mu.Unlock()
	close(q.stop)
	q.background.Wait()

	q.saving.lock()
	defer q.saving.unlock()
	q.awaitWrites()
	err := q.save()
	if err == nil {
		_ = q.reclaim(worthRotation) // or the next Open does
	}
	return cmp.Or(err, q.log.Close())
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

// finished notes that consumers no longer need items of about that size. Requires mu.
func (q *Queue) finished(size int64) {
	q.mu.advance()
	q.mu.changes++
	if q.mu.unsaved == 0 {
		q.wakeBackground()
	}
	q.mu.unsaved += size
	q.freed.Fire()
}
