package wal_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// memory opens a log in memory that has the given records.
func memory(records ...string) *wal.Log {
	l, err := wal.Open("log", &wal.Options{FS: wal.NewMemFS()})
	if err != nil {
		log.Fatal(err)
	}
	mustAppend(l, records...)
	return l
}

func mustAppend(l *wal.Log, records ...string) {
	for _, r := range records {
		if _, err := l.Append([]byte(r)); err != nil {
			log.Fatal(err)
		}
	}
}

// A log in memory runs the same code as one on disk. Two logs with the same FS and directory are the
// same log, one after the other.
func ExampleNewMemFS() {
	fs := wal.NewMemFS()
	for n := range 2 {
		l, err := wal.Open("log", &wal.Options{FS: fs})
		if err != nil {
			log.Fatal(err)
		}
		lsn, err := l.Append(fmt.Append(nil, "run ", n))
		fmt.Println(lsn, err)
		if err := l.Close(); err != nil {
			log.Fatal(err)
		}
	}
	// Output:
	// 1 <nil>
	// 2 <nil>
}

// A read-only log works beside the writer, in this process or in another one. It sees new records
// without being opened again.
func Example_readOnly() {
	fs := wal.NewMemFS() // or a directory of the operating system
	writer, err := wal.Open("log", &wal.Options{FS: fs})
	if err != nil {
		log.Fatal(err)
	}
	defer writer.Close()
	mustAppend(writer, "one")

	reader, err := wal.Open("log", &wal.Options{FS: fs, ReadOnly: true})
	if err != nil {
		log.Fatal(err)
	}
	defer reader.Close()
	mustAppend(writer, "two")
	time.Sleep(2 * time.Millisecond) // real time: a read-only log looks at the directory every millisecond
	data, err := reader.Read(2, nil)
	fmt.Println(string(data), err)
	_, err = reader.Append([]byte("three"))
	fmt.Println(err)
	// Output:
	// two <nil>
	// wal: read-only
}

// SetFirst appends only if nobody else has appended meanwhile.
func ExampleBatch_SetFirst() {
	l := memory("balance 10")
	defer l.Close()

	var b wal.Batch
	b.SetFirst(l.LastLSN() + 1)
	b.Add([]byte("balance 5"))
	mustAppend(l, "balance 0") // by somebody else
	_, err := l.AppendBatch(&b)
	fmt.Println(errors.Is(err, wal.ErrConflict), err)
	// Output:
	// true wal: conflict: the append wants LSN 2, and would get 3
}

// Meta is a small value that the log keeps beside the records. A batch can change it in the same
// sync, or alone.
func ExampleBatch_SetMeta() {
	l := memory("entry")
	defer l.Close()

	var b wal.Batch
	b.SetMeta([]byte("term 7, vote for 2"))
	_, err := l.AppendBatch(&b)
	fmt.Println(err, l.LastLSN(), string(l.Meta()))
	// Output:
	// <nil> 1 term 7, vote for 2
}

// Checkpoint copies a log that is in use. The copy opens as a log.
func ExampleLog_Checkpoint() {
	fs := wal.NewMemFS() // or a directory of the operating system
	l, err := wal.Open("log", &wal.Options{FS: fs})
	if err != nil {
		log.Fatal(err)
	}
	defer l.Close()
	mustAppend(l, "one")
	mustAppend(l, "two")
	last, err := l.Checkpoint("backup")
	fmt.Println("copied up to", last, err)
	mustAppend(l, "three")
	last, err = l.Checkpoint("backup") // adds what is new
	fmt.Println("copied up to", last, err)

	backup, err := wal.Open("backup", &wal.Options{FS: fs, ReadOnly: true})
	if err != nil {
		log.Fatal(err)
	}
	defer backup.Close()
	for r, err := range backup.Records(1) {
		fmt.Println(r.LSN, string(r.Data), err)
	}
	// Output:
	// copied up to 2 <nil>
	// copied up to 3 <nil>
	// 1 one <nil>
	// 2 two <nil>
	// 3 three <nil>
}

// TruncateBack drops the newest records. The log gives their LSNs to the next ones.
func ExampleLog_TruncateBack() {
	l := memory("a", "b", "c")
	defer l.Close()

	fmt.Println(l.TruncateBack(1), l.LastLSN())
	lsn, err := l.Append([]byte("B"))
	fmt.Println(lsn, err)
	// Output:
	// <nil> 1
	// 2 <nil>
}

// Reset drops all records. A raft follower does that when it installs a snapshot that is newer than
// its log.
func ExampleLog_Reset() {
	l := memory("a", "b", "c")
	defer l.Close()

	fmt.Println(l.Reset(1001), l.FirstLSN(), l.LastLSN())
	lsn, err := l.Append([]byte("d"))
	fmt.Println(lsn, err)
	// Output:
	// <nil> 1001 1000
	// 1001 <nil>
}

// The buckets of a Histogram are those of a Prometheus histogram.
func ExampleHistogram_Buckets() {
	l := memory("a", "b", "c")
	defer l.Close()

	var b strings.Builder
	h := l.Stats().SyncTime
	for bound, count := range h.Buckets() {
		fmt.Fprintf(&b, "wal_sync_seconds_bucket{le=\"%g\"} %d\n", bound.Seconds(), count)
	}
	fmt.Fprintf(&b, "wal_sync_seconds_bucket{le=\"+Inf\"} %d\n", h.Count)
	fmt.Fprintf(&b, "wal_sync_seconds_sum %g\nwal_sync_seconds_count %d\n", h.Sum.Seconds(), h.Count)
	fmt.Println(h.Count, strings.Count(b.String(), "_bucket"))
	// Output:
	// 3 103
}

// Hooks report what the log does. They run on a goroutine of their own and delay no append.
func ExampleHooks() {
	l, err := wal.Open("log", &wal.Options{FS: wal.NewMemFS(), Hooks: wal.Hooks{
		Truncated: func(first, last wal.LSN) { fmt.Println("records", first, "to", last, "are left") },
	}})
	if err != nil {
		log.Fatal(err)
	}
	for range 5 {
		mustAppend(l, "x")
	}
	if err := l.TruncateFront(4); err != nil {
		log.Fatal(err)
	}
	if err := l.Close(); err != nil { // returns after the last call of a hook
		log.Fatal(err)
	}
	// Output:
	// records 4 to 5 are left
}

// The Logger gets a line for everything that an operator should know.
func ExampleOptions_logger() {
	withoutTime := func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}
	l, err := wal.Open("log", &wal.Options{FS: wal.NewMemFS(), Name: "orders",
		Logger: slog.New(slog.NewTextHandler(os.Stdout, &slog.HandlerOptions{ReplaceAttr: withoutTime}))})
	if err != nil {
		log.Fatal(err)
	}
	if err := l.Close(); err != nil {
		log.Fatal(err)
	}
	// Output:
	// level=INFO msg="wal: open" wal=orders dir=log first=1 last=0 tail=clean
}

// A full disk does not end the log. The append that found no space is certainly not in the log, and
// later appends succeed once there is space.
func ExampleLog_Append_noSpace() {
	disk := waltest.New(512)
	l, err := wal.Open("log", &wal.Options{FS: disk.FS()})
	if err != nil {
		log.Fatal(err)
	}
	defer l.Close()
	disk.SetLimit(1) // the disk is full
	_, err = l.Append(make([]byte, 8<<20))
	fmt.Println(errors.Is(err, wal.ErrNoSpace), errors.Is(err, syscall.ENOSPC), l.LastLSN())

	disk.SetLimit(0) // somebody has made space
	lsn, err := l.Append([]byte("a"))
	fmt.Println(lsn, err)
	// Output:
	// true true 0
	// 1 <nil>
}

// A follower that is slower than TruncateFront loses records, and is told so. It goes on with the
// oldest record that is left, or from a snapshot. A [Hold] avoids that.
func ExampleLog_Follow_truncation() {
	l := memory("a", "b", "c", "d")
	defer l.Close()

	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	for next := wal.LSN(1); ctx.Err() == nil; {
		for r, err := range l.Follow(ctx, next) {
			if errors.Is(err, wal.ErrTruncated) {
				fmt.Println("missed", next, "to", l.FirstLSN()-1)
				next = l.FirstLSN()
				break
			}
			if err != nil {
				break
			}
			fmt.Println(r.LSN, string(r.Data))
			if next = r.LSN + 1; r.LSN == 1 {
				if err := l.TruncateFront(4); err != nil {
					log.Fatal(err)
				}
			} else {
				stop()
			}
		}
	}
	// Output:
	// 1 a
	// missed 2 to 3
	// 4 d
}

// Every read verifies its record. If one is damaged, the others can still be read, by their LSNs.
func ExampleLog_Read_damage() {
	disk := waltest.New(512)
	l, err := wal.Open("log", &wal.Options{FS: disk.FS()})
	if err != nil {
		log.Fatal(err)
	}
	defer l.Close()
	for _, s := range []string{"first", "second", "third"} {
		mustAppend(l, s)
	}
	path := l.Segments()[0].Path
	data, err := disk.ReadFile(path)
	if err != nil {
		log.Fatal(err)
	}
	f, err := disk.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		log.Fatal(err)
	}
	_, err = f.WriteAt([]byte("S"), int64(bytes.Index(data, []byte("second")))) // the disk rots
	if err := errors.Join(err, f.Close()); err != nil {
		log.Fatal(err)
	}

	for lsn := l.FirstLSN(); lsn <= l.LastLSN(); lsn++ {
		data, err := l.Read(lsn, nil)
		var damage *wal.CorruptError
		if errors.As(err, &damage) {
			fmt.Println("record", damage.LSN, "is damaged")
			continue
		}
		fmt.Println(lsn, string(data), err)
	}
	// Output:
	// 1 first <nil>
	// record 2 is damaged
	// 3 third <nil>
}

// A context ends the wait for a slow disk, and not the append: its outcome is open until another
// Wait returns it.
func ExamplePending_Wait() {
	disk := waltest.New(512)
	l, err := wal.Open("log", &wal.Options{FS: disk.FS()})
	if err != nil {
		log.Fatal(err)
	}
	defer l.Close()
	repaired := make(chan struct{})
	disk.OnChange(func(c waltest.Call) {
		if c.Op == waltest.Sync {
			<-repaired // the disk hangs
		}
	})
	p, err := l.AppendAsync([]byte("a"))
	if err != nil {
		log.Fatal(err)
	}
	ctx, stop := context.WithTimeout(context.Background(), 10*time.Millisecond)
	defer stop()
	fmt.Println(p.Wait(ctx))
	close(repaired)
	fmt.Println(p.Wait(context.Background()))
	// Output:
	// context deadline exceeded
	// <nil>
}

// Under SyncInterval an append returns before it is durable. Sync waits for all earlier appends.
func ExampleLog_Sync() {
	dir, err := os.MkdirTemp("", "log")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)

	l, err := wal.Open(dir, &wal.Options{Sync: wal.SyncInterval})
	if err != nil {
		log.Fatal(err)
	}
	defer l.Close()
	if _, err := l.Append([]byte("put ann 100")); err != nil { // survives a crash of the process
		log.Fatal(err)
	}
	if err := l.Sync(); err != nil { // now it also survives a power loss
		log.Fatal(err)
	}
	fmt.Println("durable up to LSN", l.DurableLSN())
	// Output:
	// durable up to LSN 1
}

// With KeepFree, the log refuses records before the disk is full. The engine can still save a snapshot.
func ExampleOptions_keepFree() {
	disk := waltest.New(512) // a simulated disk
	disk.SetLimit(10 << 20)
	l, err := wal.Open("log", &wal.Options{FS: disk.FS(), KeepFree: 8 << 20})
	if err != nil {
		log.Fatal(err)
	}
	defer l.Close()
	_, err = l.Append(make([]byte, 4<<20))
	fmt.Println(errors.Is(err, wal.ErrNoSpace)) // true: only 6 MiB would stay free
	// Output:
	// true
}

// After the last record is dropped, Reclaim frees the newest segment too.
func ExampleLog_Reclaim() {
	disk := waltest.New(512) // a simulated disk
	l, err := wal.Open("log", &wal.Options{FS: disk.FS()})
	if err != nil {
		log.Fatal(err)
	}
	defer l.Close()
	if _, err := l.Append(make([]byte, 4<<20)); err != nil {
		log.Fatal(err)
	}
	if err := l.TruncateFront(l.LastLSN() + 1); err != nil {
		log.Fatal(err)
	}
	if err := l.Reclaim(context.Background()); err != nil {
		log.Fatal(err)
	}
	fmt.Println(disk.Used() < 1<<20)
	// Output:
	// true
}

// These options suit thousands of quiet logs on one disk. Each begins with a small file that grows in place.
func ExampleOptions_smallLogs() {
	opts := &wal.Options{FirstSegmentSize: 8 << 10, GrowTo: 1 << 20, NoZeros: true, KeepFree: 1 << 30}
	opts.FS = wal.NewMemFS() // or nil: the operating system
	l, err := wal.Open("log", opts)
	if err != nil {
		log.Fatal(err)
	}
	defer l.Close()
	for range 100 {
		mustAppend(l, strings.Repeat("x", 1000))
	}
	fmt.Println(l.LastLSN(), "records in", l.Stats().Segments, "segment")
	// Output:
	// 100 records in 1 segment
}
