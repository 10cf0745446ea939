package wal_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/tidemark/tidemark/wal"
)

// AppendAsync returns before the record is written. A Wait for the last record covers all before it.
func ExampleLog_AppendAsync() {
	l := memory()
	defer l.Close()
	var last wal.Pending
	for _, line := range []string{"a", "b", "c"} {
		var err error
		if last, err = l.AppendAsync([]byte(line)); err != nil {
			log.Fatal(err)
		}
	}
	fmt.Println(last.Wait(context.Background()), l.DurableLSN())
	// Output:
	// <nil> 3
}

// An engine has applied records up to LSN 3, and the log has lost the last one. AppendAt refuses the
// next change. For a whole engine see the example of the package.
func ExampleLog_AppendAt() {
	l := memory("a", "b")
	defer l.Close()
	applied := wal.LSN(3)
	_, err := l.AppendAt(applied+1, []byte("d"))
	fmt.Println(errors.Is(err, wal.ErrConflict), err)
	// Output:
	// true wal: conflict: the append wants LSN 4, and would get 3
}

// A batch survives whole or not at all; a raft follower replaces what conflicts
// and stores its vote in the same sync.
func ExampleLog_AppendBatch() {
	l, err := wal.Open("log", &wal.Options{FS: wal.NewMemFS()})
	if err != nil {
		log.Fatal(err)
	}
	defer l.Close()
	var b wal.Batch
	for _, entry := range []string{"term 1: a", "term 1: b", "term 1: c"} {
		b.Add([]byte(entry))
	}
	first, err := l.AppendBatch(&b)
	fmt.Println(first, l.LastLSN(), err)

	b.Reset()
	b.TruncateBack(1) // the leader has other entries behind 1
	b.SetFirst(2)
	b.Add([]byte("term 2: B"))
	b.SetMeta([]byte("term 2"))
	first, err = l.AppendBatch(&b)
	fmt.Println(first, l.LastLSN(), err, string(l.Meta()))

	b.Reset()
	b.SetFirst(9)
	b.Add([]byte("term 2: too far on"))
	_, err = l.AppendBatch(&b)
	fmt.Println(errors.Is(err, wal.ErrConflict))
	// Output:
	// 1 3 <nil>
	// 2 2 <nil> term 2
	// true
}

// Follow delivers what is there and then waits for more.
func ExampleLog_Follow() {
	l, err := wal.Open("log", &wal.Options{FS: wal.NewMemFS()})
	if err != nil {
		log.Fatal(err)
	}
	defer l.Close()
	mustAppend(l, "before")
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	for r, err := range l.Follow(ctx, 1) {
		if err != nil {
			fmt.Println(err)
			break
		}
		fmt.Println(r.LSN, string(r.Data))
		switch r.LSN {
		case 1:
			mustAppend(l, "while it is followed")
		case 2:
			stop()
		}
	}
	// Output:
	// 1 before
	// 2 while it is followed
	// context canceled
}

// A reader is for those who want to pull, and to look again later.
func ExampleReader() {
	l, err := wal.Open("log", &wal.Options{FS: wal.NewMemFS()})
	if err != nil {
		log.Fatal(err)
	}
	defer l.Close()
	r, err := l.NewReader(1)
	if err != nil {
		log.Fatal(err)
	}
	defer r.Close()
	for range 2 {
		mustAppend(l, "news")
		for r.Next() {
			fmt.Println(r.Record().LSN, string(r.Record().Data))
		}
		fmt.Println("caught up:", r.Err() == nil)
	}
	// Output:
	// 1 news
	// caught up: true
	// 2 news
	// caught up: true
}

// A hold keeps what a slow reader still needs from TruncateFront.
func ExampleLog_Hold() {
	l, err := wal.Open("log", &wal.Options{FS: wal.NewMemFS()})
	if err != nil {
		log.Fatal(err)
	}
	defer l.Close()
	for range 10 {
		mustAppend(l, "x")
	}
	h, err := l.Hold("replica 2", 4)
	fmt.Println(err, l.TruncateFront(8), l.FirstLSN())
	h.Move(6)
	fmt.Println(l.TruncateFront(8), l.FirstLSN())
	h.Release()
	fmt.Println(l.TruncateFront(8), l.FirstLSN())
	// Output:
	// <nil> <nil> 4
	// <nil> 6
	// <nil> 8
}
