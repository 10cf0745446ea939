package wal

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
)

// reusing are options with which the files of segments become others, and have more of what
// they had than is written over.
var reusing = Options{SegmentSize: 20 << 10}

// turnOver appends until the log has n segments that it did not have, and truncates the
// others away, one by one. What is done in the background is done then.
func (l *testLog) turnOver(n int) *testLog {
	l.t.Helper()
	for range n {
		l.fillSegments(3)
		synctest.Wait()
		l.truncateFront(l.Segments()[1].First)
		synctest.Wait()
	}
	return l
}

// header returns what the header of a segment's file says.
func (l *testLog) header(path string) segment.Header {
	l.t.Helper()
	file, err := l.opts.FS.Open(path, vfs.ReadOnly)
	require.NoError(l.t, err)
	defer file.Close()
	id, ok := segment.ParseName(filepath.Base(path))
	require.True(l.t, ok)
	h, err := segment.ReadHeader(file, path, id)
	require.NoError(l.t, err)
	return h
}

// reused returns how many segments are in files that were segments before.
func (l *testLog) reused() (n int) {
	for _, s := range l.Segments() {
		if l.header(s.Path).Reused() {
			n++
		}
	}
	return n
}

// spares returns the names of the files that are set aside.
func (l *testLog) spares() []string {
	return slices.DeleteFunc(list(l.t, l.fs, l.dir), func(name string) bool { return filepath.Ext(name) != segment.TempExt })
}

// TestFilesAreUsedAgain: a log whose front is truncated as it grows makes no new files
// after a while.
func TestFilesAreUsedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		trace := memfs.NewTrace(memfs.NewMem())
		o := reusing
		o.FS = trace
		l := open(t, o).turnOver(5)
		trace.Take()
		l.turnOver(10)
		calls := trace.Take()
		for call, n := range map[string]int{
			"create ":                   0,
			"remove ":                   0,
			segment.TempExt + " 0000":   10, // renamed to a segment
			segment.Ext + " 0000":       10, // and from one
			"write FRONT":               20,
			segment.TempExt + " 0+8192": 10,
		} {
			require.Equal(t, n, strings.Count(calls, call), "%s in %s", call, calls)
		}
		require.Equal(t, len(l.Segments()), l.reused())
		l.holds(l.FirstLSN(), l.LastLSN())
		l.close()
		require.Empty(t, l.spares())
		k := l.openAgain()
		k.holds(k.FirstLSN(), k.LastLSN())
	})
}

// TestFilesAreSetAsideOnlyToBeUsed: few of them, of about the size of a segment, and where
// commits wait for the disk.
func TestFilesAreSetAsideOnlyToBeUsed(t *testing.T) {
	for what, c := range map[string]struct {
		opts Options
		want int
	}{
		"many":        {reusing, maxSpares},
		"not synced":  {Options{SegmentSize: reusing.SegmentSize, Sync: SyncNone}, 0},
		"much larger": {Options{SegmentSize: reusing.SegmentSize, firstSegment: small}, 0},
	} {
		t.Run(what, func(t *testing.T) {
			bubble(t, c.opts, func(t *testing.T, l *testLog) {
				n := 8
				if c.opts.firstSegment != 0 {
					n = 2 // of 8 KiB and 16
				}
				l.fillSegments(n)
				synctest.Wait()
				l.truncateFront(l.Segments()[n-1].First)
				synctest.Wait()
				require.Len(t, l.spares(), c.want)
				l.fillSegments(3).holds(l.FirstLSN(), l.LastLSN())
				l.close()
				require.Empty(t, l.spares())
			})
		})
	}
}

// TestFilesThatWereSetAsideAreRemovedByTheNextOpen when the process has died.
func TestFilesThatWereSetAsideAreRemovedByTheNextOpen(t *testing.T) {
	bubble(t, reusing, func(t *testing.T, l *testLog) {
		l.turnOver(3)
		require.NotEmpty(t, l.spares())
		k := l.killed()
		require.Empty(t, k.spares())
		k.holds(k.FirstLSN(), k.LastLSN())
	})
}

// TestTailOfAFileThatIsUsedAgainIsClean: what the file had before is no torn write.
func TestTailOfAFileThatIsUsedAgainIsClean(t *testing.T) {
	bubble(t, reusing, func(t *testing.T, l *testLog) {
		l.turnOver(6)
		for i := range 200 { // whatever the last group ends at
			if l.fill(1); i%9 == 8 {
				large := strings.Repeat("large ", 800+i)
				l.append(large)
				l.want[l.LastLSN()] = large
			}
			k := l.killed()
			require.Equal(t, "clean", k.Recovery().Tail.String())
			require.Zero(t, k.Recovery().CutBytes)
			k.holds(k.FirstLSN(), k.LastLSN())
			k.close()
			if len(l.Segments()) > 4 {
				l.truncateFront(l.Segments()[2].First)
				synctest.Wait()
			}
		}
		require.Equal(t, len(l.Segments()), l.reused())
	})
}

// TestFileWithAnotherNameIsNotUsedAgain: a link to a segment, as a backup makes it, keeps
// the content.
func TestFileWithAnotherNameIsNotUsedAgain(t *testing.T) {
	bubble(t, reusing, func(t *testing.T, l *testLog) {
		l.turnOver(3)
		require.Len(t, l.spares(), 1)
		require.NoError(t, l.memory().Link(filepath.Join("log", l.spares()[0]), "late"))
		late := content(t, l.memory(), "late")
		l.fillSegments(3)
		path := l.Segments()[0].Path
		require.NoError(t, l.memory().Link(path, "backup"))
		was := content(t, l.memory(), "backup")
		spares := len(l.spares())
		l.truncateFront(l.Segments()[1].First)
		synctest.Wait()
		require.Len(t, l.spares(), spares, "it was set aside")
		l.turnOver(8)
		require.Equal(t, segment.Hash(was), segment.Hash(content(t, l.memory(), "backup")))
		require.Equal(t, segment.Hash(late), segment.Hash(content(t, l.memory(), "late")))
		l.holds(l.FirstLSN(), l.LastLSN())
	})
}

// TestReaderIsNotGivenWhatAFileHasNow: the file of the segment that it read has become
// another segment.
func TestReaderIsNotGivenWhatAFileHasNow(t *testing.T) {
	bubble(t, reusing, func(t *testing.T, l *testLog) {
		l.fillSegments(3)
		r := l.reader(1, 1)
		l.turnOver(4)
		require.NotZero(t, l.reused())
		for r.Next() {
			require.Equal(t, text(r.Record().LSN, 0), string(r.Record().Data))
		}
		require.ErrorIs(t, r.Err(), ErrTruncated)
		require.ErrorIs(t, second(l.Read(2, nil)), ErrTruncated)
	})
}

// TestFileThatIsReadIsNotSetAside: it is removed, as others are. A slow reader delays nobody.
func TestFileThatIsReadIsNotSetAside(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGate(memfs.NewMem())
		l := open(t, Options{FS: g, SegmentSize: reusing.SegmentSize}).fillSegments(3)
		synctest.Wait()
		g.shut(t, theFirst(onFile(vfs.ReadAt, segment1)), nil)
		want := l.want[3]
		read := begin(func() error {
			got, err := l.Read(3, nil)
			if err == nil && string(got) != want {
				err = fmt.Errorf("it holds %q", got)
			}
			return err
		})
		began := time.Now()
		l.truncateFront(l.Segments()[1].First)
		synctest.Wait()
		require.Empty(t, l.spares())
		l.turnOver(maxSeals + 2)
		require.Equal(t, began, time.Now(), "nobody waits for the reader")
		g.open()
		if err := <-read; err != nil { // what it read next was not there any more
			require.ErrorIs(t, err, ErrTruncated)
		}
	})
}

// TestGroupsOfOneRoundDoNotDisturbEachOther: in a reused file the log writes zeros after each group.
// They do not overwrite the drafts of the next group in memory.
func TestGroupsOfOneRoundDoNotDisturbEachOther(t *testing.T) {
	bubble(t, reusing, func(t *testing.T, l *testLog) {
		l.turnOver(6)
		for range 5 {
			for range 30 { // more than a segment
				l.async(strings.Repeat("\x00", 1600)) // zeros over its draft are noticed by a reader alone
			}
			require.NoError(t, l.Sync())
			l.holds(l.FirstLSN(), l.LastLSN())
			l.truncateFront(l.Segments()[len(l.Segments())-2].First)
			synctest.Wait()
		}
		l.killed().holds(l.FirstLSN(), l.LastLSN())
		require.NotZero(t, l.reused())
	})
}

// TestSpaceOfFilesThatAreSetAsideIsTheLogs where there is no other.
func TestSpaceOfFilesThatAreSetAsideIsTheLogs(t *testing.T) {
	bubble(t, reusing, func(t *testing.T, l *testLog) {
		l.fillSegments(4)
		synctest.Wait()
		l.memory().SetLimit(l.memory().Used())
		l.truncateFront(l.Segments()[2].First)
		synctest.Wait()
		require.Len(t, l.spares(), 2)
		l.append(string(make([]byte, 30_000))) // takes both
		synctest.Wait()                        // the next file does not fit, and is removed
		require.Empty(t, l.spares())
		require.ErrorIs(t, second(l.Append(make([]byte, 30_000))), ErrNoSpace)
		l.truncateFront(l.LastLSN())
		synctest.Wait()
		require.Empty(t, l.spares(), "there was no space")
		l.spaceLeft(-1)
		l.turnOver(4)
		require.NotEmpty(t, l.spares(), "there is space again")
	})
}

// TestSegmentsInFilesThatAreUsedAgainAreNoLarger than others would be.
func TestSegmentsInFilesThatAreUsedAgainAreNoLarger(t *testing.T) {
	bubble(t, reusing, func(t *testing.T, l *testLog) {
		for range 20 {
			l.turnOver(1)
			for _, s := range l.Segments() {
				require.EqualValues(t, reusing.SegmentSize, l.header(s.Path).Size)
			}
		}
		l.append(strings.Repeat("a segment of its own", 1200))
		l.turnOver(6)
		for _, s := range l.Segments() {
			require.EqualValues(t, reusing.SegmentSize, l.header(s.Path).Size)
		}
		l.opts.firstSegment = small
		k := l.reopen()
		for len(k.Segments()) < 5 {
			k.fill(1)
		}
		k.truncateFront(k.Segments()[4].First)
		synctest.Wait()
		for _, path := range k.spares() {
			f, err := l.opts.FS.Open(filepath.Join("log", path), vfs.ReadOnly)
			require.NoError(t, err)
			info, err := f.Stat()
			require.NoError(t, err)
			require.NoError(t, f.Close())
			require.Less(t, info.Size, reusing.SegmentSize*5/4)
		}
	})
}

// TestFileThatFailedIsNotSetAside: a call that should have ended the segment failed.
func TestFileThatFailedIsNotSetAside(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, faulty := faultyLog(t, reusing)
		faulty.Set(memfs.Fault{Sticky: true, Err: syscall.EIO, Match: onSegments(vfs.Truncate)})
		l.turnOver(4)
		require.Empty(t, l.spares())
		require.Zero(t, l.reused())
	})
}

// TestFullDiskIsNoHindranceToALogThatIsTruncated: its files are there already.
func TestFullDiskIsNoHindranceToALogThatIsTruncated(t *testing.T) {
	bubble(t, reusing, func(t *testing.T, l *testLog) {
		l.turnOver(4)
		l.memory().SetLimit(1)
		l.turnOver(6)
		require.Equal(t, len(l.Segments()), l.reused())
		l.holds(l.FirstLSN(), l.LastLSN())
	})
}

// TestFileThatCannotBeUsedAgainIsReplaced by a new one: the log goes on.
func TestFileThatCannotBeUsedAgainIsReplaced(t *testing.T) {
	var setAside sync.Map
	for what, fails := range map[string]func(c vfs.Call) bool{
		"rename": func(c vfs.Call) bool { return c.Op == vfs.Rename && filepath.Ext(c.To) == segment.TempExt },
		"open":   func(c vfs.Call) bool { return c.Op == vfs.Open && isTemp(c) },
		"write": func(c vfs.Call) bool {
			if c.Op == vfs.Rename {
				setAside.Store(c.To, true)
			}
			_, isKept := setAside.Load(c.Name)
			return c.Op == vfs.WriteAt && isTemp(c) && isKept
		},
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, faulty := faultyLog(t, reusing)
				faulty.Set(memfs.Fault{Sticky: true, Err: syscall.EACCES, Match: fails})
				l.turnOver(8)
				require.NoError(t, l.Rotate()) // which waits for the next segment
				require.NotZero(t, faulty.Hits())
				require.LessOrEqual(t, len(l.spares()), maxSpares)
				require.Zero(t, l.reused())
				require.NoError(t, l.Err())
				l.holds(l.FirstLSN(), l.LastLSN())
				l.close()
				k := l.openAgain()
				require.Empty(t, k.spares())
			})
		})
	}
}

// TestFileWithAnotherNameIsNotCut: a link to a segment, as a backup makes it, keeps the
// content, whatever becomes of the log.
func TestFileWithAnotherNameIsNotCut(t *testing.T) {
	bubble(t, Options{SegmentSize: 64 << 10}, func(t *testing.T, l *testLog) {
		l.fill(3)
		mem := l.memory().Clone()
		rot(t, mem, segment1, l.want[3])
		require.NoError(t, mem.Link(segment1, "backup"))
		was := content(t, mem, "backup")
		require.Len(t, was, 64<<10)
		k := l.on(mem)
		k.is(1, 2).life++
		k.fill(3).truncateBack(1)
		k.reset(9)
		k.close()
		require.Equal(t, segment.Hash(was), segment.Hash(content(t, mem, "backup")), "what the other name had")
	})
}
