package archive_test

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/archive"
	"github.com/tidemark/tidemark/wal/streams"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// A program archives its log and a snapshot, loses its directory, and goes back to before a mistake.
func Example() {
	ctx := context.Background()
	root, err := os.MkdirTemp("", "archive")
	check(err)
	defer os.RemoveAll(root)
	dir, store := filepath.Join(root, "log"), archive.Dir(filepath.Join(root, "another disk"))

	l, err := wal.Open(dir, &wal.Options{AwaitArchive: true})
	check(err)
	a, err := archive.Start(l, store, nil)
	check(err)
	lsn, err := l.Append([]byte("x = 1"))
	check(err)
	check(a.Snapshot(ctx, lsn, strings.NewReader("x is 1")))
	check(l.TruncateFront(lsn + 1))
	good, err := l.Append([]byte("y = 2"))
	check(err)
	_, err = l.Append([]byte("delete everything"))
	check(err)
	check(a.Close(ctx))
	check(l.Close())
	check(os.RemoveAll(dir))

	point, err := archive.Restore(ctx, store, dir, &archive.RestoreOptions{LSN: good, Snapshot: func(lsn wal.LSN, r io.Reader) error {
		state, err := io.ReadAll(r) // an engine writes it to its file
		fmt.Printf("snapshot of LSN %d: %s\n", lsn, state)
		return err
	}})
	check(err)
	l, err = wal.Open(dir, &wal.Options{MustExist: true})
	check(err)
	defer l.Close()
	for r, err := range l.Records(point.Snapshot + 1) {
		check(err)
		fmt.Printf("record %d: %s\n", r.LSN, r.Data)
	}
	// Output:
	// snapshot of LSN 1: x is 1
	// record 2: y = 2
}

// An encrypted log is archived, and restored to a time before a mistake.
func ExampleRestore() {
	ctx := context.Background()
	root, err := os.MkdirTemp("", "archive")
	check(err)
	defer os.RemoveAll(root)
	dir, newDir := filepath.Join(root, "log"), filepath.Join(root, "restored")
	storeDir, keyFile := filepath.Join(root, "another disk"), filepath.Join(root, "keys")
	key := strings.Repeat("0123456789abcdef", 4) // make a real one with: openssl rand -hex 32
	check(os.WriteFile(keyFile, []byte(key), 0o600))

	codec, err := wal.NewCodec(wal.CodecOptions{Keys: wal.KeyFile(keyFile)})
	check(err)
	l, err := wal.Open(dir, &wal.Options{Codec: codec, AwaitArchive: true})
	check(err)
	store := archive.Dir(storeDir)
	a, err := archive.Start(l, store, &archive.Options{Keep: 7 * 24 * time.Hour})
	check(err)
	_, err = l.Append([]byte("x = 1"))
	check(err)
	check(a.Sync(ctx)) // uploads now, and so checks the setup

	beforeMistake := time.Now()
	time.Sleep(20 * time.Millisecond) // real time: the next point must be later, even on a coarse clock
	_, err = l.Append([]byte("delete everything"))
	check(err)
	check(a.Close(ctx)) // uploads the rest
	check(l.Close())

	point, err := archive.Restore(ctx, store, newDir, &archive.RestoreOptions{Time: beforeMistake, Codec: codec})
	check(err)
	restored, err := wal.Open(newDir, &wal.Options{Codec: codec, MustExist: true})
	check(err)
	for r, err := range restored.Records(point.First) {
		check(err)
		fmt.Printf("record %d: %s\n", r.LSN, r.Data)
	}
	check(restored.Close())
	// Output: record 1: x = 1
}

// A set of streams is archived through its log, and restored as a whole.
func Example_streams() {
	ctx := context.Background()
	root, err := os.MkdirTemp("", "archive")
	check(err)
	defer os.RemoveAll(root)
	dir, store := filepath.Join(root, "set"), archive.Dir(filepath.Join(root, "another disk"))

	set, err := streams.Open(dir, &streams.Options{Log: wal.Options{AwaitArchive: true}})
	check(err)
	a, err := archive.Start(set.Log(), store, nil)
	check(err)
	orders, err := set.Create("orders", 1)
	check(err)
	lsn, err := orders.Append([]byte("order 1"))
	check(err)
	check(a.Close(ctx))
	check(set.Close())
	check(os.RemoveAll(dir))

	_, err = archive.Restore(ctx, store, dir, nil)
	check(err)
	set, err = streams.Open(dir, nil)
	check(err)
	orders, err = set.Stream("orders")
	check(err)
	record, err := orders.Read(lsn, nil)
	check(err)
	fmt.Printf("%s\n", record)
	check(set.Close())
	// Output: order 1
}
