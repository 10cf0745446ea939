// The examples are inside the package. If a test imported it by its path, go mod tidy would fail in
// every module that replaces github.com/tidwall/wal with it.

package wal

import (
	"context"
	"fmt"
	"log"
	"os"
	"path/filepath"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func Example() {
	dir, err := os.MkdirTemp("", "log")
	check(err)
	defer os.RemoveAll(dir)

	l, err := Open(dir, nil)
	check(err)
	check(l.Write(1, []byte("ebb")))

	var b Batch // wal.Batch in your program
	b.Write(2, []byte("flood"))
	b.Write(3, []byte("slack"))
	check(l.WriteBatch(&b)) // one sync; a crash keeps both or none
	check(l.TruncateFront(2))

	data, err := l.Read(2)
	fmt.Println(string(data), err)
	_, err = l.Read(1)
	fmt.Println(err == ErrNotFound)
	check(l.Close())
	// Output:
	// flood <nil>
	// true
}

func ExampleImport() {
	old, err := os.MkdirTemp("", "log")
	check(err)
	defer os.RemoveAll(old)
	defer os.RemoveAll(old + ".new")
	// A file of tidwall/wal after a crash: the third entry is incomplete.
	check(os.WriteFile(filepath.Join(old, "00000000000000000007"), []byte("\x03ebb\x05flood\x05sl"), 0o600))

	found, err := Import(context.Background(), old, old+".new", &ImportOptions{
		Progress: func(p Progress) { fmt.Println(p.Stage, p.Done, "of", p.Total, "bytes") },
	})
	check(err)
	fmt.Println("entries", found.First, "to", found.Last, "and", found.Torn.Size, "torn bytes")
	// Output:
	// copy 13 of 13 bytes
	// check 13 of 13 bytes
	// entries 7 to 8 and 3 torn bytes
}
