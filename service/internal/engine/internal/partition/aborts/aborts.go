// Package aborts is the index of the aborted transactions in a partition. It does no I/O.
//
// The index is inside the log. So it is replicated, checksummed, encrypted and trimmed with the records, and no
// crash can leave it behind them. Its nodes are the markers that abort records. Each begins as a root. Once there
// are 16 roots of one level, the next such marker adopts them, and is a root one level higher:
//
//	level 2                                  ┌───────────────● ◄─ root
//	level 1        ┌─────●       ┌─────●  …  ┘                    ┌─────● ◄─ root
//	level 0    ● ● … ●       ● ● … ●                          ● ● … ●       ● ● ◄─ roots
//
// Only the roots are in memory: about 16 for each power of 16 of the aborts. A link has the highest offset and the
// lowest first offset of its tree. So a search reads only the markers whose trees overlap its range. Those
// follow the records in question, and so they are in the log as long as these records are.
package aborts

import (
	"math"
	"slices"

	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/outcome"
)

const fanOut = 16

// Roots are the markers that no other has adopted, oldest first. They are replaced, never changed.
type Roots []entry.Link

// Due returns the roots that the next marker should adopt, or nil. The highest level goes first, since the lowest
// may be due all the time.
func (roots Roots) Due() []entry.Link {
	var counts [math.MaxUint8 + 1]int
	level := -1
	for _, root := range roots {
		counts[root.Level]++
		if counts[root.Level] == fanOut {
			level = max(level, int(root.Level))
		}
	}
	if level < 0 {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(roots), func(root entry.Link) bool { return int(root.Level) != level })
}

// With returns the roots after the marker with that LSN, header and payload.
//
// A replica that has begun with a snapshot lacks the earlier roots. So a marker may adopt roots that are
// missing here, and may leave others.
func (roots Roots) With(lsn uint64, h entry.Header, m entry.Marker) Roots {
	added, isAbort := outcome.AbortOf(h, m)
	if !isAbort {
		return roots
	}
	added.LSN = lsn
	adopted := make(map[uint64]bool, len(m.Children))
	for _, child := range m.Children {
		added.Lowest = min(added.Lowest, child.Lowest)
		added.Level = max(added.Level, child.Level+1)
		adopted[child.Offset] = true
	}
	next := make(Roots, 0, len(roots)+1)
	for _, root := range roots {
		if !adopted[root.Offset] {
			next = append(next, root)
		}
	}
	return append(next, added)
}

// Presume returns a link for the batches in [first, end) of a transaction whose marker is damaged. They may be
// aborted, so no reader may take them for committed.
func Presume(producer, first, end uint64) entry.Link {
	return entry.Link{Offset: end, Producer: producer, First: first, Lowest: first}
}

// IsPresumed reports whether a link that a Finder has returned is from [Presume].
func IsPresumed(link entry.Link) bool { return link.LSN == 0 }

// window is the number of offsets that one search covers.
const window = 512

// A Finder tells aborted batches from committed ones, by the rule of package outcome. It is
// fastest if it gets them in the order of the log.
type Finder struct {
	Children func(entry.Link) ([]entry.Link, error) // reads that marker

	roots    Roots
	from, to uint64                  // the offsets of the last search
	found    map[uint64][]entry.Link // its results, by producer
}

// Use sets the roots, and forgets the last search.
func (f *Finder) Use(roots Roots) {
	f.roots = roots
	f.to = 0
}

// Find returns the marker that has aborted a batch, and reports whether there is one. The batch
// must be below the last stable offset that goes with the roots.
func (f *Finder) Find(h entry.Header) (marker entry.Link, aborted bool, err error) {
	if h.Kind != entry.KindRecords || outcome.IsSettled(h) || len(f.roots) == 0 {
		return entry.Link{}, false, nil
	}
	if h.Base < f.from || h.Base >= f.to {
		if err := f.search(h.Base); err != nil {
			return entry.Link{}, false, err
		}
	}
	for _, link := range f.found[h.Producer.ID] {
		if !outcome.Covers(link, h) {
			continue
		}
		if !IsPresumed(link) {
			return link, true, nil
		}
		marker = link // unless a readable node has that abort
		aborted = true
	}
	return marker, aborted, nil
}

func (f *Finder) search(from uint64) error {
	if f.found == nil {
		f.found = map[uint64][]entry.Link{}
	}
	clear(f.found)
	f.to = 0
	if err := f.visit(f.roots, from, from+window); err != nil {
		return err
	}
	f.from = from
	f.to = from + window
	return nil
}

// visit notes the aborted ranges in some trees that overlap [from, to).
func (f *Finder) visit(trees []entry.Link, from, to uint64) error {
	for _, link := range trees {
		if link.Offset <= from || link.Lowest >= to {
			continue
		}
		if link.First < to {
			f.found[link.Producer] = append(f.found[link.Producer], link)
		}
		if link.Level == 0 {
			continue
		}
		children, err := f.Children(link)
		if err == nil {
			err = f.visit(children, from, to)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
