package aborts

import (
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/entry"
)

// history is a partition in which each entry takes one offset, which is also its LSN.
type history struct {
	entries []entry.Entry
	aborted map[uint64]bool
	reads   int
}

// newHistory lets 20 producers write n entries. Producer 1 has very long transactions. At the end none is open.
func newHistory(random *rand.Rand, n int) *history {
	h := &history{aborted: map[uint64]bool{}}
	var roots Roots
	open := map[uint64][]uint64{}
	for len(h.entries) < n || len(open) > 0 {
		producer, offset := 1+random.Uint64N(20), uint64(len(h.entries))
		goesOn := random.IntN(3) > 0 || producer == 1 && random.IntN(100) > 0
		if offset < uint64(n) && (goesOn || open[producer] == nil) {
			header := entry.Header{Kind: entry.KindRecords, Base: offset, Count: 1, Producer: entry.Producer{ID: producer}, Transaction: 1}
			h.entries = append(h.entries, entry.Entry{Header: header})
			open[producer] = append(open[producer], offset)
		} else if open[producer] != nil {
			m := entry.Marker{Commit: random.IntN(3) == 0, First: open[producer][0]}
			if !m.Commit && random.IntN(4) > 0 { // a leader may put that off
				m.Children = roots.Due()
			}
			e := entry.Mark(entry.Producer{ID: producer}, 1, m)
			e.Base = offset
			h.entries = append(h.entries, e)
			roots = roots.With(offset, e.Header, m)
			for _, at := range open[producer] {
				h.aborted[at] = !m.Commit
			}
			delete(open, producer)
		}
	}
	return h
}

// finderFrom returns the index of a replica that has only the entries from an offset on.
func (h *history) finderFrom(start int) *Finder {
	var roots Roots
	for _, e := range h.entries[start:] {
		if e.Kind == entry.KindMarker {
			roots = roots.With(e.Base, e.Header, e.Marker())
		}
	}
	f := &Finder{Children: func(of entry.Link) ([]entry.Link, error) {
		h.reads++
		if of.LSN < uint64(start) {
			return nil, errors.New("it is trimmed")
		}
		return h.entries[of.LSN].Marker().Children, nil
	}}
	f.Use(roots)
	return f
}

func (h *history) check(t *testing.T, f *Finder, offset int) {
	_, aborted, err := f.Find(h.entries[offset].Header)
	if err != nil || aborted != h.aborted[uint64(offset)] {
		t.Fatalf("offset %d: got aborted %t, error %v", offset, aborted, err)
	}
}

func TestAFinderKnowsExactlyTheAbortedBatches(t *testing.T) {
	for seed := range uint64(10) {
		random := rand.New(rand.NewPCG(seed, 0))
		h := newHistory(random, 5000)
		for _, start := range []int{0, random.IntN(5000)} {
			f := h.finderFrom(start)
			for offset := start; offset < len(h.entries); offset++ {
				h.check(t, f, offset)
			}
			for range 100 {
				h.check(t, f, start+random.IntN(5000-start))
			}
		}
	}
}

func TestTheRootsAndTheReadsOfASearchHardlyGrow(t *testing.T) {
	for _, n := range []int{2000, 20_000, 200_000} {
		h := newHistory(rand.New(rand.NewPCG(1, 0)), n)
		f := h.finderFrom(0)
		require.LessOrEqual(t, len(f.roots), 4*fanOut)
		for offset := 0; offset < n; offset += n / 10 {
			h.reads = 0
			f.Use(f.roots)
			h.check(t, f, offset)
			require.LessOrEqual(t, h.reads, 20, "%d entries", n)
		}
	}
}

func TestAFailedSearchIsNotTakenForACommit(t *testing.T) {
	h := newHistory(rand.New(rand.NewPCG(1, 0)), 2000)
	f := h.finderFrom(0)
	f.Children = func(entry.Link) ([]entry.Link, error) { return nil, errors.New("damage") }
	for range 2 {
		_, _, err := f.Find(h.entries[0].Header)
		require.Error(t, err)
	}
}
