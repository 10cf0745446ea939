package wal_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"

	"github.com/tidemark/tidemark/wal"
)

// A tour of the calls, on a log of orders. The file docs/library/log.md explains each step.
func Example_tour() {
	dir, err := os.MkdirTemp("", "orders")
	check(err)
	defer os.RemoveAll(dir)
	ctx := context.Background()

	l, err := wal.Open(dir, nil)
	check(err)

	lsn, err := l.Append([]byte("order 17: placed"))
	check(err)
	fmt.Println(lsn) // 1

	p, err := l.AppendContext(ctx, 0, []byte("order 18: placed")) // 0: any LSN
	check(err)
	check(p.Wait(ctx))   // now it is durable
	fmt.Println(p.First) // 2

	var b wal.Batch
	b.Add([]byte("order 17: paid"))
	b.Add([]byte("order 17: shipped"))
	first, err := l.AppendBatch(&b)
	check(err)
	fmt.Println(first, l.LastLSN()) // 3 4

	data, err := l.Read(3, nil)
	check(err)
	fmt.Println(string(data)) // order 17: paid

	for r, err := range l.Records(l.FirstLSN()) {
		check(err)
		fmt.Println(r.LSN, string(r.Data)) // records 1 to 4
	}

	go func() {
		_, err := l.Append([]byte("order 18: paid"))
		check(err)
	}()
	for r, err := range l.Follow(ctx, 5) {
		check(err)
		fmt.Println(r.LSN, string(r.Data)) // 5 order 18: paid
		break
	}

	check(l.TruncateFront(2)) // drops record 1
	check(l.TruncateBack(4))  // drops record 5
	fmt.Println(l.Bounds())   // 2 4

	b.Reset()
	b.Add([]byte("order 19: placed"))
	b.SetMeta([]byte("next order: 20"))
	_, err = l.AppendBatch(&b)
	check(err)
	fmt.Println(string(l.Meta())) // next order: 20

	hold, err := l.Hold("mailer", 3)
	check(err)
	check(l.TruncateFront(5))
	fmt.Println(l.FirstLSN()) // 3, since the mailer still needs that record
	hold.Release()

	check(l.TruncateFront(l.LastLSN() + 1)) // drops all records
	check(l.Reclaim(ctx))

	check(l.Close())

	l, err = wal.Open(dir, nil)
	check(err)
	_, err = l.Read(5, nil)
	fmt.Println(errors.Is(err, wal.ErrTruncated), l.FirstLSN(), string(l.Meta()))
	check(l.Close())
	// Output:
	// 1
	// 2
	// 3 4
	// order 17: paid
	// 1 order 17: placed
	// 2 order 18: placed
	// 3 order 17: paid
	// 4 order 17: shipped
	// 5 order 18: paid
	// 2 4
	// next order: 20
	// 3
	// true 6 next order: 20
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
