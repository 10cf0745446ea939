package wal

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
)

func TestSegmentsOfOneRun(t *testing.T) {
	bubble(t, Options{SegmentSize: small}, func(t *testing.T, l *testLog) {
		l.fillSegments(4)
		synctest.Wait()
		segments := l.Segments()
		for n, s := range segments {
			require.Equal(t, n < 3, s.Sealed, "%+v", s)
			if n > 0 {
				require.Greater(t, s.First, segments[n-1].First)
				require.Equal(t, segments[n-1].ID+1, s.ID)
			}
			require.NotZero(t, s.Size)
		}
		require.Equal(t, LSN(1), segments[0].First)
	})
}

func TestStatsCount(t *testing.T) {
	bubble(t, Options{SegmentSize: small}, func(t *testing.T, l *testLog) {
		l.fill(5)
		l.batch(3, func(b *Batch) { b.SetMeta([]byte("m")) })
		s := l.Stats()
		require.EqualValues(t, 8, s.Records)
		require.EqualValues(t, 6, s.Groups)
		require.EqualValues(t, 6, s.Syncs)
		require.EqualValues(t, 1, s.Rotations)
		require.Equal(t, 1, s.Segments)
		l.async("x")
		require.NotZero(t, l.Stats().QueuedBytes)
		require.NoError(t, l.Sync())
		require.Zero(t, l.Stats().QueuedBytes)
		require.EqualValues(t, 9, l.Stats().Records)
	})
}

func TestStatsCountWhatARecoveryHasWritten(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, l *testLog) {
		l.fill(3)
		l.dies(l.memory())
		l.tearTail()
		l.openAgain()
		require.EqualValues(t, 1, l.Stats().Rotations)
		require.NotZero(t, l.Stats().Syncs)
	})
}

func TestStatsShowALoneAppendDuringItsSync(t *testing.T) {
	var l *testLog
	var queued atomic.Int64
	synctest.Test(t, func(t *testing.T) {
		l = open(t, Options{FS: vfs.Wrap(memfs.NewMem(), func(c vfs.Call, do func(int) (int, error)) (int, error) {
			if c.Op == vfs.Sync && l != nil {
				queued.Store(int64(l.Stats().QueuedBytes))
			}
			return do(int(c.Size))
		})})
		l.append("12345678")
		require.EqualValues(t, segment.FrameSize(8), queued.Load())
		require.Zero(t, l.Stats().QueuedBytes)
	})
}

// livesIn checks that the live bytes are those of the newest n segments.
func (l *testLog) livesIn(n int) {
	l.t.Helper()
	got, err := l.LiveBytes()
	require.NoError(l.t, err)
	require.Equal(l.t, got, l.Stats().LiveBytes)
	var want int64
	all := l.Segments()
	for _, s := range all[len(all)-n:] {
		want += s.Size
	}
	require.Equal(l.t, want, got)
}

func TestLiveBytesFollowTruncations(t *testing.T) {
	for _, archived := range []bool{false, true} {
		bubble(t, Options{SegmentSize: small, AwaitArchive: archived}, func(t *testing.T, l *testLog) {
			view := open(t, Options{FS: l.fs, ReadOnly: true})
			check := func(segments int) {
				t.Helper()
				pass(time.Second)
				l.livesIn(segments)
				view.livesIn(segments)
				l.reopen().livesIn(segments)
			}
			check(0)
			l.fill(2).moreSegments(4)
			check(5)
			l.truncateFront(2)
			check(5)
			l.truncateFront(3)
			check(4)
			l.truncateBack(4) // begins a segment
			check(3)
			l.reset(1)
			check(0)
			l.fill(1)
			check(1)
			l.truncateFront(2)
			check(0)
		})
	}
}

func TestStatsReadNothingForTheLiveBytes(t *testing.T) {
	bubble(t, Options{SegmentSize: small}, func(t *testing.T, l *testLog) {
		l.fill(1).moreSegments(4)
		path := l.Segments()[1].Path
		fsys, read, _ := watched(l)
		l.opts.FS = fsys
		l.reopen()
		read.Store(0)
		require.EqualValues(t, -1, l.Stats().LiveBytes)
		require.Zero(t, read.Load())
		require.Len(t, first(collect(l.Records(1))), 5)
		require.Positive(t, l.Stats().LiveBytes, "after a replay")

		change(t, l.fs, path, segment.HeaderSize, "rotten")
		_, err := l.reopen().LiveBytes()
		require.ErrorIs(t, err, ErrCorrupt)
		l.close()
		_, err = l.LiveBytes()
		require.ErrorIs(t, err, ErrClosed)
	})
}
