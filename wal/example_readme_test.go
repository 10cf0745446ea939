package wal_test

import (
	"errors"
	"fmt"
	"log"
	"os"

	"github.com/tidemark/tidemark/wal"
)

// The life of a log: open, append, replay, truncate and close.
func Example() {
	dir, err := os.MkdirTemp("", "tidemark")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)

	l, err := wal.Open(dir, nil) // creates the log, or recovers it after a crash
	if err != nil {
		log.Fatal(err)
	}
	if err := errors.Join(use(l), l.Close()); err != nil {
		log.Fatal(err)
	}
	// Output:
	// 1 open account a
	// 2 debit a 5
	// 3 credit b 5
}

func use(l *wal.Log) error {
	// The record is durable when Append returns. Any goroutine may append.
	if _, err := l.Append([]byte("open account a")); err != nil {
		return err
	}

	// After a crash, the log has all records of a batch, or none.
	var transfer wal.Batch
	transfer.Add([]byte("debit a 5"))
	transfer.Add([]byte("credit b 5"))
	first, err := l.AppendBatch(&transfer)
	if err != nil {
		return err
	}

	// Replay the records. Each has a number, its LSN.
	for r, err := range l.Records(l.FirstLSN()) {
		if err != nil {
			return err
		}
		fmt.Println(r.LSN, string(r.Data))
	}

	// Drop the records before the batch, as an engine does after a snapshot.
	return l.TruncateFront(first)
}
