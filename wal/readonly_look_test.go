package wal

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/viewer"
)

// oneLook is what a look at a log that is as it was reads: FRONT, where the next segment's
// opening group will be, and where the next group will be.
const oneLook = frontfile.Size + 64 + 4096

// TestLookCostsWhatIsNew: a read-only log looks again and again at a large active segment,
// at rest, beside a writer, and with a torn tail.
func TestLookCostsWhatIsNew(t *testing.T) {
	for _, mode := range []RecoveryMode{Strict, PointInTime} {
		for _, torn := range []bool{false, true} {
			bubble(t, Options{ReuseLSNs: true, Recovery: mode, firstSegment: 4 << 20}, func(t *testing.T, l *testLog) {
				for range 300 {
					l.life++
					require.NoError(t, second(l.Append(make([]byte, 10<<10))))
				}
				pass(time.Second) // the mark, and the next segment
				if torn {
					require.NoError(t, second(l.Append(make([]byte, 8<<10))))
					s := l.Segments()
					change(t, l.fs, s[len(s)-1].Path, s[len(s)-1].Size-5000, "rot")
				}
				fsys, read, _ := watched(l)
				v := l.viewOn(fsys)
				last := v.LastLSN()
				later()
				v.LastLSN() // once from the group where the examination stopped
				for range 40 {
					read.Store(0)
					later()
					require.Equal(t, last, v.LastLSN())
					require.LessOrEqual(t, read.Load(), int64(oneLook+16<<10), "torn: %v", torn)
				}
				if torn {
					return
				}
				for range 100 {
					l.fill(1)
					read.Store(0)
					later()
					require.Equal(t, l.LastLSN(), v.LastLSN())
					require.LessOrEqual(t, read.Load(), int64(oneLook+8<<10))
				}
			})
		}
	}
}

// TestLookListsTheNamesOnlyIfTheyMayHaveChanged on a file system that says when they did.
func TestLookListsTheNamesOnlyIfTheyMayHaveChanged(t *testing.T) {
	l := openAt(t, t.TempDir(), Options{FS: vfs.OS(), SegmentSize: 1 << 20}).fill(10)
	require.NoError(t, l.Rotate())
	l.fill(1)
	fsys, _, lists := watched(l)
	v := l.viewOn(fsys)
	require.Eventually(t, func() bool { // once the last change is long enough ago
		require.NoError(t, v.lookNow())
		return v.sight().Settled
	}, time.Minute, time.Millisecond)
	lists.Store(0)
	for range 20 {
		l.fill(1)
		require.NoError(t, v.lookNow())
		require.Equal(t, l.LastLSN(), v.lastSeen())
	}
	require.Zero(t, lists.Load())
	require.NoError(t, l.Rotate())
	l.fill(1)
	require.NoError(t, v.lookNow())
	require.Equal(t, l.LastLSN(), v.lastSeen())
	require.NotZero(t, lists.Load())
}

// TestDamageThatTheWriterWritesBehindIsFound: a view that cannot go on examines the log again.
func TestDamageThatTheWriterWritesBehindIsFound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := open(t, Options{FS: memfs.NewMem()}).fill(10)
		v := l.viewOn(l.fs)
		s := l.Segments()[0]
		l.fill(3)
		change(t, l.fs, s.Path, s.Size+8, "rot")
		require.NoError(t, v.lookNow(), "it may be on its way")
		require.Equal(t, LSN(10), v.lastSeen())
		pass(2 * viewer.ExamineEvery)
		require.ErrorIs(t, v.lookNow(), ErrCorrupt)
		require.Equal(t, LSN(10), v.lastSeen())
	})
}

// TestLookCostsWhatIsNewBesideTruncationsAndRotations, and where somebody else's file comes.
func TestLookCostsWhatIsNewBesideTruncationsAndRotations(t *testing.T) {
	for name, step := range map[string]func(l *testLog, n int){
		"TruncateFront": func(l *testLog, n int) { l.truncateFront(LSN(2 * n)) },
		"Rotate":        func(l *testLog, _ int) { require.NoError(l.t, l.Rotate()) },
		"stray files":   func(l *testLog, n int) { put(l.t, l.fs, fmt.Sprintf("log/app-%d", n), "x") },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, Options{firstSegment: 4 << 20, SegmentSize: 4 << 20}, func(t *testing.T, l *testLog) {
				for range 300 {
					require.NoError(t, second(l.Append(make([]byte, 10<<10))))
				}
				fsys, read, _ := watched(l)
				v := l.viewOn(fsys)
				later()
				v.LastLSN()
				for n := range 20 {
					step(l, n)
					require.NoError(t, second(l.Append(make([]byte, 100))))
					read.Store(0)
					later()
					require.Equal(t, []LSN{l.FirstLSN(), l.LastLSN()}, []LSN{v.FirstLSN(), v.LastLSN()})
					require.LessOrEqual(t, read.Load(), int64(oneLook+32<<10))
				}
			})
		})
	}
}

// TestLookAtWhatACrashLeftCostsLittle: nobody writes, and after the last record
// there is something that does not verify.
func TestLookAtWhatACrashLeftCostsLittle(t *testing.T) {
	zeros := func(n int) string { return string(make([]byte, n)) }
	for name, crash := range map[string]struct {
		opts Options
		left func(l *testLog, s []SegmentInfo, disk FS)
	}{
		"a torn opening": {Options{}, func(l *testLog, s []SegmentInfo, disk FS) {
			change(l.t, disk, s[1].Path, segment.HeaderSize+512, zeros(12<<10))
		}},
		"a segment that ran ahead of a torn one": {Options{Sync: SyncNone}, func(l *testLog, s []SegmentInfo, disk FS) {
			change(l.t, disk, s[0].Path, s[0].Size-50_000, zeros(50_000))
		}},
		"damage": {Options{Recovery: PointInTime, ReuseLSNs: true}, func(l *testLog, s []SegmentInfo, disk FS) {
			change(l.t, disk, s[0].Path, s[0].Size/2, "rot")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			crash.opts.FS, crash.opts.firstSegment, crash.opts.SegmentSize = memfs.NewMem(), 4<<20, 4<<20
			bubble(t, crash.opts, func(t *testing.T, l *testLog) {
				l.setMeta(strings.Repeat("m", 2000)) // the opening step is larger than a sector
				pass(time.Second)                    // FRONT names the first segment, and not the second
				for len(l.Segments()) < 2 {
					require.NoError(t, second(l.Append(make([]byte, 10<<10))))
				}
				disk, first := l.memory().Clone(), l.Segments()[0]
				change(t, disk, first.Path, first.Size, zeros(int(4<<20-first.Size))) // it may have its seal already
				crash.left(l, l.Segments(), disk)
				left := *l
				left.opts.FS = disk
				fsys, read, _ := watched(&left)
				v := l.viewOn(fsys)
				last := v.LastLSN()
				for range 2 { // the first may examine again
					later()
					v.LastLSN()
				}
				for range 40 {
					read.Store(0)
					later()
					require.Equal(t, last, v.LastLSN())
					require.LessOrEqual(t, read.Load(), int64(oneLook+64<<10))
				}
			})
		})
	}
}

// coarse is a file system whose clock has steps of 40 ms. Before version 6.13, that of Linux had
// steps of up to 10 ms.
type coarse struct{ FS }

func (c coarse) ListedAt(dir string) (time.Time, bool) {
	at, known := c.FS.ListedAt(dir)
	return at.Truncate(40 * time.Millisecond), known
}

// TestLookSeesRotationsWithinOneStepOfTheClock of the file system.
func TestLookSeesRotationsWithinOneStepOfTheClock(t *testing.T) {
	t.Parallel()
	l := openAt(t, filepath.Join(t.TempDir(), "log"), Options{FS: vfs.OS(), Sync: SyncNone, SegmentSize: 1 << 20, firstSegment: 1 << 20}).fill(1)
	v := l.viewOn(coarse{vfs.OS()})
	for n := range scale.Pick(t, 16, 100, 100, 100) {
		for range 1 + n%4 {
			require.NoError(t, l.Rotate())
			l.fill(1)
		}
		require.Eventually(t, l.nextIsReady, time.Minute, 100*time.Microsecond) // so a look sees a segment that is not used yet
		require.NoError(t, v.lookNow())
		require.Equal(t, l.LastLSN(), v.lastSeen())
	}
}

// TestLookCountsFromWhenItBegan: a caller that asks after an Append has returned sees it, though a
// look that began before is still under way.
func TestLookCountsFromWhenItBegan(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, l *testLog) {
		l.fill(1)
		var slow atomic.Bool
		began, goOn := make(chan struct{}), make(chan struct{})
		v := l.viewOn(vfs.Wrap(l.fs, func(c vfs.Call, do func(int) (int, error)) (int, error) {
			n, err := do(int(c.Size))
			if onFile(vfs.ReadAt, frontFile)(c) && slow.CompareAndSwap(true, false) {
				close(began)
				<-goOn
			}
			return n, err
		}))
		slow.Store(true)
		look := make(chan error)
		go func() { look <- v.lookNow() }()
		<-began
		require.NoError(t, l.Rotate())
		l.fill(1)
		pass(viewer.LookEvery) // the look is old when it ends
		close(goOn)
		require.NoError(t, <-look)
		require.Less(t, v.lastSeen(), l.LastLSN())
		require.Equal(t, l.LastLSN(), v.LastLSN(), "it looks again")
	})
}

// TestLookAfterManyRotationsReadsTheLastSegmentAlone, however many there were.
func TestLookAfterManyRotationsReadsTheLastSegmentAlone(t *testing.T) {
	l := open(t, Options{FS: memfs.NewMem(), SegmentSize: 64 << 10, Sync: SyncNone}).fill(1)
	fsys, read, _ := watched(l)
	v := l.viewOn(fsys)
	for range 1000 {
		require.NoError(t, second(l.Append(make([]byte, 10<<10))))
	}
	require.NoError(t, l.Sync())
	read.Store(0)
	require.NoError(t, v.lookNow())
	require.Equal(t, l.LastLSN(), v.lastSeen())
	require.Less(t, read.Load(), int64(2<<20))
}

// The record that a reader has read was replaced, and the segment that shows it is gone before the
// read-only log looks again.
func TestRewindThatNothingShowsEndsAReadOnlyReader(t *testing.T) {
	for name, after := range map[string]func(l *testLog){
		"TruncateFront": func(l *testLog) {
			l.truncateBack(5)
			l.fill(5)
			require.NoError(l.t, l.Rotate())
			l.fill(3)
			l.truncateFront(11)
		},
		"Reset": func(l *testLog) {
			l.truncateBack(5)
			l.fill(5)
			l.reset(11)
			l.fill(3)
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, Options{}, func(t *testing.T, l *testLog) {
				l.fill(10)
				v := l.view()
				r := v.reader(1, 10)
				after(l)
				later()
				require.ErrorIs(t, r.Wait(ctx), ErrRewound)
			})
		})
	}
}

// A writer that has no space cuts what a read-only log may have seen already.
func TestReadOnlyLogTakesBackWhatIsCut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memfs.NewMem()
		var v *testLog
		full := false
		fsys := vfs.Wrap(mem, func(c vfs.Call, do func(int) (int, error)) (int, error) {
			if full && c.Op == vfs.WriteAt && c.Name == segment1 {
				full = false
				n, err := do(int(c.Size)) // all of it is there for a moment
				require.NoError(t, err)
				later()
				require.Equal(t, LSN(20), v.LastLSN())
				return n / 2, syscall.ENOSPC
			}
			return do(int(c.Size))
		})
		l := open(t, Options{FS: fsys}).fill(10)
		v = l.viewOn(mem)
		defer v.close()
		synctest.Wait() // the background reads full too
		full = true
		require.ErrorIs(t, second(l.AppendBatch(newBatch(make([]string, 10)...))), ErrNoSpace)
		later()
		require.Equal(t, LSN(10), v.LastLSN())
		l.fill(3)
		later()
		v.is(1, 13)
	})
}

// TestTornRecordAtRestIsReadOnce, however large it is.
func TestTornRecordAtRestIsReadOnce(t *testing.T) {
	var last, dead atomic.Bool // nothing claims the record: the process dies once it is synced
	l := openAt(t, t.TempDir(), Options{firstSegment: 8 << 20, FS: vfs.Wrap(vfs.OS(), func(c vfs.Call, do func(int) (int, error)) (int, error) {
		if dead.Load() && c.Op == vfs.WriteAt {
			return 0, syscall.EIO
		}
		n, err := do(int(c.Size))
		if last.Load() && c.Op == vfs.Sync {
			dead.Store(true)
		}
		return n, err
	})}).fill(10)
	at := l.Segments()[0]
	last.Store(true)
	require.NoError(t, second(l.Append(make([]byte, 4<<20))))
	change(t, vfs.OS(), at.Path, at.Size+3<<20, "rot")
	old := time.Now().Add(-time.Hour)
	require.NoError(t, os.Chtimes(at.Path, old, old))
	fsys, read, _ := watched(l)
	v := l.viewOn(fsys)
	look := func() int64 {
		read.Store(0)
		require.NoError(t, v.lookNow())
		v.examinesIn(time.Hour)
		return read.Load()
	}
	v.examinesIn(time.Hour)
	look() // once from the group where the examination stopped
	require.LessOrEqual(t, look(), int64(oneLook))
	change(t, vfs.OS(), at.Path, at.Size+3<<20, string(make([]byte, 3)))
	look()
	require.Equal(t, LSN(11), v.LastLSN(), "it was written to")
}

// TestDamageIsExaminedSeldom, and the records before it can be read meanwhile.
func TestDamageIsExaminedSeldom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := open(t, Options{FS: slow(memfs.NewMem(), on(vfs.ReadAt), time.Millisecond)}).fill(10)
		fsys, _, lists := watched(l)
		v := l.viewOn(fsys)
		at := l.Segments()[0]
		l.fill(10)
		change(t, l.fs, at.Path, at.Size+100, "rot")
		require.NoError(t, l.Sync())
		pass(time.Second)
		examined, n := 0, 200
		for range n {
			was := v.sight().Examination
			require.Equal(t, l.want[1], string(first(v.Read(1, nil))))
			if v.sight().Examination != was {
				examined++
			}
			later()
		}
		require.Error(t, v.sight().Refused)
		require.NotZero(t, examined)
		require.Less(t, examined, n/4, "%d listings", lists.Load())
	})
}

// TestReadOnlyLogOfADamagedDirectoryStaysAsItIs: if each look found another log, readers would
// begin again and again.
func TestReadOnlyLogOfADamagedDirectoryStaysAsItIs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := open(t, Options{Recovery: PointInTime, ReuseLSNs: true, SegmentSize: small}).fill(1)
		l.setMeta("meta")
		l.fillSegments(3)
		segments := l.Segments()
		l.close()
		for _, s := range segments {
			for off := int64(0); off < s.Size; off += scale.Pick[int64](t, 140, 20, 20, 20) {
				mem := l.memory().Clone()
				change(t, mem, s.Path, off, "rot")
				v := l.viewOn(mem)
				pass(time.Second)
				last, epoch := v.LastLSN(), v.rewinds()
				for range 5 {
					pass(time.Second)
					require.Equal(t, last, v.LastLSN())
					require.Equal(t, epoch, v.rewinds(), "%s, damaged at %d", s.Path, off)
				}
				v.close()
			}
		}
	})
}

// TestFollowOfADamagedLogLooksSeldom, though FRONT has changed since the last look that succeeded.
// Follow gives up after a second.
func TestFollowOfADamagedLogLooksSeldom(t *testing.T) {
	bubble(t, Options{SegmentSize: small}, func(t *testing.T, l *testLog) {
		l.fillSegments(4)
		var looks atomic.Int64
		v := l.viewOn(intercept(l.fs, func(c vfs.Call) error {
			if onFile(vfs.Open, frontFile)(c) {
				looks.Add(1)
			}
			return nil
		}))
		ended := make(chan error)
		go func() { ended <- second(collect(v.Follow(ctx, v.LastLSN()+1))) }()
		require.NoError(t, l.fs.Remove(l.Segments()[2].Path))
		l.truncateFront(2)
		require.ErrorIs(t, <-ended, ErrCorrupt)
		require.Less(t, looks.Load(), int64(3000), "one look leads to the next")
	})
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
