package outcome

import (
	"sort"

	"github.com/tidemark/tidemark/service/internal/entry"
)

// A Ledger applies the rule to a stretch of a partition. A marker follows its batches, so that takes two passes: the first
// gives each entry to Note, and the second asks Of. It keeps each abort in memory. The zero value has no entries.
//
// Damage may leave holes in the stretch. A hole may have had the marker of an abort, so a transaction that
// is open there stays undecided, unless one of its own entries follows.
type Ledger struct {
	first, end uint64 // the offsets of the stretch; end is 0 before the first entry

	open     map[uint64]Open         // by producer
	aborts   map[uint64][]entry.Link // by producer, oldest first
	doubtful map[transaction]bool    // these were open at a hole
}

// A transaction needs its producer too. If the meta log has lost commands, their numbers are used again.
type transaction struct{ producer, number uint64 }

func transactionOf(h entry.Header) transaction { return transaction{h.Producer.ID, h.Transaction} }

// Note takes the next entry.
func (l *Ledger) Note(e entry.Entry) {
	if e.Count == 0 {
		return
	}
	if l.end == 0 {
		l.begin(e.Base)
	} else if e.Base > l.end {
		l.noteHole()
	}
	l.end = e.Next()
	if e.Transaction == 0 {
		return
	}

	producer := e.Producer.ID
	delete(l.doubtful, transactionOf(e.Header))
	l.open[producer] = l.open[producer].After(e.Header)
	if l.open[producer] == (Open{}) {
		delete(l.open, producer)
	}
	if abort, ok := AbortOf(e.Header, e.Marker()); ok {
		l.aborts[producer] = append(l.aborts[producer], abort)
	}
}

func (l *Ledger) begin(offset uint64) {
	l.first = offset
	l.open = map[uint64]Open{}
	l.aborts = map[uint64][]entry.Link{}
	l.doubtful = map[transaction]bool{}
}

func (l *Ledger) noteHole() {
	for producer, open := range l.open {
		l.doubtful[transaction{producer, open.Number}] = true
	}
}

// Of returns the outcome of a batch. The batch of a transaction is undecided if it is outside the stretch, as
// happens if a running server appends or trims between the passes.
func (l *Ledger) Of(h entry.Header) Outcome {
	open, isOpen := l.open[h.Producer.ID]
	switch {
	case IsSettled(h):
		return Committed
	case l.isAborted(h):
		return Aborted
	case isOpen && open.First <= h.Base:
		return Undecided
	case l.doubtful[transactionOf(h)] || h.Base < l.first || h.Base >= l.end:
		return Undecided
	}
	return Committed
}

func (l *Ledger) isAborted(h entry.Header) bool {
	aborts := l.aborts[h.Producer.ID]
	next := sort.Search(len(aborts), func(i int) bool { return aborts[i].Offset > h.Base })
	return next < len(aborts) && Covers(aborts[next], h)
}
