package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"runtime/metrics"
	"slices"
	"time"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/archive"
)

// ArchiveResult has the figures that only the workloads of [Archive] have.
type ArchiveResult struct {
	Lag  time.Duration // the highest
	Heap int64         // the most bytes that a restore has added
}

// The workload of restores, and the targets.
const (
	archiveRestore = "archive, restore"

	archivedLog    = "archived"
	copiedLarge    = "copy"
	restoredLarge  = "restore"
	restoredSmall  = "restore of a tenth"
	restoreRecords = 4 << 20 // of CommonSize: 1 GiB
)

var archiveGoroutines = []int{1, 8, 64}

func archiveName(goroutines int) string { return fmt.Sprintf("archive, %d at once", goroutines) }

// Archive returns workloads of durable appends with and without an archive, and one of restores. The
// archives of the appends are in the directory store or, if that is "", beside the log.
func Archive(store string) []Workload { return archiveOf(store, restoreRecords) }

func archiveOf(store string, records int) (list []Workload) {
	for _, n := range archiveGoroutines {
		list = append(list, Workload{Name: archiveName(n), Rounds: 15, For: 2 * time.Second,
			Targets: []Target{Tidemark(plainNew, wal.Options{}), Tidemark(archivedLog, wal.Options{})},
			Run: func(r *Running) (Result, error) {
				if r.Target.Name == plainNew {
					return Durable(n, CommonSize).Run(r)
				}
				return whileArchived(r, cmp.Or(store, filepath.Dir(r.Dir)), Durable(n, CommonSize))
			}})
	}
	return append(list, Workload{Name: archiveRestore, Rounds: 7, StaysOpen: true, Run: restoreOnce,
		Targets: []Target{saved(copiedLarge, records), saved(restoredLarge, records), saved(restoredSmall, records/10)}})
}

// whileArchived runs w while the log is archived below parent, with the default options.
func whileArchived(r *Running, parent string, w Workload) (res Result, err error) {
	dir, err := os.MkdirTemp(parent, "archive-")
	if err != nil {
		return res, err
	}
	a, err := archive.Start(r.Log.(*tidemark).log, archive.Dir(dir), nil)
	if err != nil {
		return res, err
	}
	lag := highest(func() int64 { return int64(a.Status().Lag) })
	res, err = w.Run(r)
	res.Archive.Lag = time.Duration(lag())
	return res, errors.Join(err, a.Close(context.Background()), archive.End(r.Log.(*tidemark).log), os.RemoveAll(dir))
}

// highest calls f every 10 ms. The result ends that, and returns the highest value.
func highest(f func() int64) func() int64 {
	result := make(chan int64)
	go func() {
		for most, tick := f(), time.Tick(10*time.Millisecond); ; most = max(most, f()) {
			select {
			case <-tick:
			case result <- most:
				return
			}
		}
	}()
	return func() int64 { return max(f(), <-result) }
}

// storeOf returns the directory with the archive of the log in dir.
func storeOf(dir string) string { return filepath.Join(filepath.Dir(dir), "store") }

// saved returns a target whose log has so many records, and an archive of them.
func saved(name string, records int) Target {
	return Target{Name: name, Open: func(dir string, o Options) (Log, error) {
		l, err := wal.Open(dir, &wal.Options{Sync: wal.SyncNone})
		if err != nil {
			return nil, err
		}
		var b wal.Batch
		for range 32 { // a group as 64 goroutines make it
			b.Extend(CommonSize)
		}
		for n := 0; n < records && err == nil; n += b.Len() {
			_, err = l.AppendBatch(&b)
		}
		if err == nil {
			var a *archive.Archiver
			if a, err = archive.Start(l, archive.Dir(storeOf(dir)), nil); err == nil {
				err = a.Close(context.Background())
			}
		}
		if err != nil {
			return nil, errors.Join(err, l.Close())
		}
		return &tidemark{log: l}, nil
	}}
}

// restoreOnce restores the archive of r, or copies the segments of its log. Both end with a sync.
func restoreOnce(r *Running) (Result, error) {
	l, to := r.Log.(*tidemark).log, filepath.Join(filepath.Dir(r.Dir), "restored")
	runtime.GC()
	runtime.GC() // empties the pools
	before, heap := heapBytes(), highest(heapBytes)
	res, err := measured(r.Dir, func() (records, bytes int64, _ []*samples, err error) {
		if r.Target.Name == copiedLarge {
			err = copySegments(l, to)
		} else {
			_, err = archive.Restore(context.Background(), archive.Dir(storeOf(r.Dir)), to, nil)
		}
		return int64(l.LastLSN()), int64(l.LastLSN()) * CommonSize, nil, err
	})
	res.Archive.Heap = heap() - before
	return res, errors.Join(err, os.RemoveAll(to))
}

func heapBytes() int64 {
	s := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	metrics.Read(s)
	return int64(s[0].Value.Uint64())
}

// copySegments copies as cp does: within the kernel, if that can.
func copySegments(l *wal.Log, dir string) error {
	err := os.Mkdir(dir, 0o755)
	for _, s := range l.Segments() {
		if err == nil {
			err = copyFile(s.Path, filepath.Join(dir, filepath.Base(s.Path)), s.Size)
		}
	}
	return err
}

func copyFile(from, to string, size int64) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.Create(to)
	if err != nil {
		return err
	}
	_, err = io.CopyN(out, in, size)
	return errors.Join(err, out.Sync(), out.Close())
}

// archiveVerdicts returns the verdicts on m, if that is a workload of [Archive].
func archiveVerdicts(m Measured) (list []verdict) {
	add := func(what, goal string, met bool, format string, figure float64) {
		list = append(list, judge(m.Workload+": "+what, goal, met, format, figure))
	}
	switch {
	case len(m.Rounds) == 0:
	case m.Workload == archiveRestore:
		v := m.relative(restoredLarge, copiedLarge, Result.Rate)
		add("speed, to a copy", "0.70", v >= 0.7, "%.2f", v)
		v = m.relative(restoredLarge, restoredSmall, func(r Result) float64 { return r.Took.Seconds() })
		add("time for 10 times the data", "12", v <= 12, "%.1f", v)
		heap := func(r Result) float64 { return float64(r.Archive.Heap) / (1 << 20) }
		small, large := heap(m.worst(restoredSmall, heap)), heap(m.worst(restoredLarge, heap))
		add("heap for 10 times the data", fmt.Sprintf("%.0f MiB", small), math.Round(large) <= math.Round(small), "%.0f MiB", large)
	case slices.Contains(m.Targets, archivedLog):
		v := m.relative(archivedLog, plainNew, Result.Rate)
		add("to plain", "0.90", v >= 0.9, "%.2f", v)
		lag := func(r Result) float64 { return r.Archive.Lag.Seconds() }
		v = lag(m.worst(archivedLog, lag))
		add("highest lag", "2 s", v <= 2, "%.2f s", v)
	}
	return list
}
