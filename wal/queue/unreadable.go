package queue

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/tidemark/tidemark/internal/format/queuefmt"
	"github.com/tidemark/tidemark/wal"
)

// This file deals with items that cannot be read now, because of a bad sector or a missing key. A consumer sets them aside: they
// become pending, as if a caller had handed them back. So they keep their place in the ledger, later items go on within
// Options.MaxPending, and Ack gives them up.

// rereadEvery is how often a consumer that has other work tries such items again. A bad sector may take seconds to fail.
const rereadEvery = time.Minute

// ReadError says that a consumer cannot read some items now. They stay pending, and come once they can be read. To give them
// up, pass IDs to [Consumer.Ack]. They then count as damaged.
type ReadError struct {
	Consumer string
	IDs      []ID  // in order. They all have a bad sector, or they all lack a key
	Err      error // of the first item, with the name of its file: [wal.ErrUnreadable] or [wal.ErrKey]
}

// Error names the items, the cause and the remedies.
func (e *ReadError) Error() string {
	items := fmt.Sprint("items ", e.IDs)
	if n := len(e.IDs); n > 10 {
		items = fmt.Sprintf("%d items between %d and %d", n, e.IDs[0], e.IDs[n-1])
	}
	return fmt.Sprintf("queue: consumer %q cannot read %s: %v. To give them up instead, pass ReadError.IDs to Consumer.Ack",
		e.Consumer, items, e.Err)
}

// Unwrap returns Err.
func (e *ReadError) Unwrap() error { return e.Err }

func isUnreadable(err error) bool {
	return errors.Is(err, wal.ErrUnreadable) || errors.Is(err, wal.ErrKey)
}

// endOfUnreadable returns the first item that may be readable, after the read of id has failed with err.
func endOfUnreadable(id ID, err error) ID {
	var sector *wal.UnreadableError
	if errors.As(err, &sector) {
		return max(id+1, sector.Next)
	}
	return id + 1
}

// setAside notes that the read of an item has failed. As after a failed retry, new items go first for as long as it took.
func (c *Consumer) setAside(id ID, began time.Time, err error) {
	q, at, now := c.q, c.cursor, time.Now()
	if c.reported.allows() {
		q.logger.Error("queue: a consumer cannot read an item, and keeps it pending", "consumer", c.Name(), "item", q.idAt(id), "err", err)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if c.check() != nil || !at.awaits(id) {
		return
	}
	delay := rereadEvery
	if len(at.unreadable) == 0 { // so a fault that passes keeps the order
		delay = 0
		at.unreadable = map[ID]error{}
	}
	end := min(endOfUnreadable(id, err), q.log.LastLSN()+1) // the other items in the sector would fail too
	for at.next < end && (at.next == id || q.mu.mayGetNew(at, q.opts.MaxPending)) {
		at.pending = append(at.pending, pending{id: at.next})
		at.handBack(at.next, now, 0)
		at.next++
		q.changed()
	}
	for i, _ := at.find(id); i < len(at.pending) && at.pending[i].id < end; i++ {
		p := &at.pending[i]
		if p.id == id || !p.due.IsZero() && !p.due.After(now) {
			at.unreadable[p.id] = err
			p.retried = began
			at.handBack(p.id, now, delay)
		}
	}
	c.changed.Fire()
}

// rereadNow ends the delays of the unreadable items, and reports whether there are any.
func (c *Consumer) rereadNow() bool {
	c.q.mu.Lock()
	defer c.q.mu.Unlock()
	at := c.cursor
	if len(at.unreadable) == 0 {
		return false
	}
	now := time.Now()
	for i, r := range at.repeats { // handBack would move the whole list for each of thousands
		if at.unreadable[r.id] != nil {
			p, _ := at.find(r.id)
			at.pending[p].due = now
			at.repeats[i].due = now
		}
	}
	slices.SortFunc(at.repeats, repeat.compare)
	at.newUntil = time.Time{}
	return true
}

func (c *Consumer) readErr() error {
	c.q.mu.Lock()
	defer c.q.mu.Unlock()
	return c.cursor.readErr(c.q.mu.skips)
}

// readErr returns a *ReadError for the oldest unreadable item and all that are like it, or nil.
func (c *cursor) readErr(skips queuefmt.Skips) error {
	if len(c.unreadable) == 0 {
		return nil
	}
	ids := slices.Sorted(maps.Keys(c.unreadable))
	cause := c.unreadable[ids[0]]
	ids = slices.DeleteFunc(ids, func(id ID) bool {
		return errors.Is(c.unreadable[id], wal.ErrKey) != errors.Is(cause, wal.ErrKey)
	})
	for i, lsn := range ids {
		ids[i] = skips.ID(lsn)
	}
	return &ReadError{Consumer: c.name, IDs: ids, Err: cause}
}
