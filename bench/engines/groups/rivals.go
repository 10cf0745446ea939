package main

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"path/filepath"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"go.etcd.io/bbolt"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// The kinds of keys. A key is its kind, the group and an index. So the HardStates lie together, and
// a step changes few pages of bbolt for them.
const entryKey, hardKey, compactedKey = 'e', 'h', 's'

func key(kind byte, group int, index uint64) []byte {
	k := binary.BigEndian.AppendUint32(append(make([]byte, 0, 13), kind), uint32(group))
	return binary.BigEndian.AppendUint64(k, index)
}

func indexOf(key []byte) uint64 { return binary.BigEndian.Uint64(key[5:]) }

// compacted is the state that raft needs of the dropped entries.
func (s save) compacted() *pb.SnapshotMetadata {
	return &pb.SnapshotMetadata{Index: &s.compact, Term: s.entry.Term, ConfState: members}
}

// inPebble has one synced batch for a step. Pebble lets concurrent batches share a sync.
type inPebble struct{ *pebble.DB }

func openPebble(dir string) (store, error) {
	o := &pebble.Options{
		MemTableSize: 64 << 20, MemTableStopWritesThreshold: 4, L0StopWritesThreshold: 1000, // no stalls
		Logger: quiet{pebble.DefaultLogger},
	}
	o.ApplyCompressionSettings(func() pebble.DBCompressionSettings { return pebble.DBCompressionNone })
	db, err := pebble.Open(dir, o)
	return inPebble{db}, err
}

type quiet struct{ pebble.Logger }

func (quiet) Infof(string, ...any) {}

func (db inPebble) step(saves []save) (err error) {
	b, buf := db.NewBatch(), make([]byte, 0, 2*entrySize)
	defer b.Close()
	set := func(key []byte, m proto.Message) {
		if err == nil {
			buf, err = proto.MarshalOptions{}.MarshalAppend(buf[:0], m)
		}
		if err == nil {
			err = b.Set(key, buf, nil)
		}
	}
	for _, s := range saves {
		set(key(entryKey, s.group, s.entry.GetIndex()), s.entry)
		set(key(hardKey, s.group, 0), s.hard)
		if s.compact != 0 {
			set(key(compactedKey, s.group, 0), s.compacted())
			from := s.compact + 1 - min(s.compact, compactEvery) // ranges that overlap cost more
			err = errors.Join(err, b.DeleteRange(key(entryKey, s.group, from), key(entryKey, s.group, s.compact+1), nil))
		}
	}
	if err != nil {
		return err
	}
	return b.Commit(pebble.Sync)
}

func (inPebble) settle() error { return nil }

func (db inPebble) bounds(group int) (first, last uint64, err error) {
	it, err := db.NewIter(&pebble.IterOptions{LowerBound: key(entryKey, group, 0), UpperBound: key(entryKey, group, math.MaxUint64)})
	if err != nil {
		return 0, 0, err
	}
	if it.First() {
		first = indexOf(it.Key())
		it.Last()
		last = indexOf(it.Key())
	}
	return first, last, it.Close()
}

// inBolt has one transaction for a step. Concurrent steps share one.
type inBolt struct{ *bbolt.DB }

var bucket = []byte("raft")

func openBolt(dir string, writers int) (store, error) {
	o := &bbolt.Options{NoFreelistSync: true, FreelistType: bbolt.FreelistMapType, InitialMmapSize: 256 << 20}
	db, err := bbolt.Open(filepath.Join(dir, "db"), 0o600, o)
	if err != nil {
		return nil, err
	}
	db.MaxBatchSize, db.MaxBatchDelay = writers, time.Millisecond // it begins once all writers are there
	err = db.Update(func(tx *bbolt.Tx) error {
		_, err := tx.CreateBucket(bucket)
		return err
	})
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return inBolt{db}, nil
}

func (db inBolt) step(saves []save) error {
	return db.Batch(func(tx *bbolt.Tx) (err error) {
		b := tx.Bucket(bucket)
		put := func(key []byte, m proto.Message) {
			value, failed := proto.Marshal(m) // bbolt keeps it until the commit
			err = errors.Join(err, failed, b.Put(key, value))
		}
		for _, s := range saves {
			put(key(entryKey, s.group, s.entry.GetIndex()), s.entry)
			put(key(hardKey, s.group, 0), s.hard)
			if s.compact != 0 {
				put(key(compactedKey, s.group, 0), s.compacted())
				for index := s.compact + 1 - min(s.compact, compactEvery); index <= s.compact; index++ {
					err = errors.Join(err, b.Delete(key(entryKey, s.group, index)))
				}
			}
		}
		return err
	})
}

func (inBolt) settle() error { return nil }

func (db inBolt) bounds(group int) (first, last uint64, err error) {
	err = db.View(func(tx *bbolt.Tx) error {
		c, start := tx.Bucket(bucket).Cursor(), key(entryKey, group, 0)
		for k, _ := c.Seek(start); bytes.HasPrefix(k, start[:5]); k, _ = c.Next() {
			if last = indexOf(k); first == 0 {
				first = last
			}
		}
		return nil
	})
	return first, last, err
}
