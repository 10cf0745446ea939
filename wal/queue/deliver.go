package queue

import (
	"cmp"
	"context"
	"fmt"
	"time"
)

// Damage describes items that a consumer could not read. It does not get them later. The queue has found no flipped bit
// that explains the damage, and keeps the bytes in a file named *.quarantined.
type Damage struct {
	Consumer    string
	First, Last ID
	Err         error // a wal.CorruptError
}

// Next waits for an item, and returns it. The item is pending until [Consumer.Ack]. It comes again only after a
// [Consumer.Nack] or a restart. New items come in their order. Due repeats mostly come first. At Options.MaxPending,
// Next gets no new item until another is acknowledged.
//
// Next repairs a flipped bit, and passes other damage: see [Damage]. An error costs no item, and the next call tries again. The errors:
//   - That of ctx, [ErrNoConsumer] and [wal.ErrClosed].
//   - [wal.ErrFailed]: the log has failed, and no item is ready. Close the queue and open it again.
//   - A [ReadError]: items have a bad sector or lack their key. Further calls return the later items, and this error whenever no
//     other item is ready. So pause before the next call.
//   - Another error of the file system or the codec. If that lasts, [Consumer.DropBefore] gives up the item.
func (c *Consumer) Next(ctx context.Context) (Item, error) {
	if err := ctx.Err(); err != nil {
		return Item{}, err
	}
	if item, err := c.takeSound(ctx); item.ID != 0 || err != nil {
		return item, err
	}
	if err := c.waiting.LockContext(ctx); err != nil {
		return Item{}, err
	}
	defer c.waiting.Unlock()
	for {
		if err := c.await(ctx); err != nil {
			return Item{}, err
		}
		if item, err := c.takeSound(ctx); item.ID != 0 || err != nil {
			return item, err
		}
	}
}

// await returns when an item may be ready.
func (c *Consumer) await(ctx context.Context) error {
	q := c.q
	news := q.inner.News()
	changed := c.changed.Arm()
	var freed <-chan struct{}
	var due <-chan time.Time

	q.mu.Lock()
	id, err := c.choose()
	if err == nil && !q.mu.mayGetNew(c.cursor, q.opts.MaxPending) {
		freed = q.freed.Arm()
	}
	if r, ok := c.cursor.firstRepeat(q.opts.MaxPending); ok {
		due = time.After(time.Until(r.due))
	}
	q.mu.Unlock()
	if id != 0 || err != nil {
		return err
	}
	if err := q.inner.Ended(); err != nil {
		return err
	}
	select {
	case <-news:
	case <-changed:
	case <-freed:
	case <-due:
	case <-q.stop:
	case <-ctx.Done():
	}
	return ctx.Err()
}

// TryNext is [Consumer.Next] without the wait: ok is false if no item is ready. After a Next, it can fill a batch.
func (c *Consumer) TryNext() (item Item, ok bool, err error) {
	item, err = c.takeSound(context.Background())
	return item, item.ID != 0, err
}

// takeSound delivers an item if one is ready, and reports the damage before it.
func (c *Consumer) takeSound(ctx context.Context) (Item, error) {
	for {
		item, damage, err := c.take(ctx)
		if damage == nil {
			return item, err
		}
		c.q.logger.Error("queue: a consumer has passed damaged items", "consumer", c.Name(), "first", damage.First,
			"last", damage.Last, "err", damage.Err)
		if c.q.opts.Damaged != nil {
			c.q.opts.Damaged(*damage)
		}
	}
}

// choose returns the item that is ready, or 0. Requires q.mu.
func (c *Consumer) choose() (ID, error) {
	if err := c.check(); err != nil {
		return 0, err
	}
	at := c.cursor
	hasNew := at.next <= c.q.log.LastLSN() && c.q.mu.mayGetNew(at, c.q.opts.MaxPending)
	r, hasRepeat := at.firstRepeat(c.q.opts.MaxPending)
	isDue := hasRepeat && time.Until(r.due) <= 0
	switch {
	case hasNew && (!isDue || time.Until(at.newUntil) > 0):
		return at.next, nil
	case isDue:
		return r.id, nil
	}
	return 0, nil
}

// take delivers an item, or passes damage. If no item is ready, it tries the unreadable ones again before it returns neither.
func (c *Consumer) take(ctx context.Context) (Item, *Damage, error) {
	if err := c.reading.LockContext(ctx); err != nil {
		return Item{}, nil, err
	}
	defer c.reading.Unlock()
	item, damage, err := c.takeReady(ctx)
	if item.ID != 0 || damage != nil || err != nil || !c.rereadNow() {
		return item, damage, err
	}
	item, damage, err = c.takeReady(ctx)
	if item.ID != 0 || damage != nil || err != nil {
		return item, damage, err
	}
	return Item{}, nil, c.readErr()
}

// takeReady is take for the items that are ready. It sets unreadable ones aside. Requires reading.
func (c *Consumer) takeReady(ctx context.Context) (Item, *Damage, error) {
	q := c.q
	var failingSince time.Time
	for {
		q.mu.Lock()
		id, err := c.choose()
		isNew := id == c.cursor.next
		var began time.Time // zero: a failure would be the first, which the caller gets at once
		if len(c.cursor.unreadable) > 0 {
			began = time.Now()
		}
		q.mu.Unlock()
		if id == 0 {
			return Item{}, nil, err
		}
		item, err, ended := c.readUntil(ctx, id, isNew)
		if ended != nil {
			return Item{}, nil, ended
		}
		if isUnreadable(err) {
			failingSince = cmp.Or(failingSince, began)
			c.setAside(id, began, err)
			if !began.IsZero() && ctx.Err() == nil && time.Since(failingSince) < rereadEvery {
				continue
			}
			if err := c.readErr(); err != nil { // otherwise the item was dropped meanwhile
				return Item{}, nil, err
			}
		}
		if err == nil && q.expires() && q.isOld(item.Time) {
			q.expire()
		}
		item, damage, err := c.settle(id, item, err)
		if item.ID != 0 || damage != nil || err != nil {
			return item, damage, err
		}
	}
}

// settle notes the outcome of a read. It returns nothing if the item was dropped or acknowledged meanwhile.
func (c *Consumer) settle(id ID, item Item, readErr error) (Item, *Damage, error) {
	q := c.q
	q.mu.Lock()
	defer q.mu.Unlock()
	if err := c.check(); err != nil || !c.cursor.awaits(id) {
		return Item{}, nil, err
	}
	if damage := damageIn(readErr); damage != nil {
		last := c.cursor.passDamage(id, min(damage.Next, q.log.LastLSN()+1))
		q.finished()
		return Item{}, &Damage{Consumer: c.Name(), First: q.idAt(id), Last: q.idAt(last), Err: readErr}, nil
	}
	if readErr != nil {
		return Item{}, nil, fmt.Errorf("queue: consumer %q: read item %d: %w", c.Name(), q.idAt(id), readErr)
	}
	item.ID = q.idAt(id)
	item.Attempts = c.cursor.deliver(id)
	q.changed()
	return item, nil, nil
}
