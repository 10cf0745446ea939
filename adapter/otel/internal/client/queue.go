package client

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tidemark/tidemark/adapter/otel/internal/store"
	"github.com/tidemark/tidemark/wal"
)

const (
	// The queue holds its lock during a read, and needs it to shut down. So the retries must end.
	retryFor   = 10 * time.Second
	retryEvery = 200 * time.Millisecond

	// maxUnlisted bounds the items that coverItems lists as dispatched, since the queue loads them all at once.
	// Above that, they are strays.
	maxUnlisted = 100

	// The log gets a copy of the metadata with each item. Above maxMetadata bytes, that copy omits the list of
	// dispatched items. At the next start, coverItems finds them in the store.
	maxMetadata = 256
)

// errNoItem makes the queue pass a gap in its keys. Without an error it would export an empty request.
var errNoItem = errors.New("the queue has no item with this key")

// queue passes batches to the store, and recognizes those of the collector's persistent queue:
//
//	start    Get metadata
//	         Get each dispatched item; Delete them all; put each again
//	put      Set metadata, Set item
//	take     Set metadata, Get item
//	finish   Set metadata, Delete item
//
// On a plain store these calls can lose items. Three rules prevent that:
//
//  1. The deletion at the start and the puts after it become durable in one step.
//  2. The queue deletes an item after any error of its take. So a take needs no write, and repeats a failed read.
//     If the read still fails, the item stays in spite of the deletion.
//  3. At the start, the client adds each stored item that the metadata lacks, for example after rule 2 or damage.
//     It leaves out those that it still cannot read.
//
// A client that does not begin with a Get of the metadata is not a queue, and gets none of these rules.
type queue struct {
	store    *store.Store
	phase    phase
	metadata []byte   // as stored at the start
	fetched  []string // the keys of the dispatched items that the queue has read
	owed     int      // those of them that it has not put again
	strays   *strays  // nil: there are none

	retryUntil time.Time // zero: the last read has succeeded
	failed     error     // of the last read that was given up. The other items in its records are not tried
	spared     string    // the key of the last take, if its read has failed
	skipped    error     // why some items wait for the next start
}

// phase says which call comes next.
type phase int

const (
	starting phase = iota
	fetching       // the Get of the dispatched items
	deleting       // their Delete
	putting        // their puts. Nothing may be written meanwhile
	running
	noQueue
)

// newQueue reads the metadata at once. An error here stops the collector. After a failed Get it would start an empty queue.
// A bad sector need not stop it, since coverItems makes new metadata from the items.
func newQueue(s *store.Store) (*queue, error) {
	get := []store.Op{{Verb: store.Get, Key: metadataKey}}
	if err := s.Batch(get); err != nil && !errors.Is(err, wal.ErrUnreadable) {
		return nil, err
	}
	return &queue{store: s, metadata: get[0].Value}, nil
}

func (q *queue) batch(ops []store.Op) error {
	switch {
	case q.phase == starting && len(ops) == 1 && ops[0].Verb == store.Get && ops[0].Key == metadataKey:
		q.phase = fetching
		ops[0].Value = q.coverItems()
		return nil
	case q.phase == starting, q.phase == noQueue:
		q.phase = noQueue
		return q.store.Batch(ops)
	case q.phase == fetching && onlyItems(ops, store.Get):
		return q.fetch(ops)
	case q.phase == deleting && onlyItems(ops, store.Delete):
		return q.deleteFetched(ops)
	case q.phase == putting && isStep(ops, store.Set) && listsDispatched(ops[0].Value):
		return q.putAgain(ops)
	}

	q.phase = running
	if q.strays != nil {
		q.strays.translate(ops)
	}
	if len(ops) == 2 && isStep(ops, ops[1].Verb) && len(ops[0].Value) > maxMetadata {
		ops[0].Value = withoutDispatched(ops[0].Value)
	}
	switch {
	case isStep(ops, store.Get):
		return q.take(ops)
	case isStep(ops, store.Delete) && ops[1].Key == q.spared:
		return q.store.Stage(ops[:1])
	case isStep(ops, store.Delete):
		return q.store.Stage(ops)
	}
	return q.store.Batch(ops)
}

func (q *queue) sync() error {
	if q.phase == putting {
		return nil
	}
	return q.store.Sync()
}

// fetch fails only if it has no item at all. After an error the queue would put none of them again.
func (q *queue) fetch(ops []store.Op) (err error) {
	q.phase = deleting
	for i := range ops {
		err = cmp.Or(q.read(ops[i:i+1]), err)
		if ops[i].Value != nil {
			q.fetched = append(q.fetched, ops[i].Key)
		}
	}
	q.owed = len(q.fetched)
	if q.owed > 0 {
		return nil
	}
	return err
}

// deleteFetched deletes only the items that the queue will put again.
func (q *queue) deleteFetched(ops []store.Op) error {
	q.phase = running
	if q.owed > 0 {
		q.phase = putting
	}
	ops = slices.DeleteFunc(slices.Clone(ops), func(op store.Op) bool { return !slices.Contains(q.fetched, op.Key) })
	return q.store.Stage(ops)
}

// putAgain cannot fail: the key is new, so the store reads nothing.
func (q *queue) putAgain(ops []store.Op) error {
	q.owed--
	if q.owed == 0 {
		q.phase = running
	}
	return q.store.Stage(ops)
}

func (q *queue) take(ops []store.Op) error {
	if err := q.read(ops); err != nil {
		q.spared = ops[1].Key
		return err
	}
	if ops[1].Value == nil {
		return errNoItem
	}
	return nil
}

// read does a batch that ends with the Get of an item. It repeats a read that may succeed later.
func (q *queue) read(ops []store.Op) error {
	get := &ops[len(ops)-1]
	if u, ok := errors.AsType[*store.Unreadable](q.failed); ok && u.Has(get.Key) {
		return q.failed
	}
	for {
		err := q.store.Stage(ops)
		if err == nil {
			if get.Value != nil {
				q.retryUntil = time.Time{}
			}
			return nil
		}
		if q.retryUntil.IsZero() {
			q.retryUntil = time.Now().Add(retryFor)
		}
		if u, ok := errors.AsType[*store.Unreadable](err); ok && u.Lasts() || !time.Now().Before(q.retryUntil) {
			q.failed = err
			q.skip(err)
			return err
		}
		time.Sleep(retryEvery)
		_ = q.sync() // for a log that must be opened again
	}
}

func (q *queue) skip(cause error) {
	if cause != nil && q.skipped == nil {
		q.skipped = fmt.Errorf("the queue has skipped items, and will try them again at the collector's next start: %w", cause)
	}
}

// coverItems returns metadata with which the queue sends every readable item of the store, and overwrites none.
func (q *queue) coverItems() []byte {
	m, ok := decodeMetadata(q.metadata)
	if !ok {
		return q.metadata
	}
	next := q.store.NextNumber()
	if len(q.metadata) == 0 {
		m.read = next
	}
	spans, err := q.store.Numbers(m.read)
	q.skip(err)
	unlisted := firstUnlisted(spans, m.dispatched)
	if len(unlisted) == 0 && m.write >= next {
		return q.metadata
	}

	m.write = max(m.write, next)
	m.dispatched = append(m.dispatched, unlisted...)
	if len(unlisted) > maxUnlisted {
		q.strays = newStrays(spans, m.read)
		m.read = q.strays.from
		m.dispatched = nil
	}
	return m.encode()
}

// firstUnlisted returns the keys of spans that listed lacks. It stops once it has more than maxUnlisted.
func firstUnlisted(spans []store.Span, listed []uint64) (unlisted []uint64) {
	listed = slices.Sorted(slices.Values(listed))
	for _, span := range spans {
		for n := span.From; n < span.To && len(unlisted) <= maxUnlisted; n++ {
			if _, found := slices.BinarySearch(listed, n); !found {
				unlisted = append(unlisted, n)
			}
		}
	}
	return unlisted
}

// listsDispatched tells a repeated put from a new one: the queue clears the list before it accepts new items.
func listsDispatched(stored []byte) bool {
	m, _ := decodeMetadata(stored)
	return len(m.dispatched) > 0
}

// isStep reports whether ops is a put, a take or a finish, depending on verb.
func isStep(ops []store.Op, verb store.Verb) bool {
	return len(ops) == 2 && ops[0].Verb == store.Set && ops[0].Key == metadataKey && onlyItems(ops[1:], verb)
}

func onlyItems(ops []store.Op, verb store.Verb) bool {
	return !slices.ContainsFunc(ops, func(op store.Op) bool {
		_, numbered := store.Number(op.Key)
		return op.Verb != verb || !numbered
	})
}
