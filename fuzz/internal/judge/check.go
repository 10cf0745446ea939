package judge

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/wal"
)

// Ending is the way in which the use of a log has ended.
type Ending int

const (
	ProcessEnded Ending = iota // by a kill or after Close: the page cache is kept
	PowerCut                   // the page cache is lost
)

// Check reads all of a log that was just opened. It returns an error if the ending cannot have left
// these contents. Otherwise the model continues with them.
func (m *Model) Check(l *wal.Log, ending Ending) error {
	v, err := read(l)
	if err != nil {
		return fmt.Errorf("read: %w", err)
	}
	return m.check(v, ending)
}

func (m *Model) check(v view, ending Ending) error {
	found, err := v.state()
	if err != nil {
		return err
	}
	found.meta, err = m.match(found, v.Meta, ending)
	if err != nil {
		return fmt.Errorf("a crash cannot have left this log: %w\n%s", err, m.describe(v))
	}
	m.count(found)
	m.Begin(found)
	return nil
}

// match returns an error if the ending cannot have left found. It returns the operation that set the
// meta. It first assumes that no barrier since the base has happened, then that one has, and so on.
func (m *Model) match(found State, meta []byte, ending Ending) (ID, error) {
	rest := slices.DeleteFunc(slices.Clone(m.ops), func(e *entry) bool { return e.Kind == Close })
	s := m.base
	why := "" // the earlier assumptions have failed
	for {
		next := untilBarrier(rest)
		id, err := s.allow(found, meta, rest[:next], ending)
		if i := slices.IndexFunc(rest[next:], ending.mustKeep); i >= 0 {
			err = fmt.Errorf("%v was acknowledged, but the earlier %v did not happen", rest[next+i], rest[next])
		}
		if err == nil {
			return id, nil
		}
		if next == len(rest) {
			return 0, fmt.Errorf("%s%w", why, err)
		}
		why += fmt.Sprintf("%v\nor, if %v happened: ", err, rest[next])
		s, err = s.after(placedAsIn(found, rest[:next]), rest[next])
		if err != nil {
			return 0, fmt.Errorf("%s%w", why, err)
		}
		rest = rest[next+1:]
	}
}

// untilBarrier returns the number of operations before the first barrier that was not refused.
func untilBarrier(ops []*entry) int {
	for i, e := range ops {
		if e.Kind.IsBarrier() && e.fate != refused {
			return i
		}
	}
	return len(ops)
}

// mustKeep reports whether the operation must be in the log after this ending.
func (ending Ending) mustKeep(e *entry) bool {
	return e.fate == durable || e.fate == handed && ending == ProcessEnded
}

// placedAsIn returns a copy of ops. An append that has reported no LSN gets the one that it has in
// found, if it is there.
func placedAsIn(found State, ops []*entry) []*entry {
	ops = slices.Clone(ops)
	for i, e := range ops {
		if !e.lacksLSN() {
			continue
		}
		if at := slices.Index(found.records, Rec{e.ID, 0, e.N}); at >= 0 {
			placed := *e
			placed.first = found.first + wal.LSN(at)
			ops[i] = &placed
		}
	}
	return ops
}

// count counts the records that were not acknowledged as durable.
func (m *Model) count(found State) {
	there := map[ID]bool{}
	for _, r := range found.records {
		there[r.ID] = true
	}
	for _, e := range m.ops {
		switch {
		case e.N == 0 || e.fate == refused || e.fate == durable:
		case there[e.ID]:
			m.Found += e.N
		case e.first == 0 || e.first > found.Last():
			m.Lost += e.N
			if e.fate == late {
				m.Gone += e.N
			}
		}
	}
}

// describe returns details for an error: the log that was found, and the last operations.
func (m *Model) describe(v view) string {
	var s strings.Builder
	fmt.Fprintf(&s,
		"found LSN %d to %d, meta %.25q; before that %d to %d, meta of operation %x, and then %d operations; the last ones:",
		v.First, v.Last(), v.Meta, m.base.first, m.base.Last(), uint64(m.base.meta), len(m.ops))
	for _, e := range m.ops[max(0, len(m.ops)-40):] {
		fmt.Fprintf(&s, "\n  %v: called at line %d, LSN %d at line %d, %v", e, e.called, e.first, e.placed, e.fate)
	}
	return s.String()
}
