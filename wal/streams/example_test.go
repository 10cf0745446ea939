package streams_test

import (
	"fmt"
	"log"
	"os"

	"github.com/tidemark/tidemark/wal/streams"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// Two shards have a log each, and share the syncs. One batch changes both.
func Example() {
	dir, err := os.MkdirTemp("", "streams")
	check(err)
	defer os.RemoveAll(dir)

	set, err := streams.Open(dir, nil)
	check(err)
	east, err := set.OpenOrCreate("east", 1) // a new stream begins with LSN 1
	check(err)
	west, err := set.OpenOrCreate("west", 1)
	check(err)
	saved, err := east.Append([]byte("put ann 100"))
	check(err)

	var b streams.Batch // after a crash the set has both records or neither
	b.Stream(east).Add([]byte("add ann -30"))
	b.Stream(west).Add([]byte("add bob 30"))
	check(set.AppendBatch(&b))

	// The shard has saved its state up to a record. The space of these records comes back by itself.
	check(east.TruncateFront(saved + 1))
	check(set.Close())

	// At the next start, each shard replays its own records.
	set, err = streams.Open(dir, nil)
	check(err)
	defer set.Close()
	for _, st := range set.Streams() {
		for r, err := range st.Records(st.FirstLSN()) {
			check(err)
			fmt.Printf("%s %d: %s\n", st.Name(), r.LSN, r.Data)
		}
	}
	// Output:
	// east 2: add ann -30
	// west 1: add bob 30
}
