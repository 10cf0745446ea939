package wal_test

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

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
)

// counters is an engine that keeps its state in memory, and a snapshot of it in a file. Any
// goroutine may call its methods at any time.
type counters struct {
	dir string
	log *wal.Log

	// saving lets one snapshot run at a time. Otherwise an older one could replace a newer one, after
	// the log has dropped the records between them. Take it before mu.
	saving sync.Mutex

	mu      sync.Mutex // guards the fields below
	Applied wal.LSN    // the last record that Values contains
	Values  map[string]int
}

// open reads the snapshot, and then replays the records after it.
func open(dir string) (*counters, error) {
	c := &counters{dir: dir, Values: map[string]int{}}
	data, err := os.ReadFile(filepath.Join(dir, "snapshot"))
	if err == nil {
		err = json.Unmarshal(data, c)
	}
	if err == nil {
		// The process that wrote the snapshot may have died before its name was durable.
		err = files.OS().SyncDir(dir)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	c.log, err = wal.Open(filepath.Join(dir, "log"), &wal.Options{
		CoveredLSN: c.Applied,     // the log may end before the snapshot, and must go on after it
		MustExist:  c.Applied > 0, // a snapshot without its log is an error
	})
	if err != nil {
		return nil, err
	}
	for r, err := range c.log.Records(c.Applied + 1) {
		if err != nil {
			return nil, errors.Join(err, c.log.Close())
		}
		c.apply(r.LSN, string(r.Data))
	}
	return c, nil
}

func (c *counters) apply(lsn wal.LSN, name string) {
	c.Values[name]++
	c.Applied = lsn
}

// add counts name. The change is durable when add returns. After an error, close the log and call
// open again: Values may have a change that the log has lost.
func (c *counters) add(name string) error {
	p, err := c.order(name)
	if err != nil {
		return err
	}
	return p.Wait(context.Background()) // without the lock, so that callers share a sync
}

// order appends and applies under one lock, so that Values follows the order of the log.
func (c *counters) order(name string) (wal.Pending, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p, err := c.log.AppendAt(c.Applied+1, []byte(name))
	if err == nil {
		c.apply(p.First, name)
	}
	return p, err
}

// snapshot makes the state durable in a file of its own. Only then the log can drop the records.
// The file may have records that are not durable in the log yet: open passes CoveredLSN.
func (c *counters) snapshot() error {
	c.saving.Lock()
	defer c.saving.Unlock()

	c.mu.Lock()
	data, err := json.Marshal(c)
	applied := c.Applied
	c.mu.Unlock()
	if err != nil {
		return err
	}
	err = files.Replace(files.OS(), filepath.Join(c.dir, "snapshot"), 0o600, func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	})
	if err != nil {
		return err
	}
	return c.log.TruncateFront(applied + 1)
}

// An engine starts with its snapshot and replays the log from there. After a new snapshot it drops
// the records that the snapshot contains.
func Example_engine() {
	dir, err := os.MkdirTemp("", "engine")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)

	c, err := open(dir)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(c.add("apples"), c.add("pears"))
	fmt.Println(c.snapshot(), "the log begins with LSN", c.log.FirstLSN())
	fmt.Println(c.add("apples"), c.log.Close())

	c, err = open(dir)
	if err != nil {
		log.Fatal(err)
	}
	defer c.log.Close()
	fmt.Println(c.Values)
	// Output:
	// <nil> <nil>
	// <nil> the log begins with LSN 3
	// <nil> <nil>
	// map[apples:2 pears:1]
}
