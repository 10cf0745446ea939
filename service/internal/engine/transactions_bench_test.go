package engine

import (
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/entry"
)

func openForBenchmark(b *testing.B, dir string) *Engine {
	e, err := Open(Options{Dir: dir, Reserve: -1})
	require.NoError(b, err)
	b.Cleanup(func() { e.Close() })
	return e
}

// runApps lets some producers do n transactions together.
func runApps(apps []*app, n int, transaction func(*app)) {
	var begun atomic.Int64
	var running sync.WaitGroup
	for _, a := range apps {
		running.Go(func() {
			for begun.Add(1) <= int64(n) {
				transaction(a)
			}
		})
	}
	running.Wait()
}

func startApps(b *testing.B, e *Engine, n int) (apps []*app) {
	for i := range n {
		apps = append(apps, startApp(b, fmt.Sprint("app-", i), func() *Engine { return e }, func(string) *Engine { return e }))
	}
	return apps
}

// BenchmarkDecisions measures the meta log on real files. A transaction has a group and no partition,
// so it takes two durable commands, and no marker.
func BenchmarkDecisions(b *testing.B) {
	for _, callers := range []int{1, 64} {
		b.Run(fmt.Sprint("callers=", callers), func(b *testing.B) {
			e := openForBenchmark(b, b.TempDir())
			apps := startApps(b, e, callers)
			b.ReportAllocs()
			b.ResetTimer()
			runApps(apps, b.N, func(a *app) {
				require.NoError(b, TransactionsOf(e).AddGroup(ctx, a.TransactionProducer, "g"))
				require.NoError(b, a.end(a.ending(true)))
			})
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "decisions/s")
		})
	}
}

// BenchmarkFetchAmongAborts shows that the number of aborted transactions in a partition matters neither for a
// fetch nor for the memory. The heap is what an engine takes after its start and one fetch.
func BenchmarkFetchAmongAborts(b *testing.B) {
	const fetched = 1000 // offsets
	for _, aborts := range []int{10_000, 100_000} {
		b.Run(fmt.Sprint("aborts=", aborts), func(b *testing.B) {
			dir := b.TempDir()
			fillWithAborts(b, dir, aborts)
			before := liveHeap()
			p := partitionOf(b, openForBenchmark(b, dir), "a")
			fetchAborted(b, p, 0, fetched)
			heap := liveHeap() - before

			end := uint64(2 * aborts) // each has a record and a marker
			for _, place := range []struct {
				name string
				from uint64
			}{{"start", 0}, {"middle", end / 2}, {"end", end - fetched}} {
				b.Run(place.name, func(b *testing.B) {
					b.ReportAllocs()
					for b.Loop() {
						fetchAborted(b, p, place.from, place.from+fetched)
					}
					b.ReportMetric(float64(heap)/1024, "heap-KiB")
				})
			}
		})
	}
}

func fillWithAborts(b *testing.B, dir string, n int) {
	e, err := Open(Options{Dir: dir, Reserve: -1})
	require.NoError(b, err)
	_, err = e.CreateLog("a", nil)
	require.NoError(b, err)
	runApps(startApps(b, e, 64), n, func(a *app) { require.NoError(b, a.write("a", "k=v").end(a.ending(false))) })
	require.NoError(b, e.Close())
}

// fetchAborted reads some offsets with a new cursor, as a fetch does. All their batches must be aborted.
func fetchAborted(b *testing.B, p Partition, from, to uint64) {
	c, err := p.Cursor(from)
	require.NoError(b, err)
	defer c.Close()
	committed := Committed(c)
	for e, err := range c.Entries() {
		if _, aborted := committed.Aborted(); err != nil || e.Kind == entry.KindRecords && !aborted {
			b.Fatalf("offset %d is not aborted: %v", c.Offset(), err)
		}
		c.Advance(e.Next())
		if c.Offset() >= to {
			return
		}
	}
	b.Fatalf("the partition ends at offset %d, want %d", c.Offset(), to)
}

func liveHeap() int64 {
	runtime.GC()
	runtime.GC() // a pool keeps its items through one
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}
