//go:build !race

// With the race detector some of these allocate, so there is nothing to be seen:
// see alloc_race_test.go.

package wal

import (
	"context"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/codectest"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// warm appends enough for all memory that is kept to have grown.
func (l *testLog) warm() *testLog {
	l.t.Helper()
	for range 2000 {
		l.append("0123456789abcdef0123456789abcdef")
	}
	return l
}

// requireNoAllocs requires that f allocates nothing. The file system in memory
// does when a file grows, which is not the log's; so space is reserved at first.
func requireNoAllocs(t *testing.T, f func()) {
	t.Helper()
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	require.Zero(t, testing.AllocsPerRun(2000, f))
}

// TestNothingIsAllocatedOnTheDisk is about the calls of the operating system.
func TestNothingIsAllocatedOnTheDisk(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	// The log asks for the free space after each MiB. Go 1.25 puts five values of that call on the
	// heap, since it does not see through syscall.RawConn. Later compilers keep them on the stack.
	perMiB := 0
	if strings.HasPrefix(runtime.Version(), "go1.25") {
		perMiB = 5
	}
	for name, c := range map[string]struct {
		opts Options
		size int
	}{
		"interval": {Options{SegmentSize: MaxSegmentSize, Sync: SyncInterval, SyncEvery: time.Hour}, 256},
		"always":   {Options{}, 256},
		"large":    {Options{firstSegment: 32 << 20}, 256 << 10},
	} {
		l := openAt(t, t.TempDir()+"/log", c.opts)
		for range scale.Pick(t, 100, 2000, 2000, 2000) { // as warm does, but each append may wait for the disk
			l.append("0123456789abcdef0123456789abcdef")
		}
		l.makeNow() // or the allocations for the next segment would count as those of the appends
		data := make([]byte, c.size)
		allocs := testing.AllocsPerRun(100, func() {
			if _, err := appendAndWait(l.Log, data); err != nil {
				t.Error(err)
			}
		})
		require.LessOrEqual(t, int(allocs), perMiB*c.size/(1<<20), name)
		l.close()
	}
}

func TestNothingIsAllocated(t *testing.T) {
	data := make([]byte, 256)
	for _, policy := range []SyncPolicy{SyncAlways, SyncInterval, SyncNone} {
		l := open(t, Options{SegmentSize: 32 << 20, Sync: policy}).warm()
		requireNoAllocs(t, func() {
			if _, err := l.Append(data); err != nil {
				t.Error(err)
			}
		})
		requireNoAllocs(t, func() {
			if _, err := appendAndWait(l.Log, data); err != nil {
				t.Error(err)
			}
		})
		requireNoAllocs(t, func() {
			if err := appendAndWaitWritten(ctx, l.Log, data); err != nil {
				t.Error(err)
			}
		})
		next := l.LastLSN() + 1
		requireNoAllocs(t, func() {
			p, err := l.AppendAt(next, data)
			if err == nil {
				err = l.WaitDurable(ctx, p.Last)
			}
			if next++; err != nil {
				t.Error(err)
			}
		})
		requireNoAllocs(t, func() {
			var head [8]byte
			p, err := l.AppendContext(context.Background(), 0, head[:], data)
			if err == nil {
				err = p.Wait(ctx)
			}
			if err != nil {
				t.Error(err)
			}
		})
		var b Batch
		requireNoAllocs(t, func() {
			b.Reset()
			for range 4 {
				b.Add(data)
			}
			copy(b.Extend(len(data)), data)
			if _, err := l.AppendBatch(&b); err != nil {
				t.Error(err)
			}
		})
		l.close()
	}
}

func TestNothingIsAllocatedByReading(t *testing.T) {
	l := open(t, Options{SegmentSize: 32 << 20})
	for range 10 {
		l.warm()
	}
	buf := make([]byte, 0, 1024)
	lsn := LSN(1)
	requireNoAllocs(t, func() {
		if _, err := l.Read(lsn, buf); err != nil {
			t.Error(err)
		}
		lsn = (lsn+37)%l.LastLSN() + 1
	})
	r := l.reader(1, 1) // its buffer is there
	requireNoAllocs(t, func() {
		if !r.Next() {
			t.Error("no record", r.Err())
		}
	})
	require.NoError(t, r.Close())
}

// bytesPerRun returns the mean number of bytes that a call of f allocates. The counter is that of the
// whole process, and the runtime adds 5 KiB whenever it starts a thread. So the least of three means counts.
func bytesPerRun(runs uint64, f func()) uint64 {
	var means [3]uint64
	for i := range means {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for range runs {
			f()
		}
		runtime.ReadMemStats(&after)
		means[i] = (after.TotalAlloc - before.TotalAlloc) / runs
	}
	return slices.Min(means[:])
}

func TestReadingOneRecordAllocatesLittle(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	l, places := sized(t, memfs.NewMem())
	kept := l.reader(1, l.LastLSN())
	for name, one := range shortReads {
		most := uint64(8 << 10)
		if name == "Seek" {
			most = 0
		}
		for _, lsn := range places {
			one(l, kept, lsn) // the index is there the second time
			require.LessOrEqual(t, bytesPerRun(10, func() { one(l, kept, lsn) }), most, "%s of record %d", name, lsn)
		}
	}
}

// TestNothingIsAllocatedByManyCommitters counts what 100,000 appends of several
// goroutines allocate together, waiters and all.
func TestNothingIsAllocatedByManyCommitters(t *testing.T) {
	const goroutines, n = 8, 12500
	l := open(t, Options{SegmentSize: 64 << 20}).warm()
	appendBy(t, l.Log, goroutines, 500, (*Log).Append)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	appendBy(t, l.Log, goroutines, n, (*Log).Append)
	runtime.ReadMemStats(&after)
	perAppend := float64(after.Mallocs-before.Mallocs) / (goroutines * n)
	t.Logf("%.5f allocations an append", perAppend)
	require.Less(t, perAppend, 0.01)
}

// heap returns how many bytes are in use.
func heap() int64 {
	runtime.GC() // twice, since a sync.Pool keeps what it has over the first
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// TestRestingLogKeepsLittleMemory: a second after a burst a log has given back what that took.
func TestRestingLogKeepsLittleMemory(t *testing.T) {
	const burst, most = 6 << 20, 256 << 10
	async := func(size int) func(*testing.T, *Log) {
		return func(t *testing.T, l *Log) {
			data := make([]byte, size)
			for range burst / size {
				if _, err := l.AppendAsync(data); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	for name, append := range map[string]func(*testing.T, *Log){ // want would keep the records of a testLog
		"small records":  async(256),
		"a large record": async(burst),
		"awaited records": func(t *testing.T, l *Log) {
			for _, size := range []int{burst / 2, 4 << 10, 4 << 10, burst / 2, 4 << 10, 4 << 10} {
				require.NoError(t, second(l.Append(make([]byte, size))))
			}
		},
	} {
		for _, policy := range sample(t, 2, []SyncPolicy{SyncAlways, SyncInterval, SyncNone}) {
			synctest.Test(t, func(t *testing.T) {
				before := heap()
				l, err := Open(t.TempDir()+"/log", &Options{Sync: policy})
				require.NoError(t, err)
				append(t, l)
				pass(time.Second)
				synctest.Wait()
				kept := heap() - before
				require.NoError(t, l.Close())
				require.Less(t, kept, int64(most), "%s, policy %d", name, policy)
			})
		}
	}
}

// TestShortPauseKeepsMemory: a load with pauses does not make its memory anew each time, and
// a log at rest is not woken.
func TestShortPauseKeepsMemory(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, l *testLog) {
		kept := func() int { return l.queueMemory() }
		for range 3 {
			require.NoError(t, l.async(strings.Repeat("x", 100<<10)).Wait(ctx))
			pass(800 * time.Millisecond)
			require.Greater(t, kept(), 100<<10)
		}
		pass(200 * time.Millisecond)
		synctest.Wait()
		require.Less(t, kept(), 10<<10)
		require.True(t, l.flusherSleeps(), "the flusher has a timer")
	})
}

func TestEncodedAppendsAndReadsAllocateNothing(t *testing.T) {
	l := open(t, Options{Codec: newCodec(t, CodecOptions{Keys: codectest.NewKeys(1).Get, Compressor: codectest.Runs{}})})
	data, dst := make([]byte, 256), make([]byte, 512)
	requireNoAllocs(t, func() {
		if _, err := l.Append(data); err != nil {
			t.Error(err)
		}
	})
	requireNoAllocs(t, func() {
		if _, err := l.Read(1, dst[:0]); err != nil {
			t.Error(err)
		}
	})
}
