package wal_test

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/tidemark/tidemark/wal"
)

// BenchmarkFootprint says what logs take of a machine. docs/performance.md has the figures.
//
//	go test ./wal -run - -bench Footprint -benchtime 1x
func BenchmarkFootprint(b *testing.B) {
	const count = 100
	b.Run("new", func(b *testing.B) {
		dir, before := b.TempDir(), takenBy("")
		logs := make([]*wal.Log, count)
		for i := range logs {
			logs[i] = openIn(b, filepath.Join(dir, fmt.Sprint(i)), wal.Options{})
		}
		takenBy(dir).less(before).report(b, "opened", count)
		for _, l := range logs {
			appendTo(b, l, 1, 256)
		}
		takenBy(dir).less(before).report(b, "used", count)
		time.Sleep(3 * time.Second) // real time: idle files are closed meanwhile
		takenBy(dir).less(before).report(b, "rest", count)
		runtime.KeepAlive(logs)
	})
	for _, goroutines := range []int{64, 1000} {
		b.Run(fmt.Sprintf("load/goroutines=%d", goroutines), func(b *testing.B) { underLoad(b, goroutines, 256, (*wal.Log).Append) })
	}
	b.Run("load/records=1MiB", func(b *testing.B) { underLoad(b, 8, 1<<20, (*wal.Log).Append) })
	b.Run("load/async", func(b *testing.B) {
		underLoad(b, 8, 4<<10, func(l *wal.Log, data []byte) (wal.LSN, error) {
			p, err := l.AppendAsync(data)
			return p.First, err
		})
	})
	b.Run("hold", func(b *testing.B) {
		l := openIn(b, filepath.Join(b.TempDir(), "log"), wal.Options{})
		before := takenBy("")
		holds := make([]*wal.Hold, 100*count)
		for i := range holds {
			holds[i], _ = l.Hold("x", 1)
		}
		takenBy("").less(before).report(b, "each", 100*count)
		runtime.KeepAlive(holds)
	})
	for _, size := range []int{256, 1 << 20} {
		b.Run(fmt.Sprintf("reader/size=%d", size), func(b *testing.B) { reading(b, size) })
	}
}

// reading reports the memory of a reader that has read ten records.
func reading(b *testing.B, size int) {
	const count = 20
	l := openIn(b, filepath.Join(b.TempDir(), "log"), wal.Options{})
	appendTo(b, l, 20, size)
	before := takenBy("")
	readers := make([]*wal.Reader, count)
	for i := range readers {
		readers[i], _ = l.NewReader(1)
		for range 10 {
			if !readers[i].Next() {
				b.Fatal(readers[i].Err())
			}
		}
	}
	takenBy("").less(before).report(b, "each", count)
	runtime.KeepAlive(readers)
}

// underLoad lets the goroutines append for two seconds while the log is truncated. It reports what the
// log takes then, and when it has rested without a record.
func underLoad(b *testing.B, goroutines, size int, add func(*wal.Log, []byte) (wal.LSN, error)) {
	data := make([]byte, size)
	var l *wal.Log
	var stop atomic.Bool
	var all sync.WaitGroup
	begin := make(chan struct{})
	for range goroutines { // before the first measurement, since they take memory too
		all.Go(func() {
			<-begin
			for !stop.Load() {
				if _, err := add(l, data); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	dir, before := b.TempDir(), takenBy("")
	l = openIn(b, filepath.Join(dir, "log"), wal.Options{})
	close(begin)
	var most taken
	for range 10 {
		time.Sleep(200 * time.Millisecond) // real time: the log is busy
		now := takenBy("").less(before)
		most = taken{heap: max(most.heap, now.heap), files: max(most.files, now.files)}
		if err := l.TruncateFront(l.DurableLSN() + 1); err != nil {
			b.Fatal(err)
		}
	}
	most.report(b, "load", 1)
	stop.Store(true)
	all.Wait()
	if err := errors.Join(l.Sync(), l.TruncateFront(l.LastLSN()+1)); err != nil {
		b.Fatal(err)
	}
	time.Sleep(3 * time.Second) // real time: the log rests
	takenBy(dir).less(before).report(b, "rest", 1)
	runtime.KeepAlive(l)
}

// taken is what logs take: bytes of memory, bytes on the disk, and open files.
type taken struct{ heap, disk, files int64 }

func takenBy(dir string) (t taken) {
	runtime.GC() // twice, since a sync.Pool keeps what it has over the first
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	open, _ := os.ReadDir("/proc/self/fd")
	t.heap, t.files = int64(m.HeapAlloc), int64(len(open))
	if dir == "" {
		return t
	}
	_ = filepath.WalkDir(dir, func(_ string, e fs.DirEntry, err error) error {
		if err != nil {
			return nil // removed meanwhile
		}
		if info, err := e.Info(); err == nil && !e.IsDir() {
			t.disk += info.Sys().(*syscall.Stat_t).Blocks * 512
		}
		return nil
	})
	return t
}

func (t taken) less(u taken) taken { return taken{t.heap - u.heap, t.disk - u.disk, t.files - u.files} }

func (t taken) report(b *testing.B, when string, count float64) {
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(t.heap)/1024/count, when+"-KiB")
	b.ReportMetric(float64(t.files)/count, when+"-files")
	if t.disk != 0 {
		b.ReportMetric(float64(t.disk)/1024/count, when+"-disk-KiB")
	}
}

func openIn(b *testing.B, dir string, opts wal.Options) *wal.Log {
	l, err := wal.Open(dir, &opts)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = l.Close() })
	return l
}

func appendTo(b *testing.B, l *wal.Log, n, size int) {
	var batch wal.Batch
	for range n {
		batch.Extend(size)
	}
	if _, err := l.AppendBatch(&batch); err != nil {
		b.Fatal(err)
	}
}
