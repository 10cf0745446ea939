package engine

import (
	"encoding/gob"
	"io"
	"maps"
	"slices"

	"github.com/tidemark/tidemark/wal"
)

// Entry is a key with its value.
type Entry struct {
	Key, Value string
	LSN        wal.LSN // of the put
}

// Summary counts the contents of a store.
type Summary struct {
	Keys    int
	Changes uint64  // puts and deletes since the store was created
	Last    wal.LSN // of the last change; snapshots take LSNs too
}

// Table is the state of the machine. It needs no lock, and knows no files.
type Table struct {
	Summary
	Entries map[string]Entry
}

// NewTable returns an empty table.
func NewTable() *Table { return &Table{Entries: map[string]Entry{}} }

// Apply makes a durable change, and returns its LSN. A record of another program stops the machine.
func (t *Table) Apply(lsn wal.LSN, record []byte) wal.LSN {
	op, err := ParseOp(record)
	if err != nil {
		panic(err)
	}
	if op.Kind == Delete {
		delete(t.Entries, op.Key)
	} else {
		t.Entries[op.Key] = Entry{op.Key, op.Value, lsn}
	}
	t.Summary = Summary{Keys: len(t.Entries), Changes: t.Changes + 1, Last: lsn}
	return lsn
}

// Snapshot copies the table. Writers wait for the copy, but not while it is written.
func (t *Table) Snapshot() func(io.Writer) error {
	summary := t.Summary
	entries := slices.AppendSeq(make([]Entry, 0, t.Keys), maps.Values(t.Entries))
	return func(w io.Writer) error {
		out := gob.NewEncoder(w)
		if err := out.Encode(summary); err != nil {
			return err
		}
		for _, e := range entries {
			if err := out.Encode(e); err != nil {
				return err
			}
		}
		return nil
	}
}

// Restore reads a snapshot. The log has verified its checksums.
func (t *Table) Restore(r io.Reader) error {
	in := gob.NewDecoder(r)
	if err := in.Decode(&t.Summary); err != nil {
		return err
	}
	t.Entries = make(map[string]Entry, t.Keys)
	for range t.Keys {
		var e Entry
		if err := in.Decode(&e); err != nil {
			return err
		}
		t.Entries[e.Key] = e
	}
	return nil
}
