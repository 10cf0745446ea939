package queue

import (
	"bytes"
	"context"
)

// This file reads the items of a consumer. A context can end a read only if that runs on another goroutine. Such a read
// also takes the next items, so that they share the cost of the goroutine.

// The most that a consumer reads before its callers ask for it.
const (
	itemsAhead = 64
	bytesAhead = 32 << 10
)

// readUntil reads an item. ended is the error of ctx if that ends first. The item then stays ready. Requires reading.
func (c *Consumer) readUntil(ctx context.Context, id ID, isNew bool) (_ Item, readErr, ended error) {
	if isNew {
		if item, ok := c.takeAhead(id); ok {
			return item, nil, nil
		}
	}
	if ctx.Done() == nil { // this way allocates nothing
		c.reads.Wait()
		item, err := c.read(id, isNew)
		return item, err, nil
	}
	return c.readDetached(ctx, id, isNew)
}

func (c *Consumer) readDetached(ctx context.Context, id ID, isNew bool) (_ Item, readErr, ended error) {
	var item Item
	var ahead []Item
	var err error
	ended = c.reads.Do(ctx, func() error {
		item, err = c.read(id, isNew)
		if err == nil && isNew {
			ahead = c.readAhead(bytesAhead - len(item.Data))
		}
		return nil
	})
	if ended != nil {
		return Item{}, nil, ended
	}
	if isNew {
		c.reading.ahead = ahead
	}
	return item, err, nil
}

// takeAhead returns a new item if an earlier read has it. Requires reading.
func (c *Consumer) takeAhead(id ID) (item Item, ok bool) {
	r := &c.reading
	if len(r.ahead) == 0 || r.ahead[0].ID != id {
		r.ahead = nil
		return Item{}, false
	}
	item = r.ahead[0]
	r.ahead[0] = Item{}
	r.ahead = r.ahead[1:]
	return item, true
}

// readAhead returns the sound items that follow the last read, until they have that many bytes. It leaves any trouble to
// the read of that item.
func (c *Consumer) readAhead(room int) (items []Item) {
	r := &c.reading
	for room > 0 && len(items) < itemsAhead && r.reader != nil && r.at != 0 && r.at <= c.q.log.LastLSN() {
		id := r.at
		if !r.reader.Next() {
			r.at = 0
			break
		}
		item, err := c.takeRecord(id)
		if err != nil {
			break
		}
		items = append(items, item)
		room -= len(item.Data)
	}
	return items
}

func (c *Consumer) read(id ID, isNew bool) (Item, error) {
	if isNew {
		return c.readOn(id)
	}
	return c.q.read(id)
}

// A reader keeps its largest buffer. So a consumer gives it up after an item, or a backlog, of more than so many bytes.
const (
	largeItem = 1 << 20
	longRun   = 128 << 10
)

// readOn reads a new item, through the reader's buffer. Only readUntil may call it.
func (c *Consumer) readOn(id ID) (item Item, err error) {
	r := &c.reading
	switch {
	case r.reader == nil:
		r.reader, err = c.q.log.NewReader(id)
	case r.at != id:
		err = r.reader.Seek(id)
	}
	if err != nil || !r.reader.Next() { // a reader also stops at damage that costs no item
		r.at = 0
		return c.q.read(id)
	}
	return c.takeRecord(id)
}

// takeRecord returns the item that the reader has just read.
func (c *Consumer) takeRecord(id ID) (Item, error) {
	r := &c.reading
	r.at = id + 1
	record := bytes.Clone(r.reader.Record().Data)
	r.run += len(record)
	caughtUp := id == c.q.log.LastLSN()
	if len(record) > largeItem || caughtUp && r.run > longRun {
		r.reader = nil
	}
	if caughtUp {
		r.run = 0
	}
	return c.q.parse(id, record)
}
