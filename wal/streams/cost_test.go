package streams

import (
	"fmt"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/format/streamop"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

func TestOpenReadsLittleOfTheData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, wal.Options{SegmentSize: 256 * kib})
		w.fill("a", 4000, kib)
		synctest.Wait()
		crashed := w.copyOfDisk()
		w.ok(w.Close())
		for most, disk := range map[int64]*waltest.Disk{400 * kib: w.disk, 2000 * kib: crashed} {
			var read atomic.Int64
			disk.Fail(waltest.Fault{At: -1, Match: func(c waltest.Call) bool {
				if c.Op == waltest.Read {
					read.Add(c.Size)
				}
				return false
			}})
			require.Equal(t, int64(4000), w.on(disk).Stats().Records)
			require.Less(t, read.Load(), most, "bytes read")
		}
	})
}

func TestReplayIsNoLongerThanTheLiveRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, wal.Options{SegmentSize: 16 << 20, FirstSegmentSize: 16 << 20})
		replayed := func(w *world) LSN { return w.log.LastLSN() - w.cleaner.root.Start }
		for range 70 {
			w.ok(w.fill("a", 1000, 1).Reset(1))
			synctest.Wait()
		}
		require.Less(t, replayed(w), LSN(50_000), "ops after a crash")
		w.fill("a", 2000, 1)
		w.ok(w.Close())
		require.Less(t, replayed(w), LSN(10), "ops after Close")
	})
}

func TestLargeSegmentsNeedFewerIndexes(t *testing.T) {
	for segment, indexed := range map[int64]bool{8 << 20: true, wal.DefaultSegmentSize: false} {
		w := newWorld(t, wal.Options{SegmentSize: segment})
		w.byHand()
		w.fill("a", 40_000, 1)
		w.ok(w.work(never))
		require.Equal(t, indexed, w.cleaner.root.Start > 1, "an index with segments of %d bytes", segment)
	}
}

func TestAppendsAllocateNothing(t *testing.T) {
	s, err := Open(t.TempDir(), &Options{Log: wal.Options{Sync: wal.SyncNone}})
	require.NoError(t, err)
	defer s.Close()
	st, err := s.Create("a", 1)
	require.NoError(t, err)
	data := make([]byte, 256)
	var b Batch
	for name, call := range map[string]func() error{
		"Append":      func() error { return second(st.Append(data)) },
		"AppendAsync": func() error { return second(st.AppendAsync(data)) },
		"AppendBatch": func() error {
			b.Reset()
			b.Stream(st).Add(data)
			b.Stream(st).Add(data)
			return s.AppendBatch(&b)
		},
	} {
		allocs := testing.AllocsPerRun(500, func() { err = call() })
		require.NoError(t, err)
		if !scale.Race { // the race detector makes a sync.Pool forget
			require.Zero(t, allocs, name)
		}
	}
}

func TestMemoryIsAsStated(t *testing.T) {
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // a sync.Pool keeps its values for one more
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	const streams, records = 1000, 4*blockLen + 1
	tb, before := newTable(&Set{}, streamop.Root{Start: 1}), heap()
	all := func(o op) int64 {
		for o.Stream = 1; o.Stream <= streams; o.Stream++ {
			if o.Kind == streamop.Describe {
				o.Body = streamop.Description{Name: fmt.Sprint("shard-", o.Stream)}.Append(nil)
			}
			if err := tb.apply(1, &o); err != nil {
				t.Fatal(err)
			}
		}
		return streams*kib + 14*tb.records
	}
	most := all(op{Kind: streamop.Describe, LSN: 1, Arg: 1})
	for lsn := LSN(1); lsn <= records; lsn++ {
		most = all(op{Kind: streamop.Append, LSN: lsn})
	}
	require.Less(t, heap()-before, most, "bytes")
	most = all(op{Kind: streamop.Front, LSN: records - 1}) // two records in two blocks
	require.Less(t, heap()-before, most, "bytes after a truncation")
	runtime.KeepAlive(&tb)
}

// Each recap waits for a sync, and callers append meanwhile. The journal would grow without end if
// the number of recaps grew with it.
func TestLargeJournalTakesFewRecaps(t *testing.T) {
	w := newWorld(t, wal.Options{SegmentSize: 1 << 20})
	w.byHand()
	st := w.add("a")
	for range 32 {
		w.ok(st.SetMeta(make([]byte, 60*kib)))
	}
	before := w.log.LastLSN()
	w.ok(w.recapIfDue(never, true))
	require.LessOrEqual(t, w.log.LastLSN()-before, LSN(2*4), "pads and recaps")
}
