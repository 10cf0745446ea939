package wal

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
)

func TestReadAppendsToItsDestination(t *testing.T) {
	l := open(t, Options{}).fill(2)
	dst := make([]byte, 3, 1000)
	copy(dst, "abc")
	got, err := l.Read(2, dst)
	require.NoError(t, err)
	require.Equal(t, "abc"+l.want[2], string(got))
	require.Same(t, &dst[0], &got[0], "there was room")
	got, err = l.Read(3, dst)
	require.ErrorIs(t, err, ErrNotFound)
	require.Equal(t, "abc", string(got))
}

// shortReads are the ways to read the record at lsn alone. kept is a reader that has read before.
var shortReads = map[string]func(l *testLog, kept *Reader, lsn LSN) Record{
	"Records": func(l *testLog, _ *Reader, lsn LSN) Record {
		for r, err := range l.Records(lsn) {
			require.NoError(l.t, err)
			return r
		}
		return Record{}
	},
	"Follow": func(l *testLog, _ *Reader, lsn LSN) Record {
		for r, err := range l.Follow(ctx, lsn) {
			require.NoError(l.t, err)
			return r
		}
		return Record{}
	},
	"NewReader": func(l *testLog, _ *Reader, lsn LSN) Record { return l.reader(lsn, lsn).Record() },
	"Seek": func(l *testLog, kept *Reader, lsn LSN) Record {
		if err := kept.Seek(lsn); err != nil || !kept.Next() {
			l.t.Error("no record", lsn, err, kept.Err())
		}
		return kept.Record()
	},
}

// sized returns a log of several segments with records of 240 to 256 bytes, and the places of its first
// and last records, of records at the ends of segments, and of some others.
func sized(t *testing.T, fsys FS) (l *testLog, places []LSN) {
	l = open(t, Options{FS: fsys, SegmentSize: 256 << 10, Sync: SyncNone})
	for i := range 4000 {
		l.append(strings.Repeat("x", 256-i/2000*8*(i%3))) // the index does not say where each one of the second half is
	}
	for _, s := range l.Segments() {
		places = append(places, max(1, s.First-1), s.First, s.First+1, s.First+100)
	}
	require.Greater(t, len(places), 12)
	return l, append(places, l.LastLSN())
}

// countingReads returns a file system that adds the bytes of each read to read.
func countingReads(read *atomic.Int64) FS {
	return vfs.Wrap(memfs.NewMem(), func(c vfs.Call, do func(int) (int, error)) (int, error) {
		n, err := do(int(c.Size))
		if c.Op == vfs.ReadAt {
			read.Add(int64(n))
		}
		return n, err
	})
}

func TestTruncateBackReadsLittle(t *testing.T) {
	var read atomic.Int64
	l, _ := sized(t, countingReads(&read))
	last := l.Segments()[2].First - 5
	read.Store(0)
	require.NoError(t, l.TruncateBack(last))
	require.Less(t, read.Load(), int64(16<<10), "bytes read")
	require.Equal(t, last, l.reopen().LastLSN())
}

func TestReadingOneRecordReadsLittle(t *testing.T) {
	var read atomic.Int64
	l, places := sized(t, countingReads(&read))
	kept := l.reader(1, l.LastLSN())
	size := int64(segment.FrameSize(256) + segment.GroupHeaderSize) // each record has a group
	for name, one := range shortReads {
		exact := 0
		for _, lsn := range places {
			one(l, kept, lsn) // the index is there the second time
			read.Store(0)
			require.Equal(t, lsn, one(l, kept, lsn).LSN, name)
			require.LessOrEqual(t, read.Load(), size+4096, "%s of record %d", name, lsn)
			if read.Load() == size {
				exact++
			}
		}
		require.GreaterOrEqual(t, exact, len(places)/4, "%s: the index leads to the records between others of their size", name)
	}
}

func TestReaderThatReadsOnReadsLargePieces(t *testing.T) {
	var reads atomic.Int64
	l := open(t, Options{SegmentSize: 1 << 20, Sync: SyncNone, FS: vfs.Wrap(memfs.NewMem(), func(c vfs.Call, do func(int) (int, error)) (int, error) {
		if c.Op == vfs.ReadAt {
			reads.Add(1)
		}
		return do(int(c.Size))
	})})
	for len(l.Segments()) < 6 {
		l.append(strings.Repeat("x", 10_000))
	}
	r := l.reader(1, l.LastLSN()) // the indexes and heads are there now
	for range 2 {
		require.NoError(t, r.Seek(2))
		reads.Store(0)
		l.goesOn(r, 2, l.LastLSN())
		require.LessOrEqual(t, reads.Load(), int64(5+2*len(l.Segments())))
	}
}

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

func TestDataHandedOutIsNoViewOfTheFile(t *testing.T) {
	everywhere(t, Options{}, func(t *testing.T, l *testLog) {
		l.fill(1)
		data := l.read(1)
		r := l.reader(1, 1)
		path := l.Segments()[0].Path
		change(t, l.fs, path, segment.HeaderSize, strings.Repeat("another's", 100))
		require.Equal(t, l.want[1], string(data))
		require.Equal(t, l.want[1], string(r.Record().Data))
		require.ErrorIs(t, second(l.Read(1, nil)), ErrCorrupt)
	})
}
