package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"sync"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
)

// ErrNoKey is the error of Get for a key that has no value.
var ErrNoKey = errors.New("no such key")

// DB keeps its newest writes in a memtable and in the journal, and the older ones in tables. It is safe for concurrent use.
//
// If the journal loses a write that it has accepted, as on a full disk, all later writes fail. Close the DB then, and open it again.
type DB struct {
	fs      files.FS
	dir     string
	lock    io.Closer
	journal *wal.Log

	flushing sync.Mutex // one flush at a time

	mu       sync.RWMutex
	memtable map[string]string
	frozen   map[string]string // the writes that a flush is saving, or has failed to save
	tables   []wal.LSN         // the last LSN in each table, oldest first
	applied  wal.LSN           // of the newest write
}

// Open opens or creates the database in dir. fsys is files.OS(), or a simulated disk in a test.
func Open(fsys files.FS, dir string) (*DB, error) {
	if err := fsys.MkdirAll(dir, 0o700); err != nil { // wal.Open makes that name durable
		return nil, err
	}
	lock, err := fsys.Lock(filepath.Join(dir, "LOCK")) // no other process may add a table from here on
	if err != nil {
		return nil, err
	}
	db := &DB{fs: fsys, dir: dir, lock: lock, memtable: map[string]string{}, frozen: map[string]string{}}
	if err := db.load(); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return db, nil
}

// load finds the tables, opens the journal, and replays the writes that no table has.
func (db *DB) load() (err error) {
	db.tables, err = findTables(db.fs, db.dir)
	if err != nil {
		return err
	}
	if len(db.tables) > 0 {
		db.applied = slices.Max(db.tables)
	}
	db.journal, err = wal.Open(filepath.Join(db.dir, "journal"), &wal.Options{
		FS:         wal.NewFS(db.fs),
		Sync:       wal.SyncNone,   // each write chooses
		CoveredLSN: db.applied,     // after a power loss, the tables may be ahead of the journal
		MustExist:  db.applied > 0, // tables without their journal are an error
	})
	if err != nil {
		return err
	}
	if err := db.replay(); err != nil {
		return errors.Join(err, db.journal.Close())
	}
	return nil
}

func (db *DB) replay() error {
	for r, err := range db.journal.Records(db.applied + 1) {
		if err != nil {
			return err
		}
		size, n := binary.Uvarint(r.Data)
		if n <= 0 || size > uint64(len(r.Data)-n) {
			return fmt.Errorf("record %d of the journal does not begin with a key", r.LSN)
		}
		key, value := r.Data[n:][:size], r.Data[n:][size:]
		db.memtable[string(key)] = string(value)
		db.applied = r.LSN
	}
	return nil
}

// Close makes all writes durable, and unlocks the directory.
func (db *DB) Close() error { return errors.Join(db.journal.Close(), db.lock.Close()) }

// WriteOptions are the choices for one write.
type WriteOptions struct {
	// NoSync lets the write return before the sync. It then survives a killed process, but a power loss may take it.
	NoSync bool
}

// Put sets the value of key. By default it returns once that write and all earlier ones are durable.
func (db *DB) Put(ctx context.Context, key, value string, o WriteOptions) error {
	keySize := binary.AppendUvarint(nil, uint64(len(key)))
	db.mu.Lock()
	p, err := db.journal.AppendContext(ctx, db.applied+1, keySize, []byte(key), []byte(value))
	if err == nil {
		db.memtable[key] = value
		db.applied = p.Last
	}
	db.mu.Unlock()
	if err != nil {
		return err
	}
	if o.NoSync {
		return p.WaitWritten(ctx) // survives a killed process
	}
	return p.Wait(ctx) // survives a power loss
}

// Get returns the value of key. It also sees a Put that has not returned yet.
func (db *DB) Get(key string) (string, error) {
	db.mu.RLock()
	value, ok := db.memtable[key]
	if !ok {
		value, ok = db.frozen[key]
	}
	tables := db.tables
	db.mu.RUnlock()
	if ok {
		return value, nil
	}
	for _, last := range slices.Backward(tables) {
		table, err := readTable(db.fs, db.dir, last)
		if err != nil {
			return "", err
		}
		if value, ok := table[key]; ok {
			return value, nil
		}
	}
	return "", ErrNoKey
}

// Flush moves the memtable to a new table, and drops its records from the journal. All earlier writes are then durable.
// Reads and writes go on meanwhile. After an error, the next Flush saves these writes too.
func (db *DB) Flush() error {
	db.flushing.Lock()
	defer db.flushing.Unlock()
	frozen, last := db.freeze()
	if len(frozen) > 0 {
		if err := writeTable(db.fs, db.dir, last, frozen); err != nil {
			return err
		}
		db.install(last)
	}
	return db.journal.TruncateSaved(last + 1)
}

// freeze begins a new memtable. It returns the writes that no table has, and the LSN of the last one.
func (db *DB) freeze() (map[string]string, wal.LSN) {
	db.mu.Lock()
	defer db.mu.Unlock()
	maps.Copy(db.frozen, db.memtable)
	db.memtable = map[string]string{}
	return db.frozen, db.applied
}

// install replaces the frozen writes by their table.
func (db *DB) install(last wal.LSN) {
	db.mu.Lock()
	defer db.mu.Unlock()
	db.tables = append(db.tables, last)
	db.frozen = map[string]string{}
}
