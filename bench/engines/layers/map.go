package main

import (
	"context"
	"encoding/binary"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"go.etcd.io/bbolt"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/machine"
)

const (
	keys    = 10_000
	keySize = 8 // bytes; the rest of a record is the value
)

// durableMap compares durable puts of random keys into a map that begins empty. The machine and Pebble have their default
// options. bbolt does not sync its free list, and a Batch begins once all callers are there.
func (p plan) durableMap() error {
	for _, callers := range []int{1, 8, 64} {
		update := func(path string) (target, error) { return openBolt(path, callers, (*bbolt.DB).Update) }
		batch := func(path string) (target, error) { return openBolt(path, callers, (*bbolt.DB).Batch) }
		rates, err := p.rates(callers, openMap, update, batch, openPebble)
		if err != nil {
			return err
		}
		for i, rival := range []string{"bbolt's Update", "bbolt's Batch", "Pebble"} {
			p.compare(fmt.Sprintf("puts/s, goroutines %d: machine, %s", callers, rival), rates[0], rates[i+1], noGoal)
		}
	}
	return nil
}

// randomPut returns a key, followed by its value.
func randomPut() []byte {
	put := slices.Clone(noise[rand.N(len(noise)-recordSize):][:recordSize])
	binary.BigEndian.PutUint64(put, rand.Uint64N(keys))
	return put
}

type table map[string]string

func (t table) Apply(_ wal.LSN, put []byte) int {
	t[string(put[:keySize])] = string(put[keySize:])
	return len(t)
}

func (t table) Snapshot() func(io.Writer) error {
	frozen := maps.Clone(t)
	return func(w io.Writer) error { return gob.NewEncoder(w).Encode(frozen) }
}

func (t table) Restore(r io.Reader) error { return gob.NewDecoder(r).Decode(&t) }

func openMap(dir string) (target, error) {
	m, err := machine.Open(dir, func() table { return table{} }, nil)
	call := func(context.Context, int) error {
		_, err := m.Do(context.Background(), randomPut())
		return err
	}
	return target{call: call, close: m.Close}, err
}

func openBolt(path string, callers int, commit func(*bbolt.DB, func(*bbolt.Tx) error) error) (target, error) {
	o := &bbolt.Options{NoFreelistSync: true, FreelistType: bbolt.FreelistMapType, InitialMmapSize: 16 << 20}
	db, err := bbolt.Open(path, 0o600, o)
	if err != nil {
		return target{}, err
	}
	db.MaxBatchSize = callers
	db.MaxBatchDelay = time.Millisecond
	bucket := []byte("map")
	err = db.Update(func(tx *bbolt.Tx) error {
		_, err := tx.CreateBucket(bucket)
		return err
	})
	if err != nil {
		return target{}, errors.Join(err, db.Close())
	}
	call := func(context.Context, int) error {
		put := randomPut()
		return commit(db, func(tx *bbolt.Tx) error { return tx.Bucket(bucket).Put(put[:keySize], put[keySize:]) })
	}
	return target{call: call, close: db.Close}, nil
}

// openPebble first fills four memtables. By then Pebble reuses its WAL files, which makes its syncs faster.
func openPebble(dir string) (target, error) {
	db, err := pebble.Open(dir, &pebble.Options{Logger: quiet{pebble.DefaultLogger}})
	if err != nil {
		return target{}, err
	}
	for range 256 {
		if err := db.Set([]byte("warm"), noise[:64<<10], pebble.NoSync); err != nil {
			return target{}, errors.Join(err, db.Close())
		}
	}
	call := func(context.Context, int) error {
		put := randomPut()
		return db.Set(put[:keySize], put[keySize:], pebble.Sync)
	}
	return target{call: call, close: db.Close}, nil
}

type quiet struct{ pebble.Logger }

func (quiet) Infof(string, ...any) {}
