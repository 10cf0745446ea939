package queue

import (
	"fmt"
	"time"

	"github.com/tidemark/tidemark/internal/detach"
	"github.com/tidemark/tidemark/internal/format/queuefmt"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/chansync"
)

// Consumer gets every item of a queue. Goroutines that share a Consumer share its work: an item goes to one of them.
type Consumer struct {
	q      *Queue
	cursor *cursor // under q.mu

	reported throttle // of unreadable items

	changed chansync.Signal // fires after a Nack, and when the consumer is deleted
	waiting chansync.Mutex  // held by the one Next that waits for signals
	reads   detach.Group    // an abandoned one still uses the fields of reading
	reading struct {
		chansync.Mutex
		reader *wal.Reader // of new items; may be nil
		at     ID          // the item that reader reads next; 0: it needs a Seek
		ahead  []Item      // new items that are read already; no abandoned read uses it
		run    int         // bytes read since the consumer was last at the end of the log
	}
}

func newConsumer(q *Queue, at *cursor) *Consumer {
	c := &Consumer{q: q, cursor: at, waiting: chansync.NewMutex()}
	c.reading.Mutex = chansync.NewMutex()
	return c
}

// Consumer returns the consumer with that name: 1 to 64 bytes of UTF-8, without control characters. Names are not encrypted.
//
// If there is none, Consumer creates it, and returns once that is durable. The errors are then those of [Queue.Sync]. A new
// consumer begins with the oldest item that the queue keeps. So create all consumers before the first one acknowledges. From
// then on the queue keeps items for it, also after a restart, until [Queue.DeleteConsumer].
func (q *Queue) Consumer(name string) (*Consumer, error) {
	if !queuefmt.IsName(name) {
		return nil, fmt.Errorf("queue: consumer %.80q: want a name of 1 to %d bytes of UTF-8, without control characters",
			name, queuefmt.MaxNameSize)
	}
	q.saving.Lock()
	defer q.saving.Unlock()
	c, isNew, err := q.findOrAdd(name)
	if !isNew {
		return c, err
	}
	if err := q.save(inLog); err != nil {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.remove(c)
		return nil, fmt.Errorf("queue: create consumer %q: %w", name, err)
	}
	return c, nil
}

func (q *Queue) findOrAdd(name string) (c *Consumer, isNew bool, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	c = q.mu.consumers[name]
	switch {
	case q.isClosed():
		return nil, false, wal.ErrClosed
	case c != nil:
		return c, false, nil
	case len(q.mu.consumers) >= MaxConsumers:
		return nil, false, fmt.Errorf("queue: create consumer %q: the queue has its limit of %d: delete one", name, MaxConsumers)
	}
	c = newConsumer(q, q.mu.add(name))
	q.mu.consumers[name] = c
	q.changed()
	return c, true, nil
}

// remove requires mu.
func (q *Queue) remove(c *Consumer) {
	delete(q.mu.consumers, c.Name())
	q.mu.remove(c.cursor)
	q.finished()
	c.changed.Fire()
}

// DeleteConsumer deletes a consumer, and gives up the items that no other one needs. For the last consumer these are all
// items. Its calls then return [ErrNoConsumer], and so does DeleteConsumer if there is none with that name.
//
// DeleteConsumer returns once that is durable. After an error of [Queue.Sync] the consumer is deleted too, but may be back
// after a restart.
func (q *Queue) DeleteConsumer(name string) error {
	q.saving.Lock()
	defer q.saving.Unlock()
	if err := q.giveUp(name); err != nil {
		return err
	}
	return q.saveAndReclaim(inLog)
}

func (q *Queue) giveUp(name string) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	c := q.mu.consumers[name]
	switch {
	case q.isClosed():
		return wal.ErrClosed
	case c == nil:
		return fmt.Errorf("%w: %.80q", ErrNoConsumer, name)
	}
	c.cursor.skipTo(q.log.LastLSN() + 1)
	q.mu.advance()
	q.remove(c)
	return nil
}

// Name returns the consumer's name.
func (c *Consumer) Name() string { return c.cursor.name }

// Lag counts the items that the consumer has not acknowledged, pending or not. It does no I/O.
func (c *Consumer) Lag() uint64 {
	c.q.mu.Lock()
	defer c.q.mu.Unlock()
	if c.cursor.deleted {
		return 0
	}
	return c.cursor.lag(c.q.log.LastLSN())
}

// Ack acknowledges items, in any order. It does not wait for the disk: until [Queue.Sync] or the background has made that
// durable, a crash repeats them. Ack ignores items that were acknowledged or dropped before. It gives up the items
// of a [ReadError].
//
// The errors are [ErrNotDelivered], [ErrNoConsumer] and [wal.ErrClosed]. After an error, Ack has acknowledged nothing.
func (c *Consumer) Ack(ids ...ID) error {
	c.q.mu.Lock()
	defer c.q.mu.Unlock()
	if err := c.check(ids...); err != nil {
		return err
	}
	before := len(c.cursor.pending)
	for _, id := range ids {
		if lsn, ok := c.q.mu.skips.LSN(id); ok {
			c.cursor.ack(lsn)
		}
	}
	if len(c.cursor.pending) < before {
		c.q.mu.acks += int64(before - len(c.cursor.pending))
		c.q.finished()
	}
	return nil
}

// Nack hands a pending item back. It comes again after delay, with one more in Item.Attempts. That is durable when an Ack would
// be, and the errors are those of [Consumer.Ack].
//
// Retries that keep failing take at most about half of the consumer's time while new items are ready. With a delay of 0 they
// may take all of it.
func (c *Consumer) Nack(id ID, delay time.Duration) error {
	c.q.mu.Lock()
	defer c.q.mu.Unlock()
	if err := c.check(id); err != nil {
		return err
	}
	lsn, ok := c.q.mu.skips.LSN(id)
	if !ok {
		return nil
	}
	c.cursor.handBack(lsn, time.Now(), min(max(0, delay), queuefmt.MaxDelay))
	c.q.changed()
	c.changed.Fire()
	return nil
}

// DropBefore gives up this consumer's items below id without reading them, and counts them as its dropped items. It is durable
// when an Ack would be. If id is above that of the next Put, the error is [wal.ErrNotFound].
func (c *Consumer) DropBefore(id ID) error {
	c.q.mu.Lock()
	defer c.q.mu.Unlock()
	if err := c.check(); err != nil {
		return err
	}
	if next := c.q.idAt(c.q.log.LastLSN() + 1); id > next {
		return fmt.Errorf("%w: drop the items before %d, want at most %d", wal.ErrNotFound, id, next)
	}
	lsn, _ := c.q.mu.skips.LSN(id)
	n := c.cursor.skipTo(lsn)
	if n > 0 {
		c.cursor.dropped += n
		c.q.finished()
	}
	return nil
}

// check returns nil if c is in use, and has got these items. Requires q.mu.
func (c *Consumer) check(ids ...ID) error {
	switch {
	case c.q.isClosed():
		return wal.ErrClosed
	case c.cursor.deleted:
		return fmt.Errorf("%w: %q was deleted", ErrNoConsumer, c.Name())
	}
	for _, id := range ids {
		if next := c.q.idAt(c.cursor.next); id == 0 || id >= next {
			return fmt.Errorf("%w: item %d; consumer %q gets %d next", ErrNotDelivered, id, c.Name(), next)
		}
	}
	return nil
}
