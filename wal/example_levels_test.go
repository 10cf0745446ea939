package wal_test

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/tidemark/tidemark/wal"
)

// Under SyncNone each append chooses whether it waits for the disk.
func ExamplePending_WaitWritten() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "wal")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)

	l, err := wal.Open(dir, &wal.Options{Sync: wal.SyncNone})
	if err != nil {
		log.Fatal(err)
	}
	defer l.Close()
	put := func(change string, durable bool) error {
		p, err := l.AppendContext(ctx, 0, []byte(change)) // accepted
		if err != nil {
			return err
		}
		if durable {
			return p.Wait(ctx) // survives a power loss
		}
		return p.WaitWritten(ctx) // survives a crash of the process
	}
	for _, durable := range []bool{false, true} {
		if err := put("put ann 100", durable); err != nil {
			log.Fatal(err)
		}
		fmt.Println("written:", l.LastLSN(), "durable:", l.DurableLSN())
	}
	// Output:
	// written: 1 durable: 0
	// written: 2 durable: 2
}
