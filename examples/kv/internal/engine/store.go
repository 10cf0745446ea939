// Package engine is the storage engine of the command kv: a map that package wal/machine makes durable.
//
//	store.go       put, delete, get and scan
//	table.go       the map, and the three methods that the machine calls
//	op.go          a change as a record
//	power_test.go  the crash test
//
// The machine orders the changes, shares their syncs, takes snapshots, truncates the log, and recovers.
package engine

import (
	"context"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/machine"
)

// Store is a durable map. Its methods are safe for concurrent use. Save, Log and Close are those of the machine.
type Store struct {
	*machine.Machine[*Table, wal.LSN]
}

// Open recovers the store whose log is in dir, or creates it.
func Open(dir string, o *machine.Options) (Store, error) {
	m, err := machine.Open(dir, NewTable, o)
	return Store{m}, err
}

// Put sets key to value. It returns the LSN of the change once that is durable.
func (s Store) Put(ctx context.Context, key, value string) (wal.LSN, error) {
	return s.Do(ctx, Op{Put, key, value}.Record())
}

// Delete deletes key, and returns once that is durable. It works on a full disk too.
func (s Store) Delete(ctx context.Context, key string) error {
	_, err := s.Shrink(ctx, Op{Kind: Delete, Key: key}.Record())
	return err
}

// Get returns the entry of key, or false if there is none.
func (s Store) Get(key string) (e Entry, ok bool, err error) {
	err = s.View(func(t *Table) { e, ok = t.Entries[key] })
	return e, ok, err
}

// Scan returns the entries from that key on. It sorts them at each call: an engine that scans often would keep a tree.
func (s Store) Scan(from string) (entries []Entry, err error) {
	err = s.View(func(t *Table) {
		for key, e := range t.Entries {
			if key >= from {
				entries = append(entries, e)
			}
		}
	})
	slices.SortFunc(entries, func(a, b Entry) int { return strings.Compare(a.Key, b.Key) })
	return entries, err
}

// Summary counts the contents as they are now.
func (s Store) Summary() (summary Summary, err error) {
	err = s.View(func(t *Table) { summary = t.Summary })
	return summary, err
}
