package oracle

import (
	"fmt"
	"maps"
	"slices"

	"github.com/tidemark/tidemark/wal"
)

// QueueState is what a queue reports about itself. Items and Gets are known only of a copy, since reading changes a queue.
type QueueState struct {
	First, Last wal.LSN
	Dropped     uint64
	Consumers   map[string]ConsumerState
	Items       map[wal.LSN]string // except for damaged ones
}

// ConsumerState is a consumer in a QueueState.
type ConsumerState struct {
	First                 wal.LSN
	Lag, Dropped, Damaged uint64
	Gets                  []wal.LSN // the items that it delivers or reports as damaged, in order
}

// View returns the items as records. The meta says which of them each consumer gets.
func (s QueueState) View() View {
	v := View{First: s.First, HasMeta: true}
	for id := s.First; id <= s.Last; id++ {
		v.Records = append(v.Records, s.Items[id])
	}
	for _, name := range slices.Sorted(maps.Keys(s.Consumers)) {
		v.Meta += fmt.Sprint(name, s.Consumers[name].Gets)
	}
	return v
}

// Observe judges the running queue while no call runs. It learns how far the limits have dropped items.
func (q *Queue) Observe(s QueueState) {
	q.endsAt(s.Last)
	names := q.Names()
	q.require(slices.Equal(names, slices.Sorted(maps.Keys(s.Consumers))), "the consumers are %v, want %v", s.Consumers, names)
	front, dropped, unsure := q.last+1, map[wal.LSN]bool{}, uint64(0)
	for _, name := range names {
		got, needs := s.Consumers[name], q.Needs(name)
		for ; q.MayDrop && len(needs) > 0 && needs[0] < s.First; needs = needs[1:] {
			q.End(name, needs[0], Dropped)
			dropped[needs[0]] = true
		}
		first := append(needs, q.last+1)[0]
		q.require(got.First == first && got.Lag == uint64(len(needs)), "%s reports %+v, but needs %v", name, got, needs)
		front = min(front, first)
		unsure += q.observeCounts(name, got)
	}
	if len(names) == 0 {
		for front = q.front; q.MayDrop && front < s.First; front++ {
			dropped[front] = true
		}
	}
	least := q.dropped + uint64(len(dropped))
	q.require(s.First == front, "the queue begins at %d, want %d", s.First, front)
	q.require(least <= s.Dropped && s.Dropped <= least+unsure, "the queue counts %d dropped items, want %d", s.Dropped, least)
	q.front = front
	q.dropped = s.Dropped
}

// endsAt judges the ID of the newest item. Only open batches can explain items that the model does not have.
func (q *Queue) endsAt(last wal.LSN) {
	q.require(last >= q.last, "item %d is lost: the queue ends at %d", q.last, last)
	q.last = last
	unexplained := 0
	for id := q.settled + 1; id <= last; id++ {
		if q.items[id] == "" {
			unexplained++
		}
	}
	for _, batch := range q.open {
		unexplained -= len(batch)
	}
	q.require(unexplained <= 0, "the queue has %d items that were refused or never put", unexplained)
}

// observeCounts returns how many MaybeDropped items the consumer counts as dropped. If that is none, their fate is certain.
func (q *Queue) observeCounts(name string, got ConsumerState) (counted uint64) {
	ended := q.consumers[name].ended
	var n fates
	for _, e := range ended {
		n[e.fate]++
	}
	q.checkCounts(name, got, n)
	counted = got.Dropped - n[Dropped]
	for id, e := range ended {
		if e.fate == MaybeDropped && counted == 0 {
			ended[id] = ending{Acked, e.at}
		}
	}
	return counted
}

// fates counts items.
type fates [MaybeDropped + 1]uint64

func (q *Queue) checkCounts(name string, got ConsumerState, n fates) {
	q.require(n[Dropped] <= got.Dropped && got.Dropped <= n[Dropped]+n[MaybeDropped] && got.Damaged == n[Damaged],
		"%s counts %d dropped and %d damaged items, want %d and %d", name, got.Dropped, got.Damaged, n[Dropped], n[Damaged])
}

// CheckCopy judges a copy, up to its last item. It must have the changes before saved, and may have any later ones.
// It may begin after an item that was dropped later, and lack its count: a copy of the log has no file LEDGER.
func (q *Queue) CheckCopy(s QueueState, saved Moment) { q.check(s, saved, s.First) }

// check is CheckCopy, with exact counts for the items from countedFrom on.
func (q *Queue) check(s QueueState, saved Moment, countedFrom wal.LSN) {
	for id, data := range s.Items {
		q.see(id, data)
	}
	q.require(s.First <= q.front, "item %d is lost: the copy begins at %d", q.front, s.First)
	for name, c := range q.consumers {
		got, exists := s.Consumers[name]
		if !exists {
			q.require(c.deleted != 0 || c.created > saved, "the consumer %s is lost", name)
			continue
		}
		q.require(c.deleted == 0 || c.deleted > saved, "the deleted consumer %s is back", name)
		var n fates
		for id := min(c.from, s.First); id <= s.Last; id++ {
			_, comes := slices.BinarySearch(got.Gets, id)
			switch e := c.ended[id]; {
			case c.needs(id):
				q.require(comes, "item %d is lost for %s", id, name)
			case comes:
				q.require(e.at > saved, "item %d returns to %s after its end was durable", id, name)
			case e.fate == Dropped && e.at > saved && id < countedFrom:
				n[MaybeDropped]++
			default:
				n[e.fate]++
			}
		}
		q.checkCounts(name, got, n)
	}
}

// Settle judges what a power loss would leave while no call runs. That decides the outcome of each Put.
func (q *Queue) Settle(s QueueState) {
	q.check(s, q.saved, 0)
	q.endsAt(s.Last)
	q.settled = s.Last
	for _, batch := range q.open {
		q.unseen = append(q.unseen, batch...)
	}
	clear(q.open)
}

// Restart judges the state that Open has found, and goes on from there.
func (q *Queue) Restart(s QueueState) {
	q.Settle(s)
	for name, c := range q.consumers {
		got, exists := s.Consumers[name]
		if !exists {
			continue
		}
		c.deleted = 0
		clear(c.held)
		for _, id := range got.Gets {
			delete(c.ended, id)
		}
	}
	q.front = s.First
	q.dropped = s.Dropped
	q.Saved(q.Now())
}
