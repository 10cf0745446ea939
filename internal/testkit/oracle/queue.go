package oracle

import (
	"fmt"
	"maps"
	"slices"

	"github.com/tidemark/tidemark/wal"
)

// Queue is the model of a durable queue. It shares no code with package queue, and keeps the opposite record: for each
// consumer it lists the items that have ended, and when. The data of each item and the name of each consumer must be unique.
//
// This file notes the calls of a program, and queuestate.go judges the queue. Both report through Err.
type Queue struct {
	Err     error // the first broken promise
	MayDrop bool  // the policy is DropOldest

	items       map[wal.LSN]string
	open        map[string][]string // batches of unknown outcome, by their first item
	unseen      []string            // their items, once settled. A limit may have dropped them at once
	front, last wal.LSN
	settled     wal.LSN // no open batch has an ID up to this one
	dropped     uint64
	consumers   map[string]*consumer
	now, saved  Moment
}

// Moment orders the changes to the consumers.
type Moment int

type consumer struct {
	from             wal.LSN
	created, deleted Moment // deleted is 0 while it exists
	ended            map[wal.LSN]ending
	held             map[wal.LSN]bool // the program has got these items, and has not answered yet
}

type ending struct {
	fate Fate
	at   Moment
}

// Fate says why a consumer no longer needs an item.
type Fate int

// The fates.
const (
	Acked Fate = iota
	Dropped
	Damaged
	MaybeDropped // acknowledged while a limit may have dropped it
)

// NewQueue returns the model of an empty queue.
func NewQueue() *Queue {
	return &Queue{items: map[wal.LSN]string{}, open: map[string][]string{}, front: 1, consumers: map[string]*consumer{}}
}

func (q *Queue) require(ok bool, format string, args ...any) {
	if !ok && q.Err == nil {
		q.Err = fmt.Errorf(format, args...)
	}
}

// Now returns a moment after all changes so far.
func (q *Queue) Now() Moment {
	q.now++
	return q.now
}

// Saved notes that the queue has promised that all changes before that moment are durable.
func (q *Queue) Saved(before Moment) { q.saved = max(q.saved, before) }

// Begin notes that a Put begins. Its outcome is unknown until Put or Refused follows.
func (q *Queue) Begin(batch []string) { q.open[batch[0]] = batch }

// Put notes that the queue has the whole batch, from that ID on.
func (q *Queue) Put(first wal.LSN, batch []string) {
	q.require(first > q.settled, "a new item has the old ID %d", first)
	for i, data := range batch {
		id := first + wal.LSN(i)
		q.require(q.items[id] == "" || q.items[id] == data, "two items have the ID %d", id)
		q.items[id] = data
		q.last = max(q.last, id)
	}
	delete(q.open, batch[0])
}

// Refused notes that the batch is certainly not in the queue.
func (q *Queue) Refused(batch []string) {
	q.require(q.open[batch[0]] != nil, "a consumer has got an item of the refused batch %.12q", batch)
	delete(q.open, batch[0])
}

func (q *Queue) see(id wal.LSN, data string) {
	for _, batch := range q.open {
		if i := slices.Index(batch, data); i >= 0 {
			q.Put(id-wal.LSN(i), batch)
		}
	}
	if id <= q.settled && q.items[id] == "" && slices.Contains(q.unseen, data) {
		q.items[id] = data
	}
	q.require(data != "" && q.items[id] == data, "item %d is %.12q, want %.12q", id, data, q.items[id])
}

// Create adds a consumer.
func (q *Queue) Create(name string) {
	q.consumers[name] = &consumer{from: q.front, created: q.Now(), ended: map[wal.LSN]ending{}, held: map[wal.LSN]bool{}}
}

// Withdraw removes a consumer whose creation has failed. A crash before the next save may bring it back.
func (q *Queue) Withdraw(name string) { q.consumers[name].deleted = q.Now() }

// Delete is Withdraw for a consumer that has existed. The last one takes all items with it.
func (q *Queue) Delete(name string) {
	q.Withdraw(name)
	if len(q.Names()) == 0 {
		q.front = q.last + 1
	}
}

// Names returns the consumers, in order.
func (q *Queue) Names() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(q.consumers)), func(name string) bool { return q.consumers[name].deleted != 0 })
}

// Needs returns the items that a consumer must still get or answer, in order.
func (q *Queue) Needs(name string) (ids []wal.LSN) {
	c := q.consumers[name]
	for id := max(c.from, q.front); id <= q.last; id++ {
		if c.needs(id) {
			ids = append(ids, id)
		}
	}
	return ids
}

func (c *consumer) needs(id wal.LSN) bool { return id >= c.from && c.ended[id].at == 0 }

// Held returns the items that the program has got from a consumer and has not answered, in order. Some may be dropped.
func (q *Queue) Held(name string) []wal.LSN { return slices.Sorted(maps.Keys(q.consumers[name].held)) }

// Got notes a delivery.
func (q *Queue) Got(name string, id wal.LSN, data string) {
	c := q.consumers[name]
	q.see(id, data)
	q.require(c.needs(id) && !c.held[id], "%s has got item %d again", name, id)
	c.held[id] = true
}

// Answered notes an Ack or a Nack.
func (q *Queue) Answered(name string, id wal.LSN) { delete(q.consumers[name].held, id) }

// End notes that a consumer no longer needs an item. Only the first fate of an item counts.
func (q *Queue) End(name string, id wal.LSN, fate Fate) {
	if c := q.consumers[name]; c.needs(id) {
		c.ended[id] = ending{fate, q.Now()}
	}
}

// View is [QueueState.View] for a copy that has all changes so far.
func (q *Queue) View() View {
	s := QueueState{First: q.front, Last: q.last, Items: q.items, Consumers: map[string]ConsumerState{}}
	for _, name := range q.Names() {
		s.Consumers[name] = ConsumerState{Gets: q.Needs(name)}
	}
	return s.View()
}
