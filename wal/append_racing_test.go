//go:build !race

package wal

import (
	"runtime"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// TestCallerThatChangesItsDataTooEarlyDamagesNothing has a data race on purpose. The records may get any
// content, but their checksums must be right.
func TestCallerThatChangesItsDataTooEarlyDamagesNothing(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(4))
	yields := intercept(memfs.NewMem(), func(vfs.Call) error {
		runtime.Gosched() // so that committers meet
		return nil
	})
	l := open(t, Options{FS: yields, SegmentSize: 4 << 20})
	shared := make([]byte, 8<<10)
	var stopped atomic.Bool
	defer stopped.Store(true)
	go func() {
		for !stopped.Load() {
			shared[0]++
		}
	}()
	appendBy(t, l.Log, 16, 100, func(l *Log, _ []byte) (LSN, error) { return l.Append(shared) })
	records, err := collect(l.Records(1))
	require.NoError(t, err)
	require.Len(t, records, 1600)
}
