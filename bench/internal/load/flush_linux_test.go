package load

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/rounds"
)

// BenchmarkFlush says whether the logs of a process could share the flush of the device. Each of n
// files gets a record of 256 bytes, and all n records are then made durable:
//
//	one file      one write of all records to one file, and fdatasync: what one log does
//	n goroutines  a write and fdatasync for each file, at once: what n logs do
//	in turn       the same by one goroutine
//	syncfs        a write for each file, and one syncfs
//	range         a write and sync_file_range for each file, and fdatasync of one of them
//
// The blocks of all files were written before. The ways take turns. The figures are medians: the
// records a second, relative to one file, and the flushes of the device for n records.
//
//	TMPDIR=DIR go test ./bench/internal/load -run - -bench Flush -benchtime 15x
//
// Tidemark offers wal/streams and wal/journal instead of a shared flush, for these reasons:
//
//   - One log stays several times as fast. Each file needs a write of its own page, while one log
//     writes all records side by side.
//   - The kernel already joins the flushes that wait at the same time.
//   - syncfs also waits for the pages of all other programs. On XFS it flushes the device only if
//     it has metadata to write, so it does not make the records durable.
//   - sync_file_range writes no metadata and does not flush the device. New blocks may be lost, and
//     all blocks on btrfs. One fdatasync afterwards flushes the whole device on ext4 and XFS, but no
//     documentation promises that.
func BenchmarkFlush(b *testing.B) {
	for _, n := range []int{1, 16, 200} {
		b.Run(fmt.Sprintf("files=%d", n), func(b *testing.B) { flushes(b, n) })
	}
}

// The ways of a benchmark take turns of this length.
const flushTurn = 100 * time.Millisecond

func flushes(b *testing.B, n int) {
	f := newFlusher(b, n)
	ways := f.ways()
	ratios, device := make([][]float64, len(ways)), make([][]float64, len(ways))
	var alone []float64
	for b.Loop() {
		var first float64
		for i, way := range ways {
			done, before, start := 0, diskOf(f.dir), time.Now()
			for ; time.Since(start) < flushTurn; done += way.rounds {
				if err := way.do(); err != nil {
					b.Fatal(way.name, ": ", err)
				}
			}
			rate := float64(done*n) / time.Since(start).Seconds()
			if i == 0 {
				first = rate
				alone = append(alone, rate)
			}
			ratios[i] = append(ratios[i], rate/first)
			device[i] = append(device[i], float64(diskOf(f.dir).less(before).Flushes)/float64(done))
		}
	}
	b.ReportMetric(0, "ns/op") // a turn has a fixed length
	b.ReportMetric(rounds.Median(alone), "one-file-records/s")
	for i, way := range ways {
		b.ReportMetric(rounds.Median(ratios[i]), way.name)
		b.ReportMetric(rounds.Median(device[i]), way.name+"-flushes")
	}
}

func TestEveryWayToFlushWritesToEveryFile(t *testing.T) {
	f := newFlusher(t, 3)
	for _, way := range f.ways()[1:] {
		copy(f.record, way.name)
		require.NoError(t, way.do())
		for _, file := range f.files {
			got := make([]byte, len(way.name))
			_, err := file.ReadAt(got, f.off)
			require.NoError(t, err)
			require.Equal(t, way.name, string(got))
		}
	}
}

// flushFile is the size of each file in bytes.
const flushFile = 1 << 20

type flusher struct {
	dir    string
	files  []*os.File
	record []byte // one for each file
	off    int64
}

func newFlusher(t testing.TB, n int) *flusher {
	f := &flusher{dir: t.TempDir(), record: bytes.Clone(poolOf(n * CommonSize))}
	for i := range n {
		sub := filepath.Join(f.dir, fmt.Sprint(i))
		require.NoError(t, os.Mkdir(sub, 0o755))
		file, err := rawFileOf(sub, flushFile, 0)
		require.NoError(t, err)
		t.Cleanup(func() { remove(file) })
		f.files = append(f.files, file)
	}
	return f
}

type flushWay struct {
	name   string
	rounds int // of records in a call of do
	do     func() error
}

func (f *flusher) ways() []flushWay {
	return []flushWay{{"one-file", 1, f.oneFile}, {"n-goroutines", recordsEach, f.together}, {"in-turn", 1, f.inTurn},
		{"syncfs", 1, f.syncfs}, {"range", 1, f.ranges}}
}

// next returns where the next record of each file begins.
func (f *flusher) next() int64 {
	f.off = (f.off + CommonSize) % (flushFile - int64(len(f.record)))
	return f.off
}

func (f *flusher) oneFile() error {
	if _, err := f.files[0].WriteAt(f.record, f.next()); err != nil {
		return err
	}
	return syncData(f.files[0])
}

// recordsEach is how many records each goroutine of together writes. It does not wait for the others.
const recordsEach = 8

func (f *flusher) together() error {
	errs := make([]error, len(f.files))
	off := f.next()
	var all sync.WaitGroup
	for i, file := range f.files {
		all.Go(func() {
			for range recordsEach {
				_, err := file.WriteAt(f.record[:CommonSize], off)
				errs[i] = errors.Join(errs[i], err, syncData(file))
			}
		})
	}
	all.Wait()
	return errors.Join(errs...)
}

// each writes a record to each file, and calls after for the file.
func (f *flusher) each(after func(file *os.File, off int64) error) error {
	off := f.next()
	for _, file := range f.files {
		if _, err := file.WriteAt(f.record[:CommonSize], off); err != nil {
			return err
		}
		if err := after(file, off); err != nil {
			return err
		}
	}
	return nil
}

func (f *flusher) inTurn() error {
	return f.each(func(file *os.File, _ int64) error { return syncData(file) })
}

// sysSyncfs are the numbers of a system call that package syscall lacks.
var sysSyncfs = map[string]uintptr{"amd64": 306, "arm64": 267}

func (f *flusher) syncfs() error {
	if err := f.each(func(*os.File, int64) error { return nil }); err != nil {
		return err
	}
	call, ok := sysSyncfs[runtime.GOARCH]
	if !ok {
		return syscall.ENOSYS
	}
	if _, _, err := syscall.Syscall(call, f.files[0].Fd(), 0, 0); err != 0 {
		return err
	}
	return nil
}

// The flags of sync_file_range.
const (
	waitBefore = 1
	writeOut   = 2
	waitAfter  = 4
)

func (f *flusher) ranges() error {
	err := f.each(func(file *os.File, off int64) error {
		return syscall.SyncFileRange(int(file.Fd()), off, CommonSize, writeOut)
	})
	for _, file := range f.files {
		if err == nil {
			err = syscall.SyncFileRange(int(file.Fd()), f.off, CommonSize, waitBefore|writeOut|waitAfter)
		}
	}
	if err != nil {
		return err
	}
	return syncData(f.files[0])
}
