package wal

import (
	"encoding/binary"
	"errors"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
)

// The order in which segments begin and are sealed.

func TestNoSegmentBeginsBeforeTheOneBeforeItIsDurable(t *testing.T) {
	fsys, m := moment(memfs.NewCrash(512), func(c vfs.Call) bool {
		return onSegments(vfs.WriteAt)(c) && c.Off == segment.HeaderSize
	})
	l := open(t, Options{FS: fsys, SegmentSize: small})
	for lsn := LSN(1); lsn <= 400; lsn++ {
		l.async(text(lsn, 0))
	}
	require.NoError(t, l.Sync())
	require.Greater(t, len(l.Segments()), 3)
	_, states := m.taken()
	for i, s := range l.Segments() {
		l.on(worst(states[i])).is(1, s.First-1)
	}
}

// A sync that fails leaves its segment as it was: not sealed, and not taken for durable.
func TestFailedSyncLeavesNoSeal(t *testing.T) {
	for name, end := range map[string]func(l *testLog) error{
		"Rotate": func(l *testLog) error { return l.Rotate() },
		"beside the leader": func(l *testLog) error {
			for l.Err() == nil {
				_, _ = l.Append([]byte("until the segment has ended"))
			}
			return l.Sync()
		},
	} {
		t.Run(name, func(t *testing.T) {
			disk := memfs.NewCrash(512)
			var failing atomic.Bool
			l := open(t, Options{Sync: SyncNone, SegmentSize: small, FS: intercept(disk, func(c vfs.Call) error {
				if failing.Load() && onFile(vfs.Sync, segment1)(c) { // the pages are clean now, and not on the disk
					return errors.Join(disk.FailSync(c.Name), syscall.EIO)
				}
				return nil
			})}).fill(20)
			failing.Store(true)
			require.ErrorIs(t, end(l), ErrFailed)
			l.dies(disk)
			failing.Store(false)
			l.openAgain().read(20) // in the same boot, from the page cache
			require.False(t, l.Segments()[0].Sealed)
			l.each(disk.State(), func(k *testLog) { k.read(20) })
		})
	}
}

// Which file is what.

func TestSealIsWrittenBehindTheDurableOpeningOfTheNext(t *testing.T) {
	fsys, m := moment(memfs.NewCrash(512), onFile(vfs.WriteAt, segment1))
	l := open(t, Options{FS: fsys, SegmentSize: small}).fillSegments(2)
	l.close()
	_, states := m.taken()
	at := states[len(states)-1] // the seal is the last thing written to it
	k := l.on(worst(at))
	require.Greater(t, len(k.Segments()), 1, "the next segment is not durable")
	require.Equal(t, uint64(2), k.Segments()[1].ID, "the next segment is not durable")
	require.False(t, k.Segments()[0].Sealed)
	require.GreaterOrEqual(t, k.LastLSN(), k.Segments()[1].First)
	require.True(t, l.openAgain().Segments()[0].Sealed)
}

func TestOpenAppendsToNoFileOfAnEarlierRun(t *testing.T) {
	for _, killed := range []bool{false, true} {
		mem := memfs.NewMem()
		l := open(t, Options{FS: mem}).fill(3)
		image := mem.Clone()
		if !killed {
			l.close()
			image = mem
		}
		trace := memfs.NewTrace(image)
		k := l.on(trace)
		trace.Take()
		k.fill(3).close()
		calls := trace.Take()
		for _, call := range []string{"write", "sync", "allocate"} { // truncate may give space back
			require.NotContains(t, calls, call+" 0000000000000001.seg")
		}
		require.Contains(t, calls, "write 0000000000000002.seg")
	}
}

func TestReadyFileOfADeadProcessIsNotUsed(t *testing.T) {
	salt := func(fsys FS, path string) uint64 { return binary.LittleEndian.Uint64(content(t, fsys, path)[56:]) }
	bubble(t, Options{SegmentSize: 16 << 10}, func(t *testing.T, l *testLog) {
		l.want[1] = half
		l.append(half)
		synctest.Wait() // the next segment is ready
		ready := salt(l.fs, segment2)
		k := l.killed()
		k.is(1, 1).fill(3)
		synctest.Wait() // what segment 1 had allocated is given back
		for _, s := range k.Segments() {
			require.NotEqual(t, ready, salt(k.fs, s.Path))
		}
	})
}

func TestOneDescriptorFromCreationToSeal(t *testing.T) {
	trace := memfs.NewTrace(memfs.NewMem())
	trace.Also(vfs.Open)
	synctest.Test(t, func(t *testing.T) {
		l := open(t, Options{FS: trace, SegmentSize: small}).fillSegments(4)
		synctest.Wait()
		require.True(t, l.Segments()[2].Sealed)
		calls := trace.Take()
		require.Contains(t, calls, "create 0000000000000003.tmp")
		require.NotContains(t, calls, "open 0000")
		require.Equal(t, 3, strings.Count(calls, "close 0000"), "those that are sealed")
		l.is(1, l.LastLSN())
	})
}
