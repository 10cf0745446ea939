package judge

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/tidemark/tidemark/wal"
)

// allow returns an error if a log that was s cannot be found after ops. It returns the operation
// that set the meta that was found. Any barrier in ops was refused.
func (s State) allow(found State, foundMeta []byte, ops []*entry, ending Ending) (ID, error) {
	if err := s.allowFirst(found.first, ops); err != nil {
		return 0, err
	}
	if found.Last() < s.Last() {
		return 0, fmt.Errorf("it ends at LSN %d, but LSN %d was durable", found.Last(), s.Last())
	}
	for lsn := max(s.first, found.first); lsn <= s.Last(); lsn++ {
		if is, was := found.records[lsn-found.first], s.records[lsn-s.first]; is != was {
			return 0, fmt.Errorf("LSN %d is record %v, want %v", lsn, is, was)
		}
	}
	at, err := s.match(found, ops)
	if err != nil {
		return 0, err
	}
	for _, e := range ops {
		if ending.mustKeep(e) && e.N > 0 && at[e.ID] == 0 && e.first+wal.LSN(e.N) > found.first {
			return 0, fmt.Errorf("%v was acknowledged at LSN %d, and is lost", e, e.first)
		}
	}
	if err := ordered(ops, at); err != nil {
		return 0, err
	}
	return s.allowMeta(found, foundMeta, ops, at)
}

// allowFirst returns an error unless first is from the last truncation that returned, or from a
// later one that was running.
func (s State) allowFirst(first wal.LSN, ops []*entry) error {
	least := s.first
	for _, e := range ops {
		if e.Kind == Front && e.fate == durable {
			least = max(least, e.Arg)
		}
	}
	if first == least {
		return nil
	}
	for _, e := range ops {
		if e.Kind == Front && e.fate <= late && e.Arg == first && first > least {
			return nil
		}
	}
	return fmt.Errorf("the first LSN is %d, want %d", first, least)
}

// match returns the LSN at which each operation begins, for the records after s. Each record must
// belong to one of ops. The operation must be there once, as a whole, and at the LSN that the log
// returned.
func (s State) match(found State, ops []*entry) (at map[ID]wal.LSN, err error) {
	byID := map[ID]*entry{}
	for _, e := range ops {
		byID[e.ID] = e
	}
	at = map[ID]wal.LSN{}
	lsn := max(s.Last()+1, found.first)
	for lsn <= found.Last() {
		r := found.records[lsn-found.first]
		e := byID[r.ID]
		begins := lsn - wal.LSN(r.I)
		switch {
		case e == nil:
			return nil, fmt.Errorf("LSN %d is record %v, which nobody appended, or which a truncation dropped", lsn, r)
		case e.fate == refused:
			return nil, fmt.Errorf("LSN %d belongs to %v, which was refused", lsn, e)
		case at[r.ID] != 0:
			return nil, fmt.Errorf("LSN %d belongs to %v, which is at LSN %d as well", lsn, e, at[r.ID])
		case r.N != e.N, r.I != 0 && lsn != found.first, wal.LSN(r.I) >= lsn, begins <= s.Last():
			return nil, fmt.Errorf("LSN %d is record %v, and not the first of %v", lsn, r, e)
		case e.first != 0 && e.first != begins:
			return nil, fmt.Errorf("%v is at LSN %d, and was said to be at %d", e, begins, e.first)
		}
		at[r.ID] = begins
		for i := r.I; i < r.N; i, lsn = i+1, lsn+1 {
			if lsn > found.Last() || found.records[lsn-found.first] != (Rec{r.ID, i, r.N}) {
				return nil, fmt.Errorf("LSN %d is not record %d of %v, of which others are there", lsn, i, e)
			}
		}
	}
	for _, e := range ops { // operations whose records a truncation dropped
		if e.fate != refused && e.N > 0 && e.first != 0 && e.first+wal.LSN(e.N) <= found.first {
			at[e.ID] = e.first
		}
	}
	return at, nil
}

// byPlace returns the operations that are in at, sorted by LSN.
func byPlace(ops []*entry, at map[ID]wal.LSN) []*entry {
	var placed []*entry
	for _, e := range ops {
		if at[e.ID] != 0 {
			placed = append(placed, e)
		}
	}
	slices.SortFunc(placed, func(a, b *entry) int { return cmp.Compare(at[a.ID], at[b.ID]) })
	return placed
}

// ordered returns an error if an operation comes before another one that already had its LSN when
// the first was called.
func ordered(ops []*entry, at map[ID]wal.LSN) error {
	var newest *entry // the last one called, of those with lower LSNs
	for _, e := range byPlace(ops, at) {
		if newest != nil && e.placed != 0 && e.placed < newest.called {
			return fmt.Errorf("%v is at LSN %d, before %v at %d, which had returned when it was called",
				newest, at[newest.ID], e, at[e.ID])
		}
		if newest == nil || e.called > newest.called {
			newest = e
		}
	}
	return nil
}

// allowMeta returns an error unless the meta is from the last operation in the log that set one.
func (s State) allowMeta(found State, foundMeta []byte, ops []*entry, at map[ID]wal.LSN) (ID, error) {
	id, first := s.meta, wal.LSN(0)
	known := s.Last() // the operations of all LSNs up to here are known
	for _, e := range byPlace(ops, at) {
		if at[e.ID] == known+1 {
			known += wal.LSN(e.N)
		}
		if e.Kind.setsMeta() {
			id, first = e.ID, at[e.ID]
		}
	}
	if same(foundMeta, id) {
		return id, nil
	}
	if known+1 < found.first && first < found.first { // a truncation dropped records of unknown operations
		for _, e := range ops {
			if e.Kind.setsMeta() && e.fate <= late && e.first == 0 && same(foundMeta, e.ID) {
				return e.ID, nil
			}
		}
	}
	return 0, fmt.Errorf("the meta is %.40q, want that of operation %x", foundMeta, uint64(id))
}

// same reports whether b is the meta of that operation. Operation 0 has a nil meta.
func same(b []byte, id ID) bool {
	if id == 0 {
		return b == nil
	}
	return bytes.Equal(b, meta(id))
}
