package compact_test

import (
	"bytes"
	"context"
	"fmt"
	"log"
	"os"
	"path/filepath"

	"github.com/tidemark/tidemark/service/compact"
	"github.com/tidemark/tidemark/wal"
)

// In this log a record is "key=value". A key alone deletes that key.
func Example() {
	dir, _ := os.MkdirTemp("", "compact")
	defer os.RemoveAll(dir)

	tail, err := wal.Open(filepath.Join(dir, "wal"), nil)
	if err != nil {
		log.Fatal(err)
	}
	defer tail.Close()
	format := compact.Keyed(func(data []byte) (key []byte, tombstone bool) {
		key, _, hasValue := bytes.Cut(data, []byte("="))
		return key, !hasValue
	})
	all, err := compact.Open(filepath.Join(dir, "runs"), tail, format, nil)
	if err != nil {
		log.Fatal(err)
	}
	defer all.Close()

	for _, record := range []string{"tide=low", "wind=west", "moon=full", "tide=high", "wind"} {
		if _, err := tail.Append([]byte(record)); err != nil {
			log.Fatal(err)
		}
	}
	if err := all.Compact(context.Background(), compact.Pass{}); err != nil {
		log.Fatal(err)
	}
	for r, err := range all.Records(0) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(r.First, string(r.Data))
	}
	// Output:
	// 3 moon=full
	// 4 tide=high
	// 5 wind
}
