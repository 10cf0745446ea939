// Package outcome has the rule that says which records of a partition are committed. It does no I/O.
//
// The first line that fits a batch gives its outcome:
//
//  1. It is in no transaction, or it is compacted: committed. See [IsSettled].
//  2. The marker of an abort covers it: aborted. See [AbortOf] and [Covers].
//  3. Its transaction is open: undecided. See [Open].
//  4. Otherwise it is committed.
//
// So a commit needs no marker. Compaction drops those markers, and a backup may have copied the batch before that. A restored
// partition then has the batch, and after it compacted entries without the marker, all in its write-ahead log.
//
// A running partition keeps the aborts in an index, and its readers stop before the first open transaction. That serves
// Kafka's Fetch, the other readers, compaction and a restore. Code that has only the entries uses a [Ledger].
package outcome

import "github.com/tidemark/tidemark/service/internal/entry"

// An Outcome says whether the records of a batch count.
type Outcome int

const (
	Committed Outcome = iota
	Aborted
	Undecided // its transaction is open, or its marker may be among entries that are missing
)

// IsSettled reports whether a reader can take an entry as it is. Compaction keeps only committed batches, so no abort
// applies to a compacted one. Nor does a compacted marker mean that the batches just before it are aborted.
func IsSettled(h entry.Header) bool { return h.Transaction == 0 || h.Compacted }

// AbortOf returns the range that an entry aborts, without an LSN. m is the entry's [entry.Entry.Marker].
// It reports false unless the entry is the marker of an abort, and the transaction has records in the partition.
func AbortOf(h entry.Header, m entry.Marker) (entry.Link, bool) {
	if h.Kind != entry.KindMarker || m.Commit || m.First == h.Base {
		return entry.Link{}, false
	}
	return entry.Link{Offset: h.Base, Producer: h.Producer.ID, First: m.First, Lowest: m.First}, true
}

// Covers reports whether an abort applies to a batch that is not settled. In a restored partition, the marker
// of that abort may be compacted.
func Covers(abort entry.Link, h entry.Header) bool {
	return abort.Producer == h.Producer.ID && abort.First <= h.Base && h.Base < abort.Offset
}

// Open is a transaction that has records in a partition, and has not ended there. The zero value is none.
type Open struct {
	Producer entry.Producer // without a sequence
	Number   uint64
	First    uint64 // the offset of its first record
}

// After returns the open transaction of a producer after an entry of that producer. A marker ends a transaction.
// A compacted batch or a later transaction ends it too: they show that compaction has dropped its marker.
func (o Open) After(h entry.Header) Open {
	switch {
	case h.Transaction == 0:
		return o
	case h.Kind == entry.KindMarker || h.Compacted:
		return Open{}
	case h.Transaction == o.Number:
		return o
	}
	return Open{Producer: entry.Producer{ID: h.Producer.ID, Epoch: h.Producer.Epoch}, Number: h.Transaction, First: h.Base}
}
