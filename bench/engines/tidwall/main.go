// Command tidwall compares adapter/tidwall with github.com/tidwall/wal. Both get the same calls,
// with their default options and entries of 256 bytes.
package main

import (
	"errors"
	"math/rand/v2"
	"time"

	original "github.com/tidwall/wal"

	adapter "github.com/tidemark/tidemark/adapter/tidwall"
	"github.com/tidemark/tidemark/bench/engines/internal/compare"
)

func main() { compare.Main(table(40_000)) }

var data = make([]byte, 256)

// table returns the comparison. With 40,000 entries a small log has 10 MB, and tidwall/wal keeps it
// in memory. A large log has 100 MB, which is more than its cache holds.
func table(small uint64) compare.Table {
	write := func(l *log, i uint64) error { return l.Write(i+1, data) }
	read := func(l *log, _ uint64) error {
		_, err := l.Read(1 + rand.Uint64N(l.last))
		return err
	}
	return compare.Table{Unit: "µs", Targets: []string{"Tidemark", "tidwall/wal"}, Rows: []compare.Row{
		workload{step: write}.row("Write"),
		workload{step: func(l *log, _ uint64) error { return l.add(64) }}.row("WriteBatch of 64"),
		workload{step: write, noSync: true}.row("Write, NoSync"),
		workload{entries: small, step: read}.row("random Read, 10 MB log"),
		workload{entries: 10 * small, step: read}.row("random Read, 100 MB log"),
		workload{entries: small, step: func(l *log, i uint64) error {
			return errors.Join(l.add(1), l.TruncateFront(i+2))
		}}.row("Write and TruncateFront, 10 MB log"),
		workload{entries: small, step: func(l *log, _ uint64) error {
			return errors.Join(l.Write(l.last+1, data), l.TruncateBack(l.last))
		}}.row("Write and TruncateBack, 10 MB log"),
		workload{step: func(l *log, _ uint64) error {
			return errors.Join(l.add(1), l.Close(), l.open())
		}}.row("Write, Close and Open, new log"),
	}}
}

// workload repeats a step on a log that begins with so many entries.
type workload struct {
	entries uint64
	noSync  bool
	step    func(l *log, i uint64) error
}

func (w workload) row(name string) compare.Row { return compare.Row{Name: name, Measure: w.measure} }

// measure returns the mean time of a step in µs.
func (w workload) measure(target, dir string, d time.Duration) (float64, error) {
	l := &log{target: target, dir: dir, noSync: w.noSync}
	err := l.open()
	if err != nil {
		return 0, err
	}
	for err == nil && l.last < w.entries {
		err = l.add(min(4000, w.entries-l.last))
	}
	start, n := time.Now(), uint64(0)
	for ; err == nil && (n == 0 || time.Since(start) < d); n++ {
		err = w.step(l, n)
	}
	took := time.Since(start)
	return took.Seconds() * 1e6 / float64(n), errors.Join(err, l.Close())
}

type methods interface {
	Write(uint64, []byte) error
	Read(uint64) ([]byte, error)
	TruncateFront(uint64) error
	TruncateBack(uint64) error
	Close() error
}

// log is a log of either target.
type log struct {
	target, dir string
	noSync      bool

	methods
	toBatch    func(uint64, []byte)
	writeBatch func() error
	last       uint64 // index that add has reached
}

func (l *log) open() error {
	if l.target == "Tidemark" {
		opened, err := adapter.Open(l.dir, &adapter.Options{NoSync: l.noSync})
		if b := new(adapter.Batch); err == nil {
			l.methods, l.toBatch, l.writeBatch = opened, b.Write, func() error { return opened.WriteBatch(b) }
		}
		return err
	}
	opened, err := original.Open(l.dir, &original.Options{NoSync: l.noSync})
	if b := new(original.Batch); err == nil {
		l.methods, l.toBatch, l.writeBatch = opened, b.Write, func() error { return opened.WriteBatch(b) }
	}
	return err
}

// add writes a batch of n entries.
func (l *log) add(n uint64) error {
	for range n {
		l.last++
		l.toBatch(l.last, data)
	}
	return l.writeBatch()
}
