package kill

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// id names a record: its writer, and the number of records that the writer had before it.
type id struct{ writer, n uint32 }

// sighting says that the server has named this offset for this record.
type sighting struct {
	offset uint64
	id     id
}

// history is all that the clients have learned.
type history struct {
	log   []id         // by offset; each record was read after a kill that followed its append
	acked [][]sighting // by writer
	seen  [][]sighting // by tail, which read the records as they came
}

// faults counts broken promises.
type faults struct {
	lost       int // acknowledged records that are not at their offset
	duplicates int // records that are in the log more than once
	reordered  int // records that follow a later record of their writer
	reused     int // offsets that a tail has read, and that now have another record or none
	skipped    int // places where a tail has skipped or repeated an offset
}

func (h *history) check() (f faults) {
	stored := make(map[id]bool, len(h.log))
	newest := make(map[uint32]uint32)
	for _, r := range h.log {
		if stored[r] {
			f.duplicates++
		} else if r.n < newest[r.writer] {
			f.reordered++
		}
		stored[r], newest[r.writer] = true, max(newest[r.writer], r.n)
	}
	for _, acked := range h.acked {
		f.lost += h.missing(acked)
	}
	for _, seen := range h.seen {
		f.reused += h.missing(seen)
		next := uint64(0)
		for _, s := range seen {
			if s.offset != next {
				f.skipped++
			}
			next = s.offset + 1
		}
	}
	return f
}

func (h *history) missing(sightings []sighting) (n int) {
	for _, s := range sightings {
		if s.offset >= uint64(len(h.log)) || h.log[s.offset] != s.id {
			n++
		}
	}
	return n
}

func TestCheckerFindsEachFault(t *testing.T) {
	a0, a1, b0 := id{0, 0}, id{0, 1}, id{1, 0}
	first := [][]sighting{{{0, a0}, {1, a1}}}
	for name, c := range map[string]struct {
		history
		want faults
	}{
		"none":             {history{[]id{a0, a1, b0}, first, first}, faults{}},
		"lost at the end":  {history{log: []id{a0}, acked: first}, faults{lost: 1}},
		"lost, replaced":   {history{log: []id{a0, b0, a1}, acked: first}, faults{lost: 1}},
		"duplicate":        {history{log: []id{a0, a1, a0}, acked: first}, faults{duplicates: 1}},
		"order":            {history{log: []id{a1, b0, a0}}, faults{reordered: 1}},
		"offset used anew": {history{log: []id{a0, b0}, seen: first}, faults{reused: 1}},
		"tail skips":       {history{log: []id{a0, a1}, seen: [][]sighting{{{1, a1}}}}, faults{skipped: 1}},
		"tail repeats":     {history{log: []id{a0}, seen: [][]sighting{{{0, a0}, {0, a0}}}}, faults{skipped: 1}},
	} {
		require.Equal(t, c.want, c.check(), name)
	}
}
