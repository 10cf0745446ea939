package wal

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// TestReadersOfManySegmentsKeepFewFilesOpen reads a log that has more segments than files may be
// open, in this run and in the next.
func TestReadersOfManySegmentsKeepFewFilesOpen(t *testing.T) {
	const segments = 100
	mem := memfs.NewMem()
	mem.SetOpen(10)
	l := open(t, Options{FS: vfs.NewPool(mem, 1000), SegmentSize: small})
	l.moreSegments(segments)
	for range 2 {
		for range 2 {
			texts, err := collect(l.Records(1))
			require.NoError(t, err)
			require.Equal(t, segments, len(texts))
			l.is(1, segments)
		}
		l.reopen()
	}
}

// TestIndexesTakeBoundedMemory: those of this run, those read from seals, and those built
// anew, as long as the segments are there.
func TestIndexesTakeBoundedMemory(t *testing.T) {
	l := open(t, Options{SegmentSize: small})
	for run, most := range []int64{4096, 64, 64} {
		l.indexes().Most = most
		if run == 0 {
			l.moreSegments(100)
		}
		l.holds(l.FirstLSN(), l.LastLSN())
		l.settle()
		require.LessOrEqual(t, l.indexes().Bytes(), most)
		require.NotZero(t, l.indexes().Bytes())
		l.truncateFront(l.FirstLSN() + 10)
		l.close()
		require.Zero(t, l.indexes().Bytes())
		l.openAgain()
	}
}

// TestReadOnlyLogThatIsIdleReadsLittle looks again and again at a log that
// nobody writes to, and once after an append.
func TestReadOnlyLogThatIsIdleReadsLittle(t *testing.T) {
	bubble(t, Options{firstSegment: 1 << 20}, func(t *testing.T, l *testLog) {
		l.append(string(make([]byte, 1000)))
		pass(time.Second) // its mark is written
		fsys, read, _ := watched(l)
		v := l.viewOn(fsys)
		require.Greater(t, read.Swap(0), int64(1<<19), "it scans the segment once")
		for range 10 {
			later()
			require.EqualValues(t, 1, v.LastLSN())
		}
		require.Less(t, read.Load(), int64(10*(8192+64+4096+1)))
		l.fill(1)
		later()
		require.EqualValues(t, 2, v.LastLSN())
	})
}
