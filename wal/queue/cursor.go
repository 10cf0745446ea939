package queue

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/tidemark/tidemark/internal/format/queuefmt"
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

	repeats  []repeat  // the pending items that were handed back, in the order in which they come again
	newUntil time.Time // until then new items go before repeats

	unreadable map[ID]error // the repeats whose last read has failed
}

// pending is an item that the consumer got or could not read, and has not acknowledged.
type pending struct {
	id       ID
	attempts int       // 0: no read has succeeded
	due      time.Time // when it comes again; zero: a caller has it
	retried  time.Time // when a caller got it again; zero: none did since the last handBack
}

type repeat struct {
	due time.Time
	id  ID
}

func (r repeat) compare(other repeat) int {
	return cmp.Or(r.due.Compare(other.due), cmp.Compare(r.id, other.id))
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
	if len(c.pending) > 0 && c.pending[0].id == id { // the usual case
		return 0, true
	}
	return slices.BinarySearchFunc(c.pending, id, func(p pending, id ID) int { return cmp.Compare(p.id, id) })
}

// firstRepeat returns the repeat that comes next. After a restart with a lower limit, only the oldest pending items count.
func (c *cursor) firstRepeat(most int) (r repeat, ok bool) {
	for _, r := range c.repeats {
		if len(c.pending) <= most || r.id < c.pending[most].id {
			return r, true
		}
	}
	return r, false
}

// isDelayed reports whether p waits because of a Nack.
func (c *cursor) isDelayed(p pending, now time.Time) bool {
	return p.due.After(now) && c.unreadable[p.id] == nil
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
func (c *cursor) deliver(id ID) (attempts int) {
	if id == c.next {
		c.pending = append(c.pending, pending{id: id, attempts: 1})
		c.next++
		return 1
	}
	at, _ := c.find(id)
	p := &c.pending[at]
	c.cancelRepeat(p)
	delete(c.unreadable, id)
	p.retried = time.Now()
	p.attempts = min(p.attempts, queuefmt.MaxAttempts-1) + 1
	return p.attempts
}

// handBack lets a pending item come again. After a failed retry, new items go first for as long as that took. Otherwise a few
// items that time out would take all the consumer's time.
func (c *cursor) handBack(id ID, now time.Time, delay time.Duration) {
	at, ok := c.find(id)
	if !ok {
		return
	}
	p := &c.pending[at]
	until := now.Add(now.Sub(p.retried))
	switch {
	case delay == 0:
		c.newUntil = time.Time{}
	case !p.retried.IsZero() && until.After(c.newUntil):
		c.newUntil = until
	}
	c.cancelRepeat(p)
	p.retried = time.Time{}
	p.due = now.Add(delay)
	r := repeat{p.due, id}
	at, _ = slices.BinarySearchFunc(c.repeats, r, repeat.compare)
	c.repeats = slices.Insert(c.repeats, at, r)
}

func (c *cursor) cancelRepeat(p *pending) {
	if !p.due.IsZero() {
		at, _ := slices.BinarySearchFunc(c.repeats, repeat{p.due, p.id}, repeat.compare)
		c.repeats = without(c.repeats, at)
		p.due = time.Time{}
	}
}

// remove ends an item, if it is pending.
func (c *cursor) remove(id ID) {
	if at, ok := c.find(id); ok {
		c.cancelRepeat(&c.pending[at])
		c.pending = without(c.pending, at)
		delete(c.unreadable, id)
	}
}

// ack ends an item, if it is pending. One that the consumer could not read counts as damaged.
func (c *cursor) ack(id ID) {
	if at, ok := c.find(id); ok && (c.pending[at].attempts == 0 || c.unreadable[id] != nil) {
		c.damaged++
	}
	c.remove(id)
}

// without deletes an element. For the first one, which is usual, it moves no other.
func without[E pending | repeat](list []E, at int) []E {
	if at == 0 && len(list) > 1 {
		return list[1:]
	}
	return slices.Delete(list, at, at+1)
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
	c.repeats = slices.DeleteFunc(c.repeats, func(r repeat) bool { return r.id < id })
	maps.DeleteFunc(c.unreadable, func(other ID, _ error) bool { return other < id })
	c.next += unseen
	return uint64(at) + uint64(unseen)
}
