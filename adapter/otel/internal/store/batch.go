package store

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tidemark/tidemark/wal"
)

// maxUnsynced is the size in bytes of the values without a sync, above which the next Set syncs them.
const maxUnsynced = 8 << 20

var (
	// ErrLimit means that a batch would take the store above Options.MaxSize.
	ErrLimit = errors.New("the size limit is reached")

	// ErrRead wraps the cause of a failed read. The value is not damaged, and a later read may succeed.
	ErrRead = errors.New("cannot read")
)

// Verb is the kind of an [Op].
type Verb int

// The verbs.
const (
	Get Verb = iota
	Set
	Delete
)

// Op is one step of a batch. A Get sets Value, to nil if the key has none.
type Op struct {
	Verb  Verb
	Key   string
	Value []byte
}

// change is a Set or a Delete that is not durable yet.
type change struct {
	value    []byte // nil deletes
	replaced run    // the item with this key in the log
	oldSize  uint64 // of the item or entry with this key in the log
	batch    uint64 // the number of its batch
}

func (c change) growth(key string) int64 {
	if c.value == nil {
		return -int64(c.oldSize)
	}
	return int64(len(key)+len(c.value)) - int64(c.oldSize)
}

// changes has the newest change of each key.
type changes struct {
	byKey  map[string]change
	size   int   // bytes of the values
	growth int64 // bytes that they add to the size of the index
}

func (cs *changes) put(key string, c change) {
	if cs.byKey == nil {
		cs.byKey = map[string]change{}
	}
	cs.drop(key)
	cs.byKey[key] = c
	cs.size += len(c.value)
	cs.growth += c.growth(key)
}

func (cs *changes) drop(key string) {
	cs.size -= len(cs.byKey[key].value)
	cs.growth -= cs.byKey[key].growth(key)
	delete(cs.byKey, key)
}

// Batch does all of ops in order, or none of them. When it returns, its changes and all earlier ones survive a kill of the
// process. If it sets a numbered key, or with Options.SyncAll, they are durable. Otherwise they wait for Sync.
//
// If a batch of deletions cannot be written, Batch returns the error. The deletions then stay pending, since they may free
// a full disk.
func (s *Store) Batch(ops []Op) error {
	couldWrite := s.err == nil
	err := s.tryBatch(ops)
	if couldWrite && errors.Is(err, wal.ErrNoSpace) { // deleted values may fill a small disk
		_ = s.Sync() // the second try returns the error
		err = s.tryBatch(ops)
	}
	if err != nil && !errors.Is(err, ErrRead) {
		s.opts.Counters.Refused.Add(1)
	}
	if errors.Is(err, ErrLimit) && time.Since(s.warnedOfLimit) >= time.Minute {
		s.warnedOfLimit = time.Now()
		s.opts.Logger.Warn("max_size refuses new data. If an empty queue then reports that it is full, restart the collector",
			"error", err, "refused_so_far", s.opts.Counters.Refused.Load())
	}
	return err
}

func (s *Store) tryBatch(ops []Op) error {
	cs, err := s.resolve(ops)
	if err != nil {
		return err
	}
	growth := cs.growth
	hasSet := false
	when := later
	if s.opts.SyncAll || s.unsynced.size > maxUnsynced {
		when = atOnce
	}
	for key, c := range cs.byKey {
		growth -= s.pending.byKey[key].growth(key)
		hasSet = hasSet || c.value != nil
		if c.value != nil && isNumbered(key) {
			when = atOnce
		}
	}
	switch {
	case s.opts.MaxSize > 0 && growth > 0 && s.size()+growth > s.opts.MaxSize:
		err = fmt.Errorf("%w: %d of %d bytes are in use, and %d more do not fit", ErrLimit, s.size(), s.opts.MaxSize, growth)
	case hasSet:
		err = s.write(cs, freeSpace, when)
		s.count()
	case len(cs.byKey) > 0:
		s.postpone(cs)
		err = s.writeDeletions(when)
	}
	return err
}

func (s *Store) writeDeletions(when syncing) error {
	if when == atOnce || s.err != nil {
		return s.Sync()
	}
	if err := s.write(changes{}, keptSpace, later); err != nil {
		return s.Sync() // it frees space, or opens the log again
	}
	s.count()
	return nil
}

// Stage is like Batch, but leaves all changes pending, and ignores MaxSize. It fails only with [ErrRead].
func (s *Store) Stage(ops []Op) error {
	cs, err := s.resolve(ops)
	if err == nil {
		s.postpone(cs)
	}
	return err
}

// resolve answers the Gets, and returns the changes. Their values are still the caller's.
func (s *Store) resolve(ops []Op) (cs changes, err error) {
	s.batches++
	for i, op := range ops {
		c, changed := cs.byKey[op.Key]
		switch {
		case op.Verb == Get && changed:
			ops[i].Value = slices.Clone(c.value)
		case op.Verb == Get:
			ops[i].Value, err = s.read(op.Key)
		case !changed:
			c, err = s.newChange(op.Key)
		}
		if err != nil {
			return changes{}, fmt.Errorf("%w key %q: %w", ErrRead, op.Key, err)
		}
		if op.Verb != Get {
			c.value = op.newValue()
			c.batch = s.batches
			cs.put(op.Key, c)
		}
	}
	return cs, nil
}

func (op Op) newValue() []byte {
	switch {
	case op.Verb == Delete:
		return nil
	case op.Value == nil:
		return []byte{}
	}
	return op.Value
}

// newChange returns a change that knows what the log has for key. The caller sets its value.
func (s *Store) newChange(key string) (change, error) {
	if c, ok := s.pending.byKey[key]; ok {
		return c, nil
	}
	if e, ok := s.index.entries[key]; ok {
		return change{oldSize: e.size}, nil
	}
	place, err := s.placeOf(key)
	return change{replaced: place, oldSize: place.size()}, err
}

func (s *Store) postpone(cs changes) {
	for key, c := range cs.byKey {
		_, hasEntry := s.index.entries[key]
		mayBeHidden := s.firstHidden() != nil && !isNumbered(key)
		if c.value == nil && c.oldSize == 0 && !hasEntry && !mayBeHidden {
			s.pending.drop(key)
			continue
		}
		c.value = slices.Clone(c.value)
		s.pending.put(key, c)
	}
	s.opts.Counters.Size.Store(s.size())
}
