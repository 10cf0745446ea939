package store

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strconv"

	"github.com/tidemark/tidemark/wal"
)

// maxFound bounds Store.found.
const maxFound = 1 << 14

// Walk calls visit for each key, until it returns an error. The items come last, and the other keys in byte order.
func (s *Store) Walk(visit func(key string, value []byte) error) error {
	if hidden := s.firstHidden(); hidden != nil { // it may have any key
		return hidden
	}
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

// Span is the numbered keys [From, To).
type Span struct{ From, To uint64 }

// Numbers returns the numbered keys below end, in ascending order. It reads only until a span has its first value. So a
// span may have unused keys after that. Numbers leaves out the values that it could not read, and err says why.
func (s *Store) Numbers(end uint64) (spans []Span, err error) {
	var stored []Span
	for _, r := range s.index.runs {
		stored = append(stored, Span{r.from.key, r.to.key})
	}
	for key := range s.index.entries {
		n, numbered := Number(key)
		if _, inRun := s.index.runOf(n); numbered && !inRun {
			stored = append(stored, Span{n, n + 1})
		}
	}
	slices.SortFunc(stored, func(a, b Span) int { return cmp.Compare(a.From, b.From) })
	for _, span := range stored {
		span.To = min(span.To, end)
		for ; span.From < span.To; span.From++ {
			value, failed := s.read(strconv.FormatUint(span.From, 10))
			if value != nil {
				spans = append(spans, span)
				break
			}
			if u, ok := errors.AsType[*Unreadable](failed); ok && u.place.has(span.From) {
				span.From = u.place.to.key - 1
			}
			err = cmp.Or(err, failed)
		}
	}
	return spans, err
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
		return s.readEntry(key, e)
	}
	n, ok := Number(key)
	if !ok {
		return nil, nil
	}
	value, _, err := s.search(n)
	return value, err
}

func (s *Store) readEntry(key string, e entry) ([]byte, error) {
	p, err := s.firstSound(e.lsn, e.lsn+1, mayBeLocal)
	switch {
	case err != nil:
		return nil, err
	case p.passed.err != nil:
		return nil, s.noteUnreadable(run{mark{lsn: e.lsn}, mark{lsn: e.lsn + 1}}, 1, p.passed)
	case !p.found:
		s.reportLoss(1, e.lsn, e.lsn+1)
		s.index.dropEntry(key)
	}
	s.noteReadable(e.lsn, e.lsn+1)
	return slices.Clone(p.value), nil
}

// placeOf returns the place of the item with that key, or the zero run.
func (s *Store) placeOf(key string) (run, error) {
	n, numbered := Number(key)
	if !numbered {
		return run{}, nil
	}
	if _, inRun := s.index.runOf(n); !inRun {
		return run{}, s.lastingError(n)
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
// If a record in that gap cannot be read, the error is an [Unreadable].
//
// A queue asks for the item after the last one. So the search first reads the next few records. Then it doubles
// its steps, and ends as a binary search.
func (s *Store) search(n uint64) (value []byte, place run, err error) {
	if err := s.lastingError(n); err != nil {
		return nil, run{}, err
	}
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
	var failed failure // within place
	for step, end := 0, place.to.lsn; place.from.lsn < end; step++ {
		at := place.from.lsn + min((end-place.from.lsn)/2, wal.LSN(1)<<min(step, 63)>>8)
		p, err := s.firstSound(at, end, mayBeLocal)
		switch {
		case err != nil:
			return nil, run{}, err
		case !p.found:
			end = at
			failed = p.passed.or(failed)
		case p.after.key <= n:
			place.from = p.after
		case p.before().key > n:
			place.to = p.before()
			end = at
			failed = p.passed
		default:
			place = run{p.before(), p.after}
			s.remember(n, place)
			return slices.Clone(p.value), place, nil
		}
	}
	if place.size() > 0 && failed.err != nil {
		return nil, run{}, s.noteUnreadable(place, place.maxItems(), failed)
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
	s.noteReadable(place.from.lsn, place.to.lsn)
}

// probe is the result of firstSound.
type probe struct {
	record // its value is valid until the next probe
	found  bool
	passed failure // the first read before the record that has failed
}

// failure is a read that has failed for another reason than damage. The zero value is none.
type failure struct {
	lsn wal.LSN
	err error
}

func (f failure) or(other failure) failure {
	if f.err == nil {
		return other
	}
	return f
}

// firstSound looks for the first record in [lsn, end) that it can read. It passes damage, and the errors that passes accepts.
func (s *Store) firstSound(lsn, end wal.LSN, passes func(error) bool) (p probe, err error) {
	for lsn < end {
		data, err := s.readRecord(lsn)
		if damage, ok := errors.AsType[*wal.CorruptError](err); ok {
			lsn = max(damage.Next, lsn+1)
			continue
		}
		if err != nil && !passes(err) {
			return probe{}, err
		}
		if err != nil {
			p.passed = p.passed.or(failure{lsn, err})
			lsn++
			if bad, ok := errors.AsType[*wal.UnreadableError](err); ok {
				lsn = max(bad.Next, lsn)
			}
			continue
		}
		p.record, err = decodeRecord(lsn, data)
		if err != nil && s.log.Meta() != nil { // the meta is ours, so another program has appended this record
			lsn++
			continue
		}
		p.found = err == nil
		return p, err
	}
	return p, nil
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
