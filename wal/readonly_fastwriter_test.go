package wal

import (
	"fmt"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
)

// besideFastWriter returns l's file system as a reader sees it beside a writer that is quick:
// before each read of a file it does something to l, as long as left is not 0.
// looks counts the listings of its directory.
func besideFastWriter(l *testLog, left, looks *int, write func(n int)) FS {
	var mu sync.Mutex // an examination reads with several goroutines
	return intercept(l.fs, func(c vfs.Call) error {
		if c.Op == vfs.List {
			*looks++
		}
		if c.Op == vfs.ReadAt {
			mu.Lock()
			if *left > 0 {
				*left--
				write(*left)
			}
			mu.Unlock()
		}
		return nil
	})
}

// TestHealthyLogBesideAFastWriterIsNotCorrupt: a writer commits, rotates, truncates and resets
// between any two reads of a read-only log and of an examination.
func TestHealthyLogBesideAFastWriterIsNotCorrupt(t *testing.T) {
	for name, c := range map[string]struct {
		size  int64
		reads int // of one examination, beside which it writes
		write func(l *testLog, n int)
	}{
		"commits":         {1 << 20, 10_000, func(l *testLog, n int) { l.fill(2) }},
		"many commits":    {1 << 20, 10_000, func(l *testLog, n int) { l.fill(20) }},
		"rotations":       {small, 100, func(l *testLog, n int) { l.fill(1 + n%40) }},
		"front truncated": {small, 100, func(l *testLog, n int) { l.fill(10); l.truncateFront(l.LastLSN() - 20) }},
		"back truncated":  {small, 100, func(l *testLog, n int) { l.fill(10); l.truncateBack(l.LastLSN() - 5); l.fill(1) }},
		"reset":           {small, 100, func(l *testLog, n int) { l.fill(10); l.reset(l.LastLSN() + 100); l.fill(3) }},
	} {
		t.Run(name, func(t *testing.T) {
			l := open(t, Options{SegmentSize: c.size, firstSegment: c.size}).fill(100)
			var left, looks int
			fsys := besideFastWriter(l, &left, &looks, func(n int) { c.write(l, n) })
			for n := range scale.Pick(t, 2, 20, 40, 400) {
				left, looks = c.reads-n, 0
				mode := []recovery.Mode{Strict, PointInTime}[n%2]
				p, err := recovery.Examine(recovery.Config{FS: fsys, Dir: l.dir, Mode: mode, Full: true, Live: true})
				require.NoError(t, err)
				require.NoError(t, p.Refusal())
				require.Empty(t, p.Report.Corruptions)
				if name == "commits" { // and no rotation
					require.Equal(t, 1, looks, "what is read again is the place that failed, and not the log")
				}
			}
			left = 20
			v := l.viewOn(fsys)
			for n := range scale.Pick(t, 2, 20, 40, 400) {
				left = c.reads - n
				if err := v.lookNow(); err != nil {
					require.NotErrorIs(t, err, ErrCorrupt) // a file may be gone for a moment, or another's
				}
			}
			left = 0
			require.NoError(t, v.lookNow())
			require.Equal(t, l.LastLSN(), v.LastLSN())
			require.NoError(t, v.Close())
			quiet, err := Open(l.dir, &Options{FS: l.fs, ReadOnly: true})
			require.NoError(t, err)
			require.Equal(t, l.LastLSN(), quiet.LastLSN())
			require.NoError(t, quiet.Close())
		})
	}
}

// TestExaminationBesideAWriterReadsTheLogOnce, whatever the writer does while it reads: drops the
// segments that it has yet to read, or makes new ones while the names are listed.
func TestExaminationBesideAWriterReadsTheLogOnce(t *testing.T) {
	for name, c := range map[string]struct {
		at    vfs.Op
		every int
		do    func(l *testLog)
	}{
		"front truncated":  {vfs.ReadAt, 20, func(l *testLog) { l.truncateFront(l.Segments()[1].First) }},
		"one segment more": {vfs.List, 1, func(l *testLog) { l.moreSegments(1) }},
		"three more":       {vfs.List, 1, func(l *testLog) { l.moreSegments(3) }},
		"three more, front truncated": {vfs.List, 1, func(l *testLog) {
			l.moreSegments(3)
			l.truncateFront(l.LastLSN() - 3)
		}},
	} {
		for _, full := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, full %v", name, full), func(t *testing.T) {
				l := open(t, Options{SegmentSize: small}).fillSegments(20)
				calls, lists := 0, 0
				var mu sync.Mutex
				fsys := vfs.Wrap(l.fs, func(call vfs.Call, do func(int) (int, error)) (int, error) {
					n, err := do(int(call.Size)) // the names are those from before
					mu.Lock()
					defer mu.Unlock()
					if call.Op == vfs.List {
						lists++
					}
					if call.Op == c.at {
						if calls++; calls%c.every == 0 {
							c.do(l)
							l.settle()
						}
					}
					return n, err
				})
				p, err := recovery.Examine(recovery.Config{FS: fsys, Dir: l.dir, Full: full, Live: true})
				require.NoError(t, err)
				require.NoError(t, p.Refusal())
				require.Equal(t, 1, lists, "it began again")
				require.Equal(t, l.LastLSN(), p.Report.Last)
				if full {
					require.Equal(t, l.FirstLSN(), p.Report.First)
				}
			})
		}
	}
}

// A segment that was made after the listing becomes another one before it is read, and the
// next examination finds another reason to doubt the same place.
func TestFileThatBecomesAnotherSegmentIsNotDamage(t *testing.T) {
	l := open(t, Options{SegmentSize: small, firstSegment: small})
	lists, reset := 0, false
	fsys := vfs.Wrap(l.fs, func(c vfs.Call, do func(int) (int, error)) (int, error) {
		n, err := do(int(c.Size))
		if c.Op == vfs.List {
			if lists++; lists == 1 {
				l.fill(1)
				require.NoError(t, l.TruncateFront(1)) // FRONT names the segment, and the list does not
			}
		}
		if c.Op == vfs.ReadAt && c.Off == 0 && c.Name == segment1 && !reset {
			reset = true
			l.reset(18)
			l.settle()
			l.fillSegments(4)
			l.settle()
		}
		return n, err
	})
	p, err := recovery.Examine(recovery.Config{FS: fsys, Dir: l.dir, Live: true})
	require.NoError(t, err)
	require.NotZero(t, l.reused())
	require.NoError(t, p.Refusal())
}

// A log that ends before Options.ExpectLSN is damaged, however far a writer takes it meanwhile.
func TestLostRecordsBesideAWriterAreReported(t *testing.T) {
	l := open(t, Options{}).fill(10)
	fsys := intercept(l.fs, func(c vfs.Call) error {
		if c.Op == vfs.List {
			l.fill(1)
		}
		return nil
	})
	require.ErrorIs(t, second(Open(l.dir, &Options{FS: fsys, ReadOnly: true, ExpectLSN: 1_000_000})), ErrCorrupt)
}

// TestRotIsNoWriteUnderWay: it is still there when the examination looks again, also if the
// writer has begun another segment by then.
func TestRotIsNoWriteUnderWay(t *testing.T) {
	for _, rotations := range []int{0, 1, 3} {
		l := open(t, Options{}).fill(10)
		at := l.Segments()[0]
		last := content(t, l.fs, at.Path)[at.Size-20]
		change(t, l.fs, at.Path, at.Size-20, string([]byte{last ^ 1}))
		lists := 0
		fsys := intercept(l.fs, func(c vfs.Call) error {
			if c.Op == vfs.List {
				if lists++; lists == 2 {
					l.fill(1)
					l.moreSegments(rotations)
				}
			}
			return nil
		})
		p, err := recovery.Examine(recovery.Config{FS: fsys, Dir: l.dir, Full: true, Live: true})
		require.NoError(t, err)
		require.ErrorIs(t, p.Refusal(), ErrCorrupt, "%d rotations", rotations)
	}
}
