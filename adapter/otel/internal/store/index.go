package store

import (
	"slices"
	"sort"

	"github.com/tidemark/tidemark/wal"
)

// mark is a position between two records. No field decreases along the log.
type mark struct {
	key   uint64  // earlier items have lower keys, and later ones do not
	total uint64  // bytes in the keys and values of all earlier items
	lsn   wal.LSN // of the next record
}

// run is the items between two marks. Their keys may have gaps, and other records may lie between them.
type run struct{ from, to mark }

func (r run) size() uint64      { return r.to.total - r.from.total }
func (r run) has(n uint64) bool { return r.from.key <= n && n < r.to.key }
func (r run) maxItems() uint64  { return min(r.to.key-r.from.key, uint64(r.to.lsn-r.from.lsn)) }

// entry says where a value is that is not in a run.
type entry struct {
	lsn  wal.LSN
	size uint64 // bytes of key and value
}

// index says which records are live. It does no I/O.
type index struct {
	end     mark  // after the last record
	runs    []run // in order; none is empty
	entries map[string]entry
	size    uint64 // bytes of all runs and entries
}

func newIndex(end mark) *index { return &index{end: end, entries: map[string]entry{}} }

// apply takes in the next record of the log.
func (x *index) apply(r record) {
	x.end = r.after
	if r.kind == snapshotRecord {
		return
	}
	x.dropEntry(r.key)
	x.cut(r.replaced)
	switch r.kind {
	case itemRecord:
		x.addRun(run{r.before(), r.after})
	case valueRecord:
		x.addEntry(r.key, entry{r.before().lsn, r.size()})
	}
}

func (x *index) addEntry(key string, e entry) {
	x.entries[key] = e
	x.size += e.size
}

func (x *index) dropEntry(key string) {
	x.size -= x.entries[key].size
	delete(x.entries, key)
}

// addRun adds r at the end. It joins the last run if no item was between them.
func (x *index) addRun(r run) {
	x.size += r.size()
	if last := len(x.runs) - 1; last >= 0 && x.runs[last].to.total == r.from.total {
		x.runs[last].to = r.to
		return
	}
	x.runs = append(x.runs, r)
}

// cut takes the items of gone out of the runs.
func (x *index) cut(gone run) {
	first := sort.Search(len(x.runs), func(i int) bool { return x.runs[i].to.total > gone.from.total })
	end := first
	kept := make([]run, 0, 2)
	for ; end < len(x.runs) && x.runs[end].from.total < gone.to.total; end++ {
		r := x.runs[end]
		x.size -= min(r.to.total, gone.to.total) - max(r.from.total, gone.from.total)
		if r.from.total < gone.from.total {
			kept = append(kept, run{r.from, gone.from})
		}
		if gone.to.total < r.to.total {
			kept = append(kept, run{gone.to, r.to})
		}
	}
	if end > first {
		x.runs = slices.Replace(x.runs, first, end, kept...)
	}
}

// needs reports whether a live value may be in the records [from, to).
func (x *index) needs(from, to wal.LSN) bool {
	for _, e := range x.entries {
		if from <= e.lsn && e.lsn < to {
			return true
		}
	}
	return slices.ContainsFunc(x.runs, func(r run) bool { return r.from.lsn < to && from < r.to.lsn })
}

// runOf returns the run that may have item n.
func (x *index) runOf(n uint64) (run, bool) {
	i := sort.Search(len(x.runs), func(i int) bool { return x.runs[i].to.key > n })
	if i == len(x.runs) || !x.runs[i].has(n) {
		return run{}, false
	}
	return x.runs[i], true
}
