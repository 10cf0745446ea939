package queue

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/tidemark/tidemark/internal/format/queuefmt"
)

// ledger is the state of all consumers.
type ledger struct {
	// front is the lowest ID that a cursor needs, and never falls. Without cursors it stays, so the first one gets all items.
	front   ID
	cursors []*cursor // in the order of the names
	dropped uint64
	skips   queuefmt.Skips // changes only in Open
}

// resume returns the state after a restart, for a log that begins at first. All pending items come again.
func resume(stored queuefmt.Ledger, first ID, now time.Time) ledger {
	passed := min(max(0, now.Sub(stored.Time)), queuefmt.MaxDelay) // a clock that was set back prolongs no delay
	l := ledger{front: max(stored.Front, first), dropped: stored.Dropped, skips: stored.Skips}
	for _, s := range stored.Consumers {
		c := &cursor{name: s.Name, next: s.Next, dropped: s.Dropped, damaged: s.Damaged}
		for _, p := range s.Pending {
			c.pending = append(c.pending, pending{id: p.ID, attempts: p.Attempts})
			c.handBack(p.ID, now, max(0, p.Delay-passed))
		}
		c.skipTo(first)
		l.cursors = append(l.cursors, c)
	}
	l.advance()
	return l
}

// export returns a copy of l that can be encoded.
func (l *ledger) export(now time.Time) *queuefmt.Ledger {
	stored := &queuefmt.Ledger{Time: now, Front: l.front, Dropped: l.dropped, Skips: l.skips}
	for _, c := range l.cursors {
		s := queuefmt.Consumer{Name: c.name, Next: c.next, Dropped: c.dropped, Damaged: c.damaged}
		s.Pending = make([]queuefmt.Pending, len(c.pending))
		for i, p := range c.pending {
			s.Pending[i] = queuefmt.Pending{ID: p.id, Attempts: p.attempts}
			if c.isDelayed(p, now) {
				s.Pending[i].Delay = p.due.Sub(now)
			}
		}
		stored.Consumers = append(stored.Consumers, s)
	}
	return stored
}

func (l *ledger) add(name string) *cursor {
	c := &cursor{name: name, next: l.front}
	l.cursors = append(l.cursors, c)
	slices.SortFunc(l.cursors, func(a, b *cursor) int { return strings.Compare(a.name, b.name) })
	return c
}

func (l *ledger) remove(c *cursor) {
	c.deleted = true
	l.cursors = slices.DeleteFunc(l.cursors, func(other *cursor) bool { return other == c })
}

// slowest returns the cursor that needs the oldest item, or nil if there is none.
func (l *ledger) slowest() *cursor {
	if len(l.cursors) == 0 {
		return nil
	}
	return slices.MinFunc(l.cursors, func(a, b *cursor) int { return cmp.Compare(a.oldest(), b.oldest()) })
}

// advance updates front, and must follow each change that ends a need.
func (l *ledger) advance() {
	if c := l.slowest(); c != nil {
		l.front = c.oldest()
	}
}

// mayGetNew reports whether c may have another pending item. Older cursors may be above their share. They never stop c.
func (l *ledger) mayGetNew(c *cursor, most int) bool {
	if len(c.pending) == 0 {
		return true
	}
	total := 0
	for _, other := range l.cursors {
		total += len(other.pending)
	}
	return total < MaxPending && len(c.pending) < min(most, MaxPending/len(l.cursors))
}

// dropBefore takes the items below id from all cursors.
func (l *ledger) dropBefore(id ID) {
	if id <= l.front {
		return
	}
	l.dropped += l.neededBefore(id)
	l.front = id
	for _, c := range l.cursors {
		c.dropped += c.skipTo(id)
	}
}

// neededBefore counts the items from front to below id, except for those that all cursors are done with.
func (l *ledger) neededBefore(id ID) uint64 {
	if len(l.cursors) == 0 {
		return uint64(id - l.front)
	}
	unseen := id
	for _, c := range l.cursors {
		unseen = min(unseen, c.next)
	}
	open := map[ID]bool{}
	for _, c := range l.cursors {
		end, _ := c.find(unseen)
		for _, p := range c.pending[:end] {
			open[p.id] = true
		}
	}
	return uint64(id-unseen) + uint64(len(open))
}
