package pebblewal_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2"

	"github.com/tidemark/tidemark/adapter/pebblewal"
)

func Example() {
	dir, err := os.MkdirTemp("", "pebblewal")
	check(err)
	defer os.RemoveAll(dir)
	db, err := pebblewal.Open(dir, nil)
	check(err)
	defer db.Close()

	var b pebble.Batch
	check(b.Set([]byte("tide"), []byte("high"), nil))
	check(b.Delete([]byte("wind"), nil))
	lsn, err := db.Commit(&b, pebble.Sync)
	check(err)

	value, closer, err := db.Get([]byte("tide"))
	check(err)
	defer closer.Close()
	fmt.Println(lsn, string(value))
	// Output: 1 high
}

// A replica starts from a checkpoint, and then follows the log.
func ExampleDB_Follow() {
	dir, err := os.MkdirTemp("", "pebblewal")
	check(err)
	defer os.RemoveAll(dir)
	primary, err := pebblewal.Open(filepath.Join(dir, "primary"), &pebblewal.Options{Retain: 100_000})
	check(err)
	defer primary.Close()

	check(primary.Set([]byte("tide"), []byte("high"), pebble.Sync))
	_, err = primary.Checkpoint(filepath.Join(dir, "replica"))
	check(err)
	check(primary.Merge([]byte("tide"), []byte(", then low"), pebble.Sync))

	replica, err := pebblewal.Open(filepath.Join(dir, "replica"), &pebblewal.Options{Replica: true})
	check(err)
	defer replica.Close()
	for run, err := range primary.Follow(context.Background(), replica.Applied()+1) {
		check(err)
		check(replica.Replicate(run))
		if replica.Applied() == primary.Applied() {
			break // a real replica goes on
		}
	}

	value, closer, err := replica.Get([]byte("tide"))
	check(err)
	defer closer.Close()
	fmt.Println(string(value))
	// Output: high, then low
}

func ExampleAttach() {
	dir, err := os.MkdirTemp("", "pebblewal")
	check(err)
	defer os.RemoveAll(dir)
	plain, err := pebble.Open(filepath.Join(dir, "pebble"), nil)
	check(err)
	check(plain.Set([]byte("tide"), []byte("high"), pebble.Sync))
	check(plain.Close())

	check(pebblewal.Attach(dir, nil))
	db, err := pebblewal.Open(dir, nil)
	check(err)
	defer db.Close()

	value, closer, err := db.Get([]byte("tide"))
	check(err)
	defer closer.Close()
	fmt.Println(string(value))
	// Output: high
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
