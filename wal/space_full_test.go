package wal

import (
	"bytes"
	"errors"
	"io/fs"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
)

// onFullDisk runs f with a log on a full disk. Before the appends that filled it, the disk had one
// segment and room for so many more bytes.
func onFullDisk(t *testing.T, room int64, f func(l *testLog, disk *memfs.Crash)) {
	synctest.Test(t, func(t *testing.T) {
		disk := memfs.NewCrash(512)
		l := open(t, Options{FS: disk, SegmentSize: small}).fill(1)
		synctest.Wait()
		disk.SetLimit(disk.Used() + room)
		l.untilFull()
		f(l, disk)
	})
}

func TestAppendsResumeWhenThereIsSpace(t *testing.T) {
	for _, room := range []int64{0, 1, 4096, 5000, 8192, 20000} {
		onFullDisk(t, room, func(l *testLog, disk *memfs.Crash) {
			last := l.LastLSN()
			l.is(1, last)
			require.False(t, l.tries(0))
			disk.SetLimit(0)
			l.fill(1).is(1, last+1)
			require.NoError(t, l.Err())
			l.each(disk.State(), func(k *testLog) { k.is(1, last+1) })
		})
	}
}

// TestRecordWithoutSpaceNeverAppears after a power loss, when the log is opened on the full disk.
func TestRecordWithoutSpaceNeverAppears(t *testing.T) {
	t.Parallel()
	for _, room := range []int64{0, 1, 700, 4096, 5000, 8192, 20000} {
		onFullDisk(t, room, func(l *testLog, disk *memfs.Crash) {
			state := disk.State()
			state.Each(100, 1, func(picks []int) bool {
				left := state.Image(picks)
				left.SetLimit(left.Used())
				k := l.on(left).is(1, l.LastLSN())
				k.close()
				return true
			})
		})
	}
}

func TestTruncateFrontAndCloseNeedNoSpace(t *testing.T) {
	onFullDisk(t, 30000, func(l *testLog, disk *memfs.Crash) {
		disk.SetLimit(disk.Used())
		l.truncateFront(10)
		synctest.Wait()
		require.NoError(t, l.Sync())
		l.append("in the space that was freed").untilFull()
		last := l.LastLSN()
		l.is(10, last).close()
		left := disk.State().Image(disk.State().Newest())
		left.SetLimit(left.Used())
		k := l.on(left).is(10, last)
		k.truncateFront(last + 1)
	})
}

// TestTruncationsWithoutSpaceDidNotHappen: each of them needs a new segment.
func TestTruncationsWithoutSpaceDidNotHappen(t *testing.T) {
	onFullDisk(t, 5000, func(l *testLog, disk *memfs.Crash) {
		require.ErrorIs(t, l.TruncateBack(1), ErrNoSpace)
		require.ErrorIs(t, l.Reset(100), ErrNoSpace)
		b := newBatch("in place of the second")
		b.TruncateBack(1)
		b.SetMeta([]byte("meta"))
		require.ErrorIs(t, second(l.AppendBatch(b)), ErrNoSpace)
		require.Nil(t, l.Meta())
		l.is(1, l.LastLSN())
		disk.SetLimit(0)
		require.NoError(t, second(l.AppendBatch(b)))
		require.Equal(t, "meta", string(l.Meta()))
		l.has(l.want[1], "in place of the second")
	})
}

// TestWriteWithoutSpaceIsTakenBack: a write may fail in its middle where space is not reserved.
func TestWriteWithoutSpaceIsTakenBack(t *testing.T) {
	for _, short := range []int{0, 1, 70, 600, 1099} {
		synctest.Test(t, func(t *testing.T) {
			disk := memfs.NewCrash(512)
			faulty := memfs.NewFaulty(disk)
			l := open(t, Options{FS: faulty, SegmentSize: small}).append("one")
			faulty.Set(memfs.Fault{Match: func(c vfs.Call) bool { return c.Op == vfs.WriteAt && c.Off > 4096 },
				Err: syscall.ENOSPC, Short: short})
			require.ErrorIs(t, second(l.Append([]byte(strings.Repeat("-", 1000)))), ErrNoSpace)
			require.Equal(t, 1, faulty.Hits())
			cut := disk.State()
			l.append("two").has("one", "two")
			l.each(cut, func(k *testLog) { k.has("one") })
		})
	}
}

// TestCutThatWasNotSyncedIsMadeDurable: a write fails although all of it is there. The process ends
// after the log has cut the file, and before that is synced. The record that the next Open does not
// show must not come back.
func TestCutThatWasNotSyncedIsMadeDurable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := memfs.NewCrash(512)
		var full, cut atomic.Bool
		l := open(t, Options{SegmentSize: small, FS: vfs.Wrap(disk, func(c vfs.Call, do func(int) (int, error)) (int, error) {
			switch {
			case c.Op == vfs.Clear:
				cut.Store(true)
			case onSegments(vfs.WriteAt)(c) && full.CompareAndSwap(true, false):
				n, _ := do(int(c.Size))
				f, err := disk.Open(c.Name, vfs.ReadWrite)
				if err == nil { // the system writes the pages back by itself
					err = errors.Join(f.Sync(), f.Close())
				}
				return n, errors.Join(syscall.ENOSPC, err)
			case c.Op == vfs.Sync && cut.Load():
				return 0, errors.Join(disk.FailSync(c.Name), syscall.EIO)
			}
			return do(int(c.Size))
		})}).append("one")
		require.NoError(t, l.Sync()) // and nothing needs to be written again
		full.Store(true)
		require.ErrorIs(t, second(l.Append([]byte(strings.Repeat("-", 1000)))), ErrUnknownOutcome)
		require.True(t, cut.Load())
		_ = l.Close() // it has failed
		l.on(disk).has("one")
		l.each(disk.State(), func(k *testLog) { k.has("one") })
	})
}

// TestSyncHidesNoLossThatAnotherWasTold: a Sync fails if an append before it was thrown away, also
// if another goroutine has got the error.
func TestSyncHidesNoLossThatAnotherWasTold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // on a real clock, the flusher may find the disk full between the appends
		l, faulty := faultyLog(t, Options{SegmentSize: small})
		faulty.Set(memfs.Fault{Sticky: true, Err: syscall.ENOSPC, Match: func(c vfs.Call) bool {
			return c.Op == vfs.Create && strings.HasSuffix(c.Name, segment.TempExt) && !strings.HasSuffix(c.Name, "01.tmp")
		}})
		large := string(make([]byte, 3000))
		l.append(large)
		mine, other := l.async(large), l.async(large)
		require.ErrorIs(t, other.Wait(ctx), ErrNoSpace)
		require.ErrorIs(t, l.Sync(), ErrNoSpace)
		require.NoError(t, l.Sync(), "and only once")
		require.ErrorIs(t, mine.Wait(ctx), ErrNoSpace)
	})
}

// TestALogWithADamagedSlotOfFrontOpensOnAFullDisk in every mode that opens it at all.
func TestALogWithADamagedSlotOfFrontOpensOnAFullDisk(t *testing.T) {
	for _, mode := range []RecoveryMode{Strict, PointInTime} {
		l := open(t, Options{ReuseLSNs: true, Recovery: mode}).fill(1)
		l.close()
		change(t, l.fs, frontFile, 4096+2000, "\x01")
		writes, faulty := 0, memfs.NewFaulty(l.fs)
		faulty.Decide(func(c vfs.Call) (memfs.Fault, bool) {
			if onFile(vfs.WriteAt, frontFile)(c) {
				writes++ // the first writes the whole slot again
			}
			return memfs.Fault{Err: syscall.ENOSPC}, c.Op == vfs.WriteAt && writes > 1
		})
		l.on(faulty).is(1, 1)
		require.Greater(t, writes, 1)
	}
}

// TestAppendThatDoesNotFitIsRefused before it gets an LSN, once the log knows that there is no
// space. It may be larger than a segment or not. An append that fits succeeds.
func TestAppendThatDoesNotFitIsRefused(t *testing.T) {
	for _, size := range []int64{1 << 20, 64 << 20} {
		bubble(t, Options{SegmentSize: size}, func(t *testing.T, l *testLog) {
			l.fill(1).spaceLeft(5 << 20)
			large := make([]byte, 16<<20)
			require.ErrorIs(t, second(l.Append(large)), ErrNoSpace)
			for range 5 {
				require.ErrorIs(t, second(l.AppendAsync(large)), ErrNoSpace)
			}
			l.fill(1).is(1, 2)
		})
	}
}

// TestLessSpaceIsAskedForWhereThereIsLess: segments grow, and shrink again if the disk has no space
// for one that large.
func TestLessSpaceIsAskedForWhereThereIsLess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var quota atomic.Bool // the free space of the disk does not show it
		l := open(t, Options{SegmentSize: DefaultSegmentSize, FS: intercept(memfs.NewMem(), func(c vfs.Call) error {
			if quota.Load() && c.Op == vfs.Allocate && c.Size > 16<<10 {
				return syscall.ENOSPC
			}
			return nil
		})})
		quota.Store(true)
		for range 3 { // the first may take a segment that was made before
			require.NoError(t, l.Rotate())
			l.append("fits")
		}
	})
}

// TestGroupLargerThanItsSegmentHasItsSpaceReserved before it is written.
func TestGroupLargerThanItsSegmentHasItsSpaceReserved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reserved sync.Map // by the file's name without its extension, which changes
		l := open(t, Options{SegmentSize: DefaultSegmentSize, FS: intercept(memfs.NewMem(), func(c vfs.Call) error {
			switch name := strings.TrimSuffix(c.Name, filepath.Ext(c.Name)); {
			case c.Op == vfs.Allocate:
				reserved.Store(name, c.Size)
			case onSegments(vfs.WriteAt)(c):
				if size, _ := reserved.Load(name); c.Off+c.Size > size.(int64) {
					t.Errorf("%d bytes are reserved: %v of %d at %d", size, c.Op, c.Size, c.Off)
				}
			}
			return nil
		})})
		l.append(string(make([]byte, 600<<10))) // another segment is made ready, a small one
		synctest.Wait()
		l.append(string(make([]byte, 16<<20)))
		require.NoError(t, l.Rotate())
		synctest.Wait()
		l.append(string(make([]byte, 16<<20)))
	})
}

// TestLossThatNobodyWaitedForRefusesAppends until Sync has reported it, also once there is space: an
// append that succeeds says that all before it are in the log.
func TestLossThatNobodyWaitedForRefusesAppends(t *testing.T) {
	bubble(t, Options{Sync: SyncInterval}, func(t *testing.T, l *testLog) {
		l.fill(3)
		pass(time.Second)
		l.spaceLeft(0)
		err := error(nil)
		for err == nil {
			_, err = l.AppendAsync(make([]byte, 100_000))
			synctest.Wait()
		}
		require.ErrorIs(t, err, ErrNoSpace)
		l.spaceLeft(-1)
		for range 3 {
			require.ErrorIs(t, second(l.Append([]byte("more"))), ErrNoSpace)
		}
		require.ErrorIs(t, l.Sync(), ErrNoSpace)
		l.append("more")
	})
}

func TestGroupsWrittenBeforeTheOneWithoutSpaceAreKept(t *testing.T) {
	c := memfs.NewCrash(512)
	bubble(t, Options{FS: c, SegmentSize: small}, func(t *testing.T, l *testLog) {
		l.fill(1)
		c.SetLimit(c.Used())
		whole := l.async("whole")
		cut, err := l.AppendAsync(make([]byte, 2*small))
		require.NoError(t, err)
		behind, err := l.AppendBatchAsync(func() *Batch { b := newBatch("behind"); b.SetMeta([]byte("m")); return b }())
		require.NoError(t, err)
		require.NoError(t, whole.Wait(ctx))
		l.crashed().is(1, 2)
		require.ErrorIs(t, cut.Wait(ctx), ErrNoSpace)
		require.ErrorIs(t, behind.Wait(ctx), ErrNoSpace)
		require.Nil(t, l.Meta())
		l.is(1, 2)
	})
}

func TestCutMakesDurableWhatIsBeforeIt(t *testing.T) {
	c := memfs.NewCrash(512)
	f := memfs.NewFaulty(c)
	l := open(t, Options{FS: f, Sync: SyncNone}).fill(2)
	f.Set(memfs.Fault{Match: onFile(vfs.WriteAt, segment1), Err: syscall.ENOSPC, Short: 30})
	require.ErrorIs(t, second(l.Append([]byte("x"))), ErrNoSpace)
	require.Equal(t, LSN(2), l.DurableLSN())
	l.each(c.State(), func(k *testLog) { k.is(1, 2) })
}

func TestOpeningGroupWithoutSpaceLeavesAGapOfIDs(t *testing.T) {
	l, f := faultyLog(t, Options{SegmentSize: small})
	l.fill(1)
	f.Set(memfs.Fault{Match: onFile(vfs.WriteAt, segment2), Err: syscall.ENOSPC, Short: 30})
	require.ErrorIs(t, second(l.Append(make([]byte, small))), ErrNoSpace)
	l.is(1, 1).fill(2)
	segments := l.Segments()
	require.Equal(t, []uint64{1, 3}, []uint64{segments[0].ID, segments[1].ID})
	require.ErrorIs(t, second(l.fs.Open(segment2, vfs.ReadOnly)), fs.ErrNotExist, "it is not used again")
	l.exact(1, 3)
}

func TestFailedSyncOfACutIsPoison(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		full := false
		l := open(t, Options{FS: vfs.Wrap(memfs.NewMem(), func(c vfs.Call, do func(int) (int, error)) (int, error) {
			switch {
			case full && onFile(vfs.WriteAt, segment1)(c):
				n, _ := do(70)
				return n, syscall.ENOSPC
			case full && onFile(vfs.Sync, segment1)(c):
				return 0, syscall.EIO
			}
			return do(int(c.Size))
		})}).fill(2)
		synctest.Wait() // the background reads full too
		full = true
		err := second(l.Append(make([]byte, 100)))
		require.ErrorIs(t, err, ErrUnknownOutcome)
		require.NotErrorIs(t, err, ErrNoSpace, "nobody knows whether it comes back")
		require.ErrorIs(t, second(l.Append(nil)), ErrFailed)
		l.is(1, 2)
	})
}

// TestSpaceBehindWhatWasCutIsGivenBack, unless a point-in-time recovery ended the log at damage:
// it keeps what it gave up.
func TestSpaceBehindWhatWasCutIsGivenBack(t *testing.T) {
	for _, c := range []struct {
		mode  RecoveryMode
		rots  LSN // the last may be what a crash has left
		keeps bool
	}{{Strict, 3, false}, {PointInTime, 3, false}, {PointInTime, 2, true}} {
		bubble(t, Options{SegmentSize: 64 << 10}, func(t *testing.T, l *testLog) {
			l.fill(3)
			rot(t, l.fs, segment1, l.want[c.rots])
			was := content(t, l.fs, segment1)
			require.Len(t, was, 64<<10)
			l.opts.Recovery, l.opts.ReuseLSNs = c.mode, true
			k := l.on(l.memory().Clone())
			require.Equal(t, c.rots-1, k.LastLSN())
			k.close()
			now := content(t, k.fs, segment1)
			require.Equal(t, c.keeps, bytes.Equal(was, now), "%+v", c)
			require.True(t, c.keeps || bytes.HasPrefix(was, now), "%+v", c)
		})
	}
}
