package store

import (
	"cmp"
	"errors"
	"iter"
	"maps"
	"slices"
	"strconv"

	"github.com/tidemark/tidemark/wal"
)

// maxFound bounds Store.found.
const maxFound = 1 << 14

// Walk calls visit for each key, until it returns an error. The items come last, and the other keys in byte order.
func (s *Store) Walk(visit func(key string, value []byte) error) error {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(s.index.entries)), maps.Keys(s.pending.byKey))
	slices.Sort(keys)
	if err := s.walkKeys(slices.Compact(keys), visit); err != nil {
		return err
	}
	return s.walkRuns(s.index.end.lsn, func(key string, value []byte) error {
		if _, changed := s.pending.byKey[key]; changed {
			return nil
		}
		return visit(key, value)
	})
}

// Numbers returns the numbered keys in the log in ascending order. It does no I/O, so it may add unused keys between them.
func (s *Store) Numbers() iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		runs := slices.Clone(s.index.runs)
		for key := range s.index.entries {
			n, numbered := Number(key)
			if _, inRun := s.index.runOf(n); numbered && !inRun {
				runs = append(runs, run{mark{key: n}, mark{key: n + 1}})
			}
		}
		slices.SortFunc(runs, func(a, b run) int { return cmp.Compare(a.from.key, b.from.key) })
		for _, r := range runs {
			for n := r.from.key; n < r.to.key; n++ {
				if !yield(n) {
					return
				}
			}
		}
	}
}

// NextNumber returns a number above all numbered keys in the log.
func (s *Store) NextNumber() uint64 { return s.index.end.key }

func (s *Store) walkKeys(keys []string, visit func(key string, value []byte) error) error {
	for _, key := range keys {
		value, err := s.read(key)
		if value != nil {
			err = visit(key, value)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// walkRuns visits all items of the runs that begin before end. visit may write the keys that it has seen.
func (s *Store) walkRuns(end wal.LSN, visit func(key string, value []byte) error) error {
	for _, r := range slices.Clone(s.index.runs) {
		for n := r.from.key; n < r.to.key && r.from.lsn < end; {
			value, place, err := s.search(n)
			if value != nil {
				err = visit(strconv.FormatUint(n, 10), value)
			}
			if err != nil {
				return err
			}
			if place == (run{}) { // visit has moved the last item of r, so the run is gone
				break
			}
			n = place.to.key
		}
	}
	return nil
}

// read returns a copy of the value, or nil if there is none or it is damaged.
func (s *Store) read(key string) ([]byte, error) {
	if c, ok := s.pending.byKey[key]; ok {
		return slices.Clone(c.value), nil
	}
	if e, ok := s.index.entries[key]; ok {
		r, sound, err := s.firstSound(e.lsn, e.lsn+1)
		if err == nil && !sound {
			s.reportLoss(1, e.lsn, e.lsn+1)
			s.index.dropEntry(key)
		}
		return slices.Clone(r.value), err
	}
	n, ok := Number(key)
	if !ok {
		return nil, nil
	}
	value, _, err := s.search(n)
	return value, err
}

// placeOf returns the place of the item with that key, or the zero run.
func (s *Store) placeOf(key string) (run, error) {
	n, numbered := Number(key)
	if _, inRun := s.index.runOf(n); !numbered || !inRun {
		return run{}, nil
	}
	if place, ok := s.found[n]; ok {
		delete(s.found, n)
		return place, nil
	}
	value, place, err := s.search(n)
	if value == nil {
		return run{}, err
	}
	return place, nil
}

// search returns a copy of item n, and its place. If n is in a run but has no sound item, the place is the gap around it.
//
// A queue asks for the item after the last one. So the search first reads the next few records. Then it doubles
// its steps, and ends as a binary search.
func (s *Store) search(n uint64) (value []byte, place run, err error) {
	place, ok := s.index.runOf(n)
	if !ok {
		return nil, run{}, nil
	}
	if s.gap.has(n) {
		return nil, s.gap, nil
	}
	if s.cursor.lsn > place.from.lsn && s.cursor.key <= n {
		place.from = s.cursor
	}
	for step, end := 0, place.to.lsn; place.from.lsn < end; step++ {
		probe := place.from.lsn + min((end-place.from.lsn)/2, wal.LSN(1)<<min(step, 63)>>8)
		r, sound, err := s.firstSound(probe, end)
		switch {
		case err != nil:
			return nil, run{}, err
		case !sound:
			end = probe
		case r.after.key <= n:
			place.from = r.after
		case r.before().key > n:
			place.to = r.before()
			end = probe
		default:
			place = run{r.before(), r.after}
			s.remember(n, place)
			return slices.Clone(r.value), place, nil
		}
	}
	if place.size() > 0 { // the stamps on both sides prove that items were here
		s.reportLoss(place.maxItems(), place.from.lsn, place.to.lsn)
		s.index.cut(place)
		s.untilReclaim -= int64(place.size())
	}
	s.gap = place
	return nil, place, nil
}

func (s *Store) remember(n uint64, place run) {
	if len(s.found) >= maxFound {
		clear(s.found)
	}
	s.found[n] = place
	s.cursor = place.to
}

// firstSound returns the first undamaged record in [lsn, end). Its value is valid until the next call.
func (s *Store) firstSound(lsn, end wal.LSN) (r record, ok bool, err error) {
	for lsn < end {
		data, err := s.readRecord(lsn)
		if damage, ok := errors.AsType[*wal.CorruptError](err); ok {
			lsn = max(damage.Next, lsn+1)
			continue
		}
		if err != nil {
			return record{}, false, err
		}
		r, err := decodeRecord(lsn, data)
		if err != nil && s.log.Meta() != nil { // the meta is ours, so another program has appended this record
			lsn++
			continue
		}
		return r, err == nil, err
	}
	return record{}, false, nil
}

func (s *Store) readRecord(lsn wal.LSN) (data []byte, err error) {
	switch {
	case s.reader == nil:
		s.reader, err = s.log.NewReader(lsn)
	case s.readerNext != lsn:
		err = s.reader.Seek(lsn)
	}
	if err != nil || !s.reader.Next() { // a reader also stops at damage that costs no record
		s.readerNext = 0
		return s.log.Read(lsn, nil)
	}
	s.readerNext = lsn + 1
	return s.reader.Record().Data, nil
}
