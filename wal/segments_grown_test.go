package wal

import (
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
)

// eachGrowth runs f for each way in which the file of a segment gets larger than it was made. That
// happens in a log with the options o, when it gets records of the given sizes.
func eachGrowth(t *testing.T, f func(t *testing.T, o Options, sizes []int)) {
	steps := []int{3 * kib, 3 * kib, 20 * kib, 20 * kib, 3 * kib}
	for name, g := range map[string]struct {
		o     Options
		sizes []int
	}{
		"GrowTo":               {Options{GrowTo: mib}, steps},
		"GrowTo, relaxed":      {Options{GrowTo: mib, Sync: SyncNone}, steps},
		"a large record":       {Options{KeepReady: true}, []int{3 * kib, 100 * kib}},
		"a large first record": {Options{KeepReady: true}, []int{100 * kib}},
	} {
		t.Run(name, func(t *testing.T) {
			g.o.FirstSegmentSize = MinSegmentSize
			synctest.Test(t, func(t *testing.T) { f(t, g.o, g.sizes) })
		})
	}
}

// appendDurably appends a record of that size, and syncs it.
func (l *testLog) appendDurably(size int) {
	l.settle()
	_, err := l.Append(make([]byte, size))
	require.NoError(l.t, err)
	require.NoError(l.t, l.Sync())
}

// newestFile returns the path of the newest segment, the size with which it was made, and its size now.
func (l *testLog) newestFile() (path string, made, now int64) {
	l.settle()
	segments := l.Segments()
	path = segments[len(segments)-1].Path
	file := content(l.t, l.fs, path)
	h, err := segment.DecodeHeader(file[:segment.HeaderSize], path)
	require.NoError(l.t, err)
	return path, h.Size, int64(len(file))
}

// refusesCuts checks that Open notices if the process dies now, and the newest file is then cut short.
func (l *testLog) refusesCuts(disk *memfs.Mem) (cuts int) {
	path, made, now := l.newestFile()
	for size := made; size < now-kib; size += 3 * kib { // a mark may have enlarged the file since the sync
		left := disk.Clone()
		file, err := left.Open(path, vfs.ReadWrite)
		require.NoError(l.t, err)
		require.NoError(l.t, file.Truncate(size))
		require.NoError(l.t, file.Close())
		refused(l.t, left, Options{}, ErrCorrupt, "the file was cut short")
		cuts++
	}
	return cuts
}

func TestCutOfAGrownSegmentIsReported(t *testing.T) {
	eachGrowth(t, func(t *testing.T, o Options, sizes []int) {
		l := open(t, o)
		for _, size := range sizes {
			l.appendDurably(size)
			l.refusesCuts(l.memory())
		}
		l.truncateFront(2) // it writes both slots of FRONT again
		require.NotZero(t, l.refusesCuts(l.memory()), "the file has not grown")
	})
}

func TestFailedNoteOfAGrowthIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := memfs.NewMem()
		var full atomic.Bool
		fsys := intercept(disk, func(c vfs.Call) error {
			if onFile(vfs.WriteAt, "log/FRONT")(c) && full.Swap(false) {
				return syscall.ENOSPC
			}
			return nil
		})
		l := open(t, Options{FS: fsys, FirstSegmentSize: MinSegmentSize, GrowTo: mib})
		l.appendDurably(3 * kib)
		pass(time.Second) // FRONT names the segment
		full.Store(true)
		l.appendDurably(3 * kib)
		require.False(t, full.Load(), "no write has failed")
		pass(time.Second)
		require.NotZero(t, l.refusesCuts(disk))
	})
}

func TestSegmentAfterAGrownOneMayBeSmall(t *testing.T) {
	eachGrowth(t, func(t *testing.T, o Options, sizes []int) {
		l := open(t, o)
		for _, size := range sizes {
			l.appendDurably(size)
		}
		next := l.killed()
		next.appendDurably(10)
		require.Equal(t, LSN(len(sizes)+1), next.killed().LastLSN())
	})
}

// FRONT must not have a size before that is durable. Open would take the file for cut short.
func TestPowerLossDuringAGrowthIsNoDamage(t *testing.T) {
	eachGrowth(t, func(t *testing.T, o Options, sizes []int) {
		disk := memfs.NewCrash(512)
		fsys, moments := moment(disk, func(c vfs.Call) bool { return c.Op.Mutates() })
		o.FS = fsys
		l := open(t, o)
		for durable, size := range sizes {
			_, before := moments.taken()
			l.appendDurably(size)
			_, states := moments.taken()
			for _, s := range append(states[len(before):], disk.State()) {
				s.Each(scale.Pick(t, 6, 40, 400, 4000), 1, func(picks []int) bool {
					k := l.on(s.Image(picks))
					require.GreaterOrEqual(t, k.LastLSN(), LSN(durable))
					k.close()
					return true
				})
			}
		}
	})
}

func TestSmallSegmentGrowsInPlace(t *testing.T) {
	kindsOfLog(t, 256*mib, func(t *testing.T, disk *memfs.Mem, o Options) {
		o.FirstSegmentSize, o.GrowTo = MinSegmentSize, 256*kib
		l := openAt(t, "log", o)
		before := freeOn(t, disk)
		l.write(16 * kib)
		require.LessOrEqual(t, before-freeOn(t, disk), int64(64*kib), "bytes for 16 KiB of records")
		l.write(208 * kib)
		require.Len(t, l.Segments(), 1)
		l.write(mib)
		require.Greater(t, len(l.Segments()), 1)
	})
}
