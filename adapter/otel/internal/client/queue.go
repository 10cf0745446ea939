package client

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tidemark/tidemark/adapter/otel/internal/store"
)

const (
	// The queue holds its lock during a read, and needs it to shut down. So the retries must end.
	readRetries = 50
	retryEvery  = 200 * time.Millisecond

	// maxUnlisted bounds the items that coverItems lists as dispatched, since the queue loads them all at once.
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
//
// A client that does not begin with a Get of the metadata is not a queue, and gets none of these rules.
type queue struct {
	store    *store.Store
	phase    phase
	metadata []byte // the answer to the first call
	owed     int    // dispatched items that the queue has read, and not put again

	retries    int    // since the last read that succeeded
	unreadable string // the key of the last take, if its read has failed
	skipped    error  // why some items wait for the next start
}

// phase says which call comes next.
type phase int

const (
	starting phase = iota
	fetching       // the Get of the dispatched items
	deleting       // their Delete
	sparing        // their Delete, although the Get has failed
	putting        // their puts. Nothing may be written meanwhile
	running
	noQueue
)

// newQueue reads the metadata at once. An error here stops the collector. After a failed Get it would start an empty queue.
func newQueue(s *store.Store) (*queue, error) {
	get := []store.Op{{Verb: store.Get, Key: metadataKey}}
	if err := s.Batch(get); err != nil {
		return nil, err
	}
	return &queue{store: s, metadata: get[0].Value}, nil
}

func (q *queue) batch(ops []store.Op) error {
	switch {
	case q.phase == starting && len(ops) == 1 && ops[0].Verb == store.Get && ops[0].Key == metadataKey:
		q.phase = fetching
		ops[0].Value = coverItems(q.metadata, q.store)
		return nil
	case q.phase == starting, q.phase == noQueue:
		q.phase = noQueue
		return q.store.Batch(ops)
	case q.phase == fetching && onlyItems(ops, store.Get):
		return q.fetch(ops)
	case q.phase == sparing && onlyItems(ops, store.Delete):
		q.phase = running
		return nil
	case q.phase == deleting && onlyItems(ops, store.Delete):
		q.phase = putting
		return q.store.Stage(ops)
	case q.phase == putting && isStep(ops, store.Set) && listsDispatched(ops[0].Value):
		return q.putAgain(ops)
	}

	q.phase = running
	if len(ops) == 2 && isStep(ops, ops[1].Verb) && len(ops[0].Value) > maxMetadata {
		ops[0].Value = withoutDispatched(ops[0].Value)
	}
	switch {
	case isStep(ops, store.Get):
		return q.take(ops)
	case isStep(ops, store.Delete) && ops[1].Key == q.unreadable:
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

func (q *queue) fetch(ops []store.Op) error {
	if err := q.read(ops); err != nil {
		q.phase = sparing
		return err
	}
	q.phase = running
	for _, op := range ops {
		if op.Value != nil {
			q.phase = deleting
			q.owed++
		}
	}
	return nil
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
		q.unreadable = ops[1].Key
		return err
	}
	if ops[1].Value == nil {
		return errNoItem
	}
	q.retries = 0
	return nil
}

func (q *queue) read(ops []store.Op) error {
	err := q.store.Stage(ops)
	for ; err != nil && q.retries < readRetries; q.retries++ {
		time.Sleep(retryEvery)
		_ = q.sync() // for a log that must be opened again
		err = q.store.Stage(ops)
	}
	if err != nil && q.skipped == nil {
		q.skipped = fmt.Errorf("the queue has skipped items, and will send them after the collector's next start: %w", err)
	}
	return err
}

// coverItems returns metadata with which the queue sends every item of s, and overwrites none.
func coverItems(stored []byte, s *store.Store) []byte {
	m, ok := decodeMetadata(stored)
	if !ok {
		return stored
	}
	if len(stored) == 0 {
		m.read = s.NextNumber()
	}
	listed := slices.Sorted(slices.Values(m.dispatched))
	var unlisted []uint64
	for n := range s.Numbers() {
		if n >= m.read || len(unlisted) > maxUnlisted {
			break
		}
		if _, found := slices.BinarySearch(listed, n); !found {
			unlisted = append(unlisted, n)
		}
	}
	if len(unlisted) == 0 && m.write >= s.NextNumber() {
		return stored
	}

	m.write = max(m.write, s.NextNumber())
	if len(unlisted) > maxUnlisted {
		m.read = unlisted[0]
		m.dispatched = slices.DeleteFunc(m.dispatched, func(n uint64) bool { return n >= m.read })
	} else {
		m.dispatched = append(m.dispatched, unlisted...)
	}
	return m.encode()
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
