package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"

	"github.com/tidemark/tidemark/wal"
)

// ErrNoKey is the error of Get for a key that has no value.
var ErrNoKey = errors.New("no such key")

// Store keeps values in a log, and their LSNs in memory. It is safe for concurrent use.
//
// If the log loses a write that it has accepted, as on a full disk, all later writes and merges fail. Close the store then,
// and open it again.
type Store struct {
	log *wal.Log

	merging sync.Mutex // one merge at a time

	mu    sync.RWMutex
	index map[string]place
	last  wal.LSN // of the newest record that the index has seen
	live  int64   // bytes of the records in the index
	total int64   // bytes of all records in the log
}

// place is the newest record of a key.
type place struct {
	lsn  wal.LSN
	size int64 // bytes
}

// Open opens or creates the store in dir. It reads the whole log to build the index.
func Open(dir string, options *wal.Options) (*Store, error) {
	log, err := wal.Open(dir, options)
	if err != nil {
		return nil, err
	}
	s := &Store{log: log, index: map[string]place{}, last: log.LastLSN()}
	for r, err := range log.Records(log.FirstLSN()) {
		if err != nil {
			return nil, errors.Join(err, log.Close())
		}
		e, err := decode(r.LSN, r.Data)
		if err != nil {
			return nil, errors.Join(err, log.Close())
		}
		s.apply(r.LSN, e)
	}
	return s, nil
}

// Close closes the log.
func (s *Store) Close() error { return s.log.Close() }

// Get returns the value of key. It also sees a Put that is not durable yet.
func (s *Store) Get(key string) ([]byte, error) {
	s.mu.RLock()
	defer s.mu.RUnlock() // until then no merge can move the record
	at, ok := s.index[key]
	if !ok {
		return nil, ErrNoKey
	}
	data, err := s.log.ReadAccepted(at.lsn, nil)
	if err != nil {
		return nil, err
	}
	e, err := decode(at.lsn, data)
	return e.value, err
}

// Put sets the value of key, and returns once that is durable.
func (s *Store) Put(ctx context.Context, key string, value []byte) error {
	return s.write(ctx, entry{op: opPut, key: key, value: value})
}

// Delete removes key, and returns once that is durable.
func (s *Store) Delete(ctx context.Context, key string) error {
	return s.write(ctx, entry{op: opDelete, key: key})
}

func (s *Store) write(ctx context.Context, e entry) error {
	s.mu.Lock()
	p, err := s.append(ctx, e)
	s.mu.Unlock()
	if err != nil {
		return err
	}
	return p.Wait(ctx) // outside the lock, so that writers share a sync
}

// append gives e its place in the log and in the index. The caller holds mu.
//
// It asks for a certain LSN. So if the log has lost a write, no other record gets an LSN that the index has.
func (s *Store) append(ctx context.Context, e entry) (wal.Pending, error) {
	p, err := s.log.AppendContext(ctx, s.last+1, e.head(), e.value)
	if err == nil {
		s.apply(p.First, e)
	}
	return p, err
}

func (s *Store) apply(lsn wal.LSN, e entry) {
	size := int64(e.size())
	s.last = lsn
	s.total += size
	s.live -= s.index[e.key].size
	if e.op == opDelete {
		delete(s.index, e.key)
		return
	}
	s.index[e.key] = place{lsn, size}
	s.live += size
}

// An entry is one record: its op, the size of the key in 4 bytes, the key, and the value.
type entry struct {
	op    byte
	key   string
	value []byte
}

const (
	opPut    = 'p'
	opDelete = 'd'

	keyOffset = 1 + 4
)

func (e entry) size() int { return keyOffset + len(e.key) + len(e.value) }

// head returns the part of the record before the value.
func (e entry) head() []byte {
	return append(binary.LittleEndian.AppendUint32([]byte{e.op}, uint32(len(e.key))), e.key...)
}

// decode returns an entry whose value is a part of record.
func decode(lsn wal.LSN, record []byte) (entry, error) {
	if len(record) < keyOffset || record[0] != opPut && record[0] != opDelete {
		return entry{}, fmt.Errorf("record %d is no entry of a value log", lsn)
	}
	keySize, rest := binary.LittleEndian.Uint32(record[1:]), record[keyOffset:]
	if uint64(keySize) > uint64(len(rest)) {
		return entry{}, fmt.Errorf("record %d has a key of %d bytes, want at most %d", lsn, keySize, len(rest))
	}
	return entry{op: record[0], key: string(rest[:keySize]), value: rest[keySize:]}, nil
}
