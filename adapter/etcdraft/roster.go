package etcdraft

import (
	"fmt"
	"slices"
	"sync"
)

// roster turns the updates of one call of [Groups.Save] into writes.
//
// It sorts them in the order in which their storages were opened. That is about the order of the storages
// in memory. In the random order of a map, each pass over a large batch would miss the processor's caches.
type roster struct {
	updates []groupUpdate
	order   []uint64 // the serial of a storage in the high half, and an index of updates in the low one
	writes  []write  // queues point to them, until their joint is done
}

type groupUpdate struct {
	Update
	storage *Storage
}

var rosters = sync.Pool{New: func() any { return new(roster) }}

func (g *Groups) newRoster(updates map[*Storage]Update) (*roster, error) {
	r := rosters.Get().(*roster)
	r.updates = slices.Grow(r.updates[:0], len(updates))
	r.order = slices.Grow(r.order[:0], len(updates))
	r.writes = slices.Grow(r.writes[:0], len(updates))
	for s, u := range updates {
		r.updates = append(r.updates, groupUpdate{u, s})
	}
	for i := range r.updates { // in a short loop, the cache misses overlap
		s := r.updates[i].storage
		if !g.has(s) {
			return nil, invalid("Save of a storage that is nil, or not one of these groups")
		}
		r.order = append(r.order, uint64(s.serial)<<32|uint64(i))
	}
	slices.Sort(r.order)
	return r, nil
}

// lockAndPlan locks the storages, makes the writes, and returns at least their size in bytes. The caller
// must call unlock, also after an error. Requires mu of the groups.
func (r *roster) lockAndPlan() (size int64, err error) {
	for i, key := range r.order {
		u := &r.updates[uint32(key)]
		s := u.storage
		s.mu.Lock()
		r.writes = r.writes[:i+1]
		w := &r.writes[i]
		w.storage = s
		w.step, err = s.planWhole(u.Update)
		if err != nil {
			return 0, fmt.Errorf("group %q: %w", s.home.(*stream).Name(), err)
		}
		size += w.size + w.after.metaSize()
	}
	return size, nil
}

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
