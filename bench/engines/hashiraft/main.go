// The command hashiraft compares adapter/hashiraft with raft-wal and raft-boltdb. Each result is
// the mean time of one operation, or with -median the median.
// For its best speed, raft-boltdb runs with NoFreelistSync.
package main

import (
	"errors"
	"flag"
	"io"
	"math/rand/v2"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	raftwal "github.com/hashicorp/raft-wal"
	"go.etcd.io/bbolt"

	"github.com/tidemark/tidemark/adapter/hashiraft"
	"github.com/tidemark/tidemark/bench/engines/internal/compare"
	"github.com/tidemark/tidemark/internal/testkit/rounds"
	"github.com/tidemark/tidemark/wal/streams"
)

var median = flag.Bool("median", false, "report the median time of an operation instead of the mean")

func main() { compare.Main(table, streamTable) }

var table = compare.Table{
	Unit:    "µs",
	Targets: []string{"Tidemark", "raft-wal", "raft-boltdb"},
	Rows: []compare.Row{
		row("StoreLogs, 1 x 256 B", nil, func(n *node) { n.append(1, 256) }),
		row("StoreLogs, 64 x 256 B", nil, func(n *node) { n.append(64, 256) }),
		row("StoreLogs, 64 x 1 KiB", nil, func(n *node) { n.append(64, 1024) }),
		row("Set", nil, func(n *node) { n.check(n.SetUint64([]byte("CurrentTerm"), rand.Uint64())) }),
		row("GetLog, any of 10,000", (*node).fill, func(n *node) {
			n.check(n.GetLog(n.first+rand.Uint64N(n.next-n.first), new(raft.Log)))
		}),
		row("delete a prefix, 100 of 10,000", (*node).fill, func(n *node) {
			n.check(n.DeleteRange(n.first, n.first+99))
			n.first += 100
		}),
		row("replace a suffix, 5 of 10,000", (*node).serve, (*node).replaceSuffix),
		row("replace a suffix, back to back", (*node).fill, (*node).replaceSuffix),
		row("delete all 10,000, store 64", (*node).fill, (*node).replaceAll),
		row("delete all 64, store 64, back to back", nil, (*node).replaceAll),
		row("first append after open", func(n *node) { n.close(); n.open() }, func(n *node) { n.append(1, 256) }),
		row("open and first append", (*node).close, func(n *node) { n.open(); n.append(1, 256) }),
	},
}

const onStream = "Tidemark, on a stream"

var streamTable = compare.Table{
	Unit:    "µs",
	Targets: []string{onStream, "raft-wal", "raft-boltdb"},
	Rows: []compare.Row{
		row("stream: StoreLogs, 1 x 256 B", nil, func(n *node) { n.append(1, 256) }),
		row("stream: replace a suffix, back to back", (*node).fill, (*node).replaceSuffix),
	},
}

// row measures op again and again. Before each call it runs prepare, if there is one.
func row(name string, prepare, op func(*node)) compare.Row {
	return compare.Row{Name: name, Measure: func(target, dir string, d time.Duration) (float64, error) {
		n := &node{target: target, dir: dir, first: 1, next: 1}
		if n.open(); n.err != nil {
			return 0, n.err
		}
		n.append(64, 256)
		var took []float64
		for end := time.Now().Add(d); len(took) < 3 || n.err == nil && time.Now().Before(end); {
			if prepare != nil {
				prepare(n)
			}
			start := time.Now()
			op(n)
			took = append(took, float64(time.Since(start))/float64(time.Microsecond))
		}
		n.close()
		if *median {
			return rounds.Median(took), n.err
		}
		sum := 0.0
		for _, t := range took {
			sum += t
		}
		return sum / float64(len(took)), n.err
	}}
}

type store interface {
	raft.LogStore
	raft.StableStore
	io.Closer
}

func open(target, dir string) (store, error) {
	switch target {
	case onStream:
		return openStream(dir)
	case "raft-wal":
		return raftwal.Open(dir)
	case "raft-boltdb":
		fastest := &bbolt.Options{NoFreelistSync: true, FreelistType: bbolt.FreelistMapType}
		return raftboltdb.New(raftboltdb.Options{Path: filepath.Join(dir, "raft.db"), BoltOptions: fastest})
	}
	return hashiraft.Open(dir, nil, nil)
}

// inSet is a store that closes its set too.
type inSet struct {
	store
	set *streams.Set
}

func openStream(dir string) (store, error) {
	set, err := streams.Open(dir, nil)
	if err != nil {
		return nil, err
	}
	s, err := hashiraft.OpenStream(set, "group", nil, nil)
	if err != nil {
		return nil, errors.Join(err, set.Close())
	}
	return inSet{s, set}, nil
}

func (s inSet) Close() error { return errors.Join(s.store.Close(), s.set.Close()) }

// A node uses a store as raft does.
type node struct {
	store
	target, dir string
	first, next uint64 // the store has the entries from first to next-1
	err         error
}

func (n *node) check(err error) { n.err = errors.Join(n.err, err) }

func (n *node) open() {
	s, err := open(n.target, n.dir)
	if n.check(err); err == nil {
		n.store = s
	}
}

func (n *node) close() { n.check(n.Close()) }

var data = make([]byte, 1024)

func (n *node) append(count, size int) {
	entries, now := make([]*raft.Log, count), time.Now()
	for i := range entries {
		entries[i] = &raft.Log{Index: n.next, Term: 1, Data: data[:size], AppendedAt: now}
		n.next++
	}
	n.check(n.StoreLogs(entries))
}

// fill leaves about as many entries as raft keeps after a snapshot.
func (n *node) fill() {
	for n.next-n.first < 10_000 {
		n.append(100, 256)
	}
}

// serve is a very short term. Raft replaces a suffix at most once in a term, and by default waits a
// second before an election.
func (n *node) serve() {
	n.fill()
	for end := time.Now().Add(50 * time.Millisecond); n.err == nil && time.Now().Before(end); {
		n.append(1, 256)
	}
}

// replaceSuffix is the work of a follower with entries of a deposed leader.
func (n *node) replaceSuffix() {
	n.check(n.DeleteRange(n.next-5, n.next-1))
	n.next -= 5
	n.append(5, 256)
}

// replaceAll is the work of a follower that has installed a snapshot.
func (n *node) replaceAll() {
	n.check(n.DeleteRange(n.first, n.next-1))
	n.first, n.next = n.next+1000, n.next+1000
	n.append(64, 256)
}
