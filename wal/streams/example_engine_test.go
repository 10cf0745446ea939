package streams_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log"
	"os"
	"path/filepath"
	"sync"

	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/streams"
)

// shard counts words. It keeps its state in memory, its changes in a stream, and a snapshot in a file.
// Any goroutine may call add and snapshot at any time.
type shard struct {
	disk   files.FS
	path   string // of the snapshot
	stream *streams.Stream

	// saving lets one snapshot run at a time, so that no older one replaces a newer one. Take it before mu.
	saving sync.Mutex

	mu      sync.Mutex  // guards the fields below
	Applied streams.LSN // the last record that Counts contains
	Counts  map[string]int
}

// openShard reads the shard's snapshot from dir, and then replays the records after it.
func openShard(set *streams.Set, disk files.FS, dir, name string) (*shard, error) {
	s := &shard{disk: disk, path: filepath.Join(dir, name+".snapshot"), Counts: map[string]int{}}
	err := s.loadSnapshot()
	if errors.Is(err, fs.ErrNotExist) {
		s.stream, err = set.OpenOrCreate(name, 1)
	} else if err == nil {
		s.stream, err = set.Stream(name) // a snapshot without its stream is an error
	}
	if err == nil && s.stream.LastLSN() < s.Applied {
		err = s.stream.Reset(s.Applied + 1) // a crash took records that the snapshot has
	}
	if err != nil {
		return nil, err
	}
	for r, err := range s.stream.Records(s.Applied + 1) {
		if err != nil {
			return nil, err
		}
		s.apply(r.LSN, string(r.Data))
	}
	return s, nil
}

func (s *shard) loadSnapshot() error {
	data, err := s.disk.ReadFile(s.path)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(data, s); err != nil {
		return err
	}
	// The process that wrote the snapshot may have died before its name was durable.
	return s.disk.SyncDir(filepath.Dir(s.path))
}

func (s *shard) apply(lsn streams.LSN, word string) {
	s.Counts[word]++
	s.Applied = lsn
}

// add counts word. The change is durable when add returns. After an error, close the set and open the
// shards again: Counts may have a change that the stream has lost.
func (s *shard) add(word string) error {
	p, err := s.order(word)
	if err != nil {
		return err
	}
	return p.Wait(context.Background()) // without the lock, so that callers share a sync
}

// order appends and applies under one lock, so that Counts follows the order of the stream.
func (s *shard) order(word string) (streams.Pending, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p, err := s.stream.AppendAt(s.Applied+1, []byte(word))
	if err == nil {
		s.apply(p.First, word)
	}
	return p, err
}

// snapshot makes the state durable in a file, and then drops the records that it contains.
//
// The file may have records that are not durable in the stream yet. If your batches change several
// shards, wait for the Pending of record applied before Replace. Otherwise a part of a batch may survive.
func (s *shard) snapshot() error {
	s.saving.Lock()
	defer s.saving.Unlock()

	s.mu.Lock()
	data, err := json.Marshal(s)
	applied := s.Applied
	s.mu.Unlock()
	if err != nil {
		return err
	}
	err = files.Replace(s.disk, s.path, 0o644, func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	})
	if err != nil {
		return err
	}
	return s.stream.TruncateFront(applied + 1)
}

// runShards is one run of the program.
func runShards(dir string) (err error) {
	set, err := streams.Open(filepath.Join(dir, "set"), nil)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, set.Close()) }()
	east, err := openShard(set, files.OS(), dir, "east")
	if err != nil {
		return err
	}
	west, err := openShard(set, files.OS(), dir, "west")
	if err != nil {
		return err
	}
	for _, s := range []*shard{east, west} {
		fmt.Println(s.stream.Name(), "has", s.Counts, "and begins with LSN", s.stream.FirstLSN())
	}
	return errors.Join(east.add("apples"), west.add("pears"), east.snapshot(), east.add("apples"))
}

// Each shard saves its own snapshots, truncates its own stream, and replays only its own records.
func Example_engine() {
	dir, err := os.MkdirTemp("", "shards")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)

	for range 2 {
		if err := runShards(dir); err != nil {
			log.Fatal(err)
		}
	}
	// Output:
	// east has map[] and begins with LSN 1
	// west has map[] and begins with LSN 1
	// east has map[apples:2] and begins with LSN 2
	// west has map[pears:1] and begins with LSN 1
}
