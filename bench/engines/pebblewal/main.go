// Command pebblewal compares Pebble on Tidemark with Pebble on its own WAL. Each commit is one Set
// with pebble.Sync, of a 16-byte key and a random value of 64 to 256 bytes.
//
// A "new" row measures an empty database. A "warm" row first fills four memtables. By then the
// memtables have their full size, and Pebble reuses its WAL files, which makes its syncs faster.
package main

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/tidemark/tidemark/adapter/pebblewal"
	"github.com/tidemark/tidemark/bench/engines/internal/compare"
)

const (
	ours   = "pebblewal"
	theirs = "Pebble's WAL"
)

func main() {
	compare.Main(table(
		load{writers: 1, memtable: 16 << 20},
		load{writers: 16, memtable: 16 << 20},
		load{writers: 64, memtable: 16 << 20},
		load{writers: 256, memtable: 16 << 20},
		load{writers: 64, memtable: 4 << 20},
		load{writers: 256, memtable: 4 << 20},
	))
}

type load struct {
	writers  int
	memtable int // bytes
	warm     bool
}

func table(loads ...load) compare.Table {
	t := compare.Table{Unit: "commits/s", Targets: []string{ours, theirs}}
	for _, state := range []string{"new", "warm"} {
		for _, l := range loads {
			l.warm = state == "warm"
			name := fmt.Sprintf("%s, memtable %d MiB, writers %d", state, l.memtable>>20, l.writers)
			t.Rows = append(t.Rows, compare.Row{Name: name, Measure: l.measure})
		}
	}
	return t
}

type database interface {
	pebble.Writer
	io.Closer
}

func (l load) open(target, dir string) (database, error) {
	o := &pebble.Options{MemTableSize: uint64(l.memtable), Logger: quiet{pebble.DefaultLogger}}
	if target == ours {
		return pebblewal.Open(dir, &pebblewal.Options{Pebble: o})
	}
	return pebble.Open(dir, o)
}

func (l load) measure(target, dir string, d time.Duration) (rate float64, err error) {
	db, err := l.open(target, dir)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	if l.warm {
		value := make([]byte, 64<<10)
		for range 4 * l.memtable / len(value) {
			if err := db.Set([]byte("warm"), value, pebble.Sync); err != nil {
				return 0, err
			}
		}
	}
	var (
		wg      sync.WaitGroup
		stop    atomic.Bool
		commits atomic.Int64
		errs    = make([]error, l.writers)
	)
	start := time.Now()
	for w := range l.writers {
		wg.Go(func() {
			var buf [16 + 256]byte
			for more := true; more; more = errs[w] == nil && !stop.Load() {
				for i := 0; i < len(buf); i += 8 {
					binary.LittleEndian.PutUint64(buf[i:], rand.Uint64())
				}
				errs[w] = db.Set(buf[:16], buf[16:][:64+rand.N(193)], pebble.Sync)
				commits.Add(1)
			}
		})
	}
	time.Sleep(d)
	stop.Store(true)
	wg.Wait()
	return float64(commits.Load()) / time.Since(start).Seconds(), errors.Join(errs...)
}

type quiet struct{ pebble.Logger }

func (quiet) Infof(string, ...any) {}
