package queue

import (
	"cmp"
	"slices"
	"time"

	"github.com/tidemark/tidemark/internal/queuefmt"
)

// cursor says which items one consumer needs: the pending ones, and all from next on. It lists what is open and not what is
// done. So it stays small, however many items are acknowledged after an old one.
type cursor struct {
	name    string
	next    ID
	pending []pending // below next, in the order of the IDs
	dropped uint64
	damaged uint64
	deleted bool

	earliest time.Time // no pending item is due before this; zero: none was handed back
}

// pending is an item that the consumer got and has not acknowledged.
type pending struct {
	id       ID
	size     int // bytes; 0 after a restart
	attempts int
	due      time.Time // when it comes again; zero: a caller has it
}

// oldest returns the lowest ID that c needs.
func (c *cursor) oldest() ID {
	if len(c.pending) > 0 {
		return c.pending[0].id
	}
	return c.next
}

// lag counts the items up to last that c needs.
func (c *cursor) lag(last ID) uint64 { return uint64(last+1-c.next) + uint64(len(c.pending)) }

func (c *cursor) find(id ID) (at int, ok bool) {
	return slices.BinarySearchFunc(c.pending, id, func(p pending, id ID) int { return cmp.Compare(p.id, id) })
}

// repeat returns the item that has been due for the longest time.
func (c *cursor) repeat() (id ID, ok bool) {
	if c.earliest.IsZero() || time.Until(c.earliest) > 0 {
		return 0, false
	}
	var first pending
	for _, p := range c.pending {
		if !p.due.IsZero() && (first.id == 0 || p.due.Before(first.due)) {
			first = p
		}
	}
	c.earliest = first.due
	return first.id, first.id != 0 && time.Until(first.due) <= 0
}

// awaits reports whether id is the next new item or a pending one.
func (c *cursor) awaits(id ID) bool {
	if id == c.next {
		return true
	}
	_, ok := c.find(id)
	return ok
}

// deliver notes that a caller has an item that c awaits.
func (c *cursor) deliver(id ID, size int) (attempts int) {
	if id == c.next {
		c.pending = append(c.pending, pending{id: id, size: size, attempts: 1})
		c.next++
		return 1
	}
	at, _ := c.find(id)
	p := &c.pending[at]
	p.size = size
	p.due = time.Time{}
	p.attempts = min(p.attempts, queuefmt.MaxAttempts-1) + 1
	return p.attempts
}

// handBack lets a pending item come again.
func (c *cursor) handBack(id ID, due time.Time) {
	at, ok := c.find(id)
	if !ok {
		return
	}
	c.pending[at].due = due
	if c.earliest.IsZero() || due.Before(c.earliest) {
		c.earliest = due
	}
}

// remove ends an item, if it is pending.
func (c *cursor) remove(id ID) (p pending, ok bool) {
	at, ok := c.find(id)
	if !ok {
		return p, false
	}
	p = c.pending[at]
	if at == 0 && len(c.pending) > 1 { // the usual order, in which no item needs to move
		c.pending = c.pending[1:]
	} else {
		c.pending = slices.Delete(c.pending, at, at+1)
	}
	return p, true
}

// passDamage gives up an item that c awaits. If that is a new one, it gives up all before end. It returns the last one.
func (c *cursor) passDamage(id, end ID) (last ID) {
	c.remove(id)
	last = id
	if id == c.next {
		last = max(id+1, end) - 1
		c.next = last + 1
	}
	c.damaged += uint64(last + 1 - id)
	return last
}

// skipTo gives up all items below id, and returns how many of them c has needed.
func (c *cursor) skipTo(id ID) uint64 {
	at, _ := c.find(id)
	unseen := id - min(id, c.next)
	c.pending = c.pending[at:]
	c.next += unseen
	return uint64(at) + uint64(unseen)
}
