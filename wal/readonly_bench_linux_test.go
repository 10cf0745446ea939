package wal

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/wal/internal/viewer"
)

// BenchmarkReadOnly says what a read-only log costs beside a writer: the processor time of one
// that follows 100 appends a second, beside 43 MiB in the active segment; a read after an
// append to a log of 40,000 segments; and a read of a log at rest whose tail is torn.
//
//	go test ./wal -run - -bench ReadOnly -benchtime 200x
func BenchmarkReadOnly(b *testing.B) {
	b.Run("follow 100 a second", func(b *testing.B) {
		l, dir := filled(b, 43<<20)
		appends := func(more func() bool) (share float64) {
			before, began := processorTime(b), time.Now()
			for more() {
				if _, err := l.Append(make([]byte, 256)); err != nil {
					b.Fatal(err)
				}
				time.Sleep(10 * time.Millisecond) // real time: it is measured
			}
			return 100 * float64(processorTime(b)-before) / float64(time.Since(began))
		}
		left := 200
		alone := appends(func() bool { left--; return left > 0 })
		v := readOnly(b, dir)
		seen := make(chan struct{}, 1<<16)
		go func() {
			for _, err := range v.Follow(b.Context(), v.LastLSN()+1) {
				if err != nil {
					return
				}
				seen <- struct{}{}
			}
		}()
		time.Sleep(100 * time.Millisecond) // real time: its Open is done, and a look
		both := appends(b.Loop)
		for range b.N {
			<-seen
		}
		b.ReportMetric(both-alone, "%-of-a-core")
	})
	for _, segments := range []int{1_000, 40_000} {
		b.Run(fmt.Sprintf("read after an append, %d segments", segments), func(b *testing.B) {
			dir := filepath.Join(b.TempDir(), "log")
			l := openAt(b, dir, Options{SegmentSize: MinSegmentSize, Sync: SyncNone})
			for range segments {
				l.fill(1)
				if err := l.Rotate(); err != nil {
					b.Fatal(err)
				}
			}
			l.fill(1)
			v := readOnly(b, dir)
			timed(b, func() time.Duration {
				lsn, err := l.Append([]byte("new"))
				if err != nil {
					b.Fatal(err)
				}
				time.Sleep(2 * viewer.LookEvery) // real time: so that a look is due
				return read(b, v, lsn)
			})
		})
	}
	b.Run("torn tail at rest", func(b *testing.B) {
		l, dir := filled(b, 43<<20)
		if _, err := l.Append(make([]byte, 100<<10)); err != nil {
			b.Fatal(err)
		}
		segments := l.Segments()
		newest := segments[len(segments)-1]
		copied := filepath.Join(b.TempDir(), "copy")
		if err := os.CopyFS(copied, os.DirFS(dir)); err != nil {
			b.Fatal(err)
		}
		f, err := vfs.OS().Open(filepath.Join(copied, filepath.Base(newest.Path)), vfs.ReadWrite)
		if err != nil {
			b.Fatal(err)
		}
		if _, err := f.WriteAt(make([]byte, 4096), newest.Size-50<<10); err != nil { // what follows it stays
			b.Fatal(err)
		}
		_ = f.Close()
		v := readOnly(b, copied)
		timed(b, func() time.Duration {
			time.Sleep(2 * viewer.LookEvery) // real time: so that a look is due
			return read(b, v, 1)
		})
	})
}

// filled returns a log on the disk whose active segment has so many bytes.
func filled(b *testing.B, size int64) (*testLog, string) {
	dir := filepath.Join(b.TempDir(), "log")
	l := openAt(b, dir, Options{Sync: SyncNone, firstSegment: DefaultSegmentSize})
	for data := make([]byte, 1000); ; {
		if _, err := l.Append(data); err != nil {
			b.Fatal(err)
		}
		if s := l.Segments(); s[len(s)-1].Size > size {
			return l, dir
		}
	}
}

func readOnly(b *testing.B, dir string) *Log {
	v, err := Open(dir, &Options{ReadOnly: true})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = v.Close() })
	return v
}

func read(b *testing.B, v *Log, lsn LSN) time.Duration {
	began := time.Now()
	if _, err := v.Read(lsn, nil); err != nil {
		b.Fatal(err)
	}
	return time.Since(began)
}

// timed reports the mean and the largest of what f returns.
func timed(b *testing.B, f func() time.Duration) {
	var all, most time.Duration
	runtime.GC()
	for b.Loop() {
		took := f()
		all, most = all+took, max(most, took)
	}
	b.ReportMetric(float64(all.Microseconds())/float64(b.N), "µs-a-read")
	b.ReportMetric(float64(most.Microseconds()), "µs-at-most")
	b.ReportMetric(0, "ns/op") // it has the pauses
}

func processorTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
