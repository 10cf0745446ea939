package main

import (
	"bytes"
	"context"
	"io"
	"path/filepath"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/wal"
)

// BenchmarkVerify compares the rate of verify with that of a scan of all records. It reports the
// ratio, and the most memory that verify had in use. The log has 4 GB with -scale long, else 256 MB.
func BenchmarkVerify(b *testing.B) {
	size := scale.Pick[int64](b, 256<<20, 256<<20, 1<<30, 4<<30)
	dir := filepath.Join(b.TempDir(), "log")
	l, err := wal.Open(dir, &wal.Options{Sync: wal.SyncNone})
	require.NoError(b, err)
	record := bytes.Repeat([]byte("tide"), 256)
	for n := int64(0); n < size; n += int64(len(record)) {
		_, err := l.AppendAsync(record)
		require.NoError(b, err)
	}
	require.NoError(b, l.Close())
	b.ResetTimer()
	var scan, verify time.Duration
	var most atomic.Uint64
	for range b.N {
		began := time.Now()
		l, err := wal.Open(dir, &wal.Options{ReadOnly: true})
		require.NoError(b, err)
		for _, err := range l.Records(l.FirstLSN()) {
			require.NoError(b, err)
		}
		require.NoError(b, l.Close())
		scan += time.Since(began)

		runtime.GC()
		var read atomic.Int64
		fsys := vfs.Wrap(vfs.OS(), func(c vfs.Call, do func(int) (int, error)) (int, error) {
			n, err := do(int(c.Size))
			if before := read.Add(int64(n)) - int64(n); c.Op == vfs.ReadAt && before/(64<<20) != (before+int64(n))/(64<<20) {
				var m runtime.MemStats
				runtime.ReadMemStats(&m)
				most.Store(max(most.Load(), m.HeapInuse))
			}
			return n, err
		})
		began = time.Now()
		require.Equal(b, exitSound, runOn(context.Background(), fsys, []string{"verify", dir}, nil, io.Discard, io.Discard))
		verify += time.Since(began)
	}
	b.ReportMetric(float64(size)*float64(b.N)/scan.Seconds()/1e6, "scan-MB/s")
	b.ReportMetric(float64(size)*float64(b.N)/verify.Seconds()/1e6, "verify-MB/s")
	b.ReportMetric(scan.Seconds()/verify.Seconds(), "verify/scan")
	b.ReportMetric(float64(most.Load())/(1<<20), "MiB-in-use")
}
