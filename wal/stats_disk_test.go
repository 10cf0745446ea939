package wal

import (
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// takesItsFiles checks DiskBytes against the files, once the background is idle.
func (l *testLog) takesItsFiles() {
	l.t.Helper()
	synctest.Wait()
	var want int64
	for name, data := range l.files() {
		if name != segment.LockName && name != "notes.tmp" {
			want += int64(len(data))
		}
	}
	require.Equal(l.t, want, l.Stats().DiskBytes)
}

func TestDiskBytesFollowsTheFiles(t *testing.T) {
	for _, opts := range []Options{{}, {Sync: SyncNone}, {KeepReady: true}, {FirstSegmentSize: small, GrowTo: 4 * small}} {
		opts.SegmentSize = 4 * small
		bubble(t, opts, func(t *testing.T, l *testLog) {
			l.takesItsFiles()
			put(t, l.fs, "log/notes.tmp", "of somebody else")
			recycles := false
			for range 4 {
				l.fill(400).takesItsFiles()
				l.truncateFront(l.LastLSN() - 10)
				l.takesItsFiles()
				recycles = recycles || slices.ContainsFunc(list(t, l.fs, "log"), func(name string) bool {
					return strings.HasPrefix(name, "0") && strings.HasSuffix(name, segment.TempExt)
				})
			}
			require.True(t, recycles || opts.Sync == SyncNone || opts.GrowTo != 0, "the test needs a recycled file")
			l.append(strings.Repeat("larger than a segment", 3000)).takesItsFiles()
			l.truncateBack(l.LastLSN() - 3)
			l.takesItsFiles()
			l.spaceLeft(1000)
			require.False(t, l.tries(1<<20))
			l.takesItsFiles()
			l.spaceLeft(-1)
			require.NoError(t, l.Reclaim(ctx))
			l.takesItsFiles()
			l.close()
			l.takesItsFiles()
			require.ErrorIs(t, second(l.DiskBytes()), ErrClosed)
			l.openAgain().holds(l.Bounds())
			l.fill(1).takesItsFiles()
		})
	}
}

func TestDiskBytesReadsOldSegmentsOnlyOnce(t *testing.T) {
	l := open(t, Options{SegmentSize: small}).fillSegments(5)
	l.close()
	want := l.Stats().DiskBytes
	var calls atomic.Int64
	var fails atomic.Bool
	k := l.on(intercept(l.fs, func(vfs.Call) error {
		if calls.Add(1); fails.Load() {
			return syscall.EMFILE
		}
		return nil
	}))
	require.EqualValues(t, -1, k.Stats().DiskBytes)
	fails.Store(true)
	require.ErrorIs(t, second(k.DiskBytes()), syscall.EMFILE)
	fails.Store(false)
	require.Equal(t, want, first(k.DiskBytes()))
	calls.Store(0)
	require.Equal(t, want, first(k.DiskBytes()))
	require.Equal(t, want, k.Stats().DiskBytes)
	require.Zero(t, calls.Load())
}

func TestDiskBytesOfAReadOnlyLogCountsAFileThatIsRenamedMeanwhile(t *testing.T) {
	l := open(t, Options{}).fill(1)
	l.close()
	temp := segment.TempPath(segment2)
	put(t, l.fs, temp, "12345")
	view := l.viewOn(intercept(l.fs, func(c vfs.Call) error {
		if c.Op == vfs.Open && c.Name == temp {
			return l.fs.Rename(temp, segment2)
		}
		return nil
	}))
	require.Equal(t, l.Stats().DiskBytes+5, first(view.DiskBytes()))
	require.EqualValues(t, -1, view.Stats().DiskBytes)
}
