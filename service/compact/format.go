package compact

import (
	"iter"

	"github.com/tidemark/tidemark/wal"
)

// Record is a record of the tail or of a run.
type Record struct {
	// The record took the positions in [First, End) when it was appended. Compaction does not change
	// them.
	First, End uint64

	// Next is End, or higher if compaction has dropped the records that followed. No record has a
	// position in [End, Next).
	Next uint64

	// Data is valid until the next step of the loop. The caller must not change it.
	Data []byte

	cleaned int64 // when it first entered a run, in ms; 0 in the tail
	damaged bool  // it stands for records of the tail that cannot be read
	void    bool  // see Pass.Void
}

// Item is the part of an item that compaction must know.
type Item struct {
	Position  uint64
	Key       []byte // nil: it has none. An empty key is a key
	Tombstone bool   // means nothing without a key
	Transient bool   // it needs no key, and expires like a tombstone
}

// Format reads the caller's records. Its methods may be called concurrently. An error stops the
// compaction or the read, and drops nothing.
type Format interface {
	// Span returns the positions of a record of the tail, as the range [first, end). A record begins
	// at the end of the one before it, or later. Compaction drops a record without positions.
	Span(r wal.Record) (first, end uint64, err error)

	// Items returns an iterator over the items that r still has, in order. A key must stay valid until
	// the next step.
	Items(r Record) iter.Seq2[Item, error]

	// Keep returns the data of r with only the items at the positions that keep accepts. Compaction
	// calls it only if keep accepts some of the items, but not all.
	Keep(r Record, keep func(position uint64) bool) ([]byte, error)
}

// Keyed is the Format in which each record is one item, and its position is its LSN in the tail. The
// function returns the key of a record, or nil if it has none.
type Keyed func(data []byte) (key []byte, tombstone bool)

// Span returns the LSN of r, and the one after it.
func (Keyed) Span(r wal.Record) (first, end uint64, err error) {
	return uint64(r.LSN), uint64(r.LSN) + 1, nil
}

// Items yields the one item of r.
func (k Keyed) Items(r Record) iter.Seq2[Item, error] {
	return func(yield func(Item, error) bool) {
		key, tombstone := k(r.Data)
		yield(Item{Position: r.First, Key: key, Tombstone: tombstone}, nil)
	}
}

// Keep returns r.Data, since one item cannot be divided.
func (Keyed) Keep(r Record, _ func(uint64) bool) ([]byte, error) { return r.Data, nil }
