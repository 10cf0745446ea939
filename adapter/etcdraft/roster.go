package etcdraft

import (
	"fmt"
	"slices"
	"sync"
)

// roster turns the updates of one call of [Groups.Save] into writes.
//
// It puts them roughly in the order in which their storages were opened. That is about the order of the storages
// in memory. In the random order of a map, each pass over a large batch would miss the processor's caches.
type roster struct {
	updates []groupUpdate
	order   []int   // indexes of updates
	clashes []int   // those that have found their place in order taken
	writes  []write // queues point to them, until their joint is done

	// Whether that holds for any of the writes.
	appends  bool // it has entries
	installs bool // it has a snapshot
	waits    bool // its storage has a writer
}

type groupUpdate struct {
	Update
	storage *Storage
}

var rosters = sync.Pool{New: func() any { return new(roster) }}

func (g *Groups) newRoster(updates map[*Storage]Update) (*roster, error) {
	r := rosters.Get().(*roster)
	*r = roster{
		updates: slices.Grow(r.updates[:0], len(updates)),
		order:   slices.Grow(r.order[:0], len(updates))[:len(updates)],
		clashes: r.clashes[:0],
		writes:  slices.Grow(r.writes[:0], len(updates)),
	}
	for s, u := range updates {
		r.updates = append(r.updates, groupUpdate{u, s})
	}
	for i := range r.updates { // in a short loop, the cache misses overlap
		if s := r.updates[i].storage; s == nil || s.groups != g {
			return nil, invalid("Save of a storage that is nil, or not one of these groups")
		}
	}
	r.arrange()
	return r, nil
}

// arrange fills order without a sort. Storages with consecutive serials get consecutive places.
func (r *roster) arrange() {
	const free = -1
	for at := range r.order {
		r.order[at] = free
	}
	for i := range r.updates {
		at := r.updates[i].storage.serial % uint32(len(r.order))
		if r.order[at] == free {
			r.order[at] = i
		} else {
			r.clashes = append(r.clashes, i)
		}
	}
	at := 0
	for _, i := range r.clashes {
		at += slices.Index(r.order[at:], free)
		r.order[at] = i
	}
}

// lockAndPlan locks the storages, makes the writes, and returns at least their size in bytes. The caller
// must call unlock, also after an error. Requires mu of the groups.
func (r *roster) lockAndPlan() (size int64, err error) {
	for i, at := range r.order {
		u := &r.updates[at]
		s := u.storage
		s.mu.Lock()
		r.writes = r.writes[:i+1]
		w := &r.writes[i]
		w.storage = s
		if err := s.planWhole(&w.step, &u.Update); err != nil {
			return 0, fmt.Errorf("group %q: %w", s.home.(*stream).Name(), err)
		}
		r.appends = r.appends || len(w.entries) > 0
		r.installs = r.installs || w.snapshot != nil
		r.waits = r.waits || s.mu.writing
		size += w.size + w.after.metaSize()
	}
	return size, nil
}

// takesRiders reports whether the batch may have riders. Nothing may delay it. It also needs entries: with a
// rider, votes alone would get all the space of KeepFree.
func (r *roster) takesRiders() bool { return r.appends && !r.installs && !r.waits }

func (r *roster) unlock() {
	for i := range r.writes {
		r.writes[i].storage.mu.Unlock()
	}
}

func (r *roster) free() {
	clear(r.updates)
	clear(r.writes)
	rosters.Put(r)
}
