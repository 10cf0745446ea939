package wal

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/segment"
)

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
