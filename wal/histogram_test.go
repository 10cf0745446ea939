package wal

import (
	"io/fs"
	"math"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

func TestBucketsAreAQuarterWide(t *testing.T) {
	last := time.Duration(0)
	for i := range histogramBuckets - 1 {
		bound := boundOf(i)
		require.Greater(t, bound, last)
		require.Equal(t, i, bucketOf(last), "the least of bucket %d", i)
		require.Equal(t, i, bucketOf(bound-1), "the most of bucket %d", i)
		if i > 0 {
			require.LessOrEqual(t, bound-last, last/4)
		}
		last = bound
	}
	require.Equal(t, time.Duration(1<<histogramMost), last)
	require.Equal(t, histogramBuckets-1, bucketOf(last))
	require.Equal(t, histogramBuckets-1, bucketOf(time.Hour))
}

func TestQuantileIsAQuarterTooLargeAtMost(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		var h Histogram
		require.Zero(t, h.Quantile(0.5))
		var all []time.Duration
		var sum time.Duration
		for range 1 + rng.IntN(300) {
			d := time.Duration(1024<<rng.IntN(24)) + time.Duration(rng.IntN(1<<20))
			h.add(d)
			all = append(all, d)
			sum += d
		}
		slices.Sort(all)
		require.Equal(t, all[len(all)-1], h.Max)
		require.Equal(t, sum, h.Sum)
		require.Equal(t, uint64(len(all)), h.Count)
		for _, q := range []float64{0, 0.01, 0.5, 0.9, 0.99, 0.999, 1} {
			want := all[max(0, int(math.Ceil(q*float64(len(all))))-1)]
			require.GreaterOrEqual(t, h.Quantile(q), want, "%v of %v", q, all)
			require.LessOrEqual(t, h.Quantile(q), want+want/4, "%v of %v", q, all)
		}
		for bound, n := range h.Buckets() {
			below, _ := slices.BinarySearch(all, bound)
			require.Equal(t, uint64(below), n, "below %v", bound)
		}
	}
}

// TestStatsTellHowLongCommitsTook: each sync takes 3 ms. Two append at once, then one
// more while the first is synced: that one waits for two syncs.
func TestStatsTellHowLongCommitsTook(t *testing.T) {
	const took = 3 * time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		slow := intercept(memfs.NewMem(), func(c vfs.Call) error {
			if onFile(vfs.Sync, segment1)(c) {
				pass(took)
			}
			return nil
		})
		l := open(t, Options{FS: slow, gatherOff: true})
		require.NoError(t, second(l.Append(nil)))
		s := l.Stats()
		require.Equal(t, [2]uint64{1, 1}, [2]uint64{s.SyncTime.Count, s.CommitTime.Count})
		require.Equal(t, [2]time.Duration{took, took}, [2]time.Duration{s.SyncTime.Max, s.CommitTime.Max})

		go l.Append(nil)
		pass(took / 3)
		require.NoError(t, second(l.Append(nil)))
		s = l.Stats()
		require.Equal(t, [2]uint64{3, 3}, [2]uint64{s.SyncTime.Count, s.CommitTime.Count})
		require.Equal(t, s.Syncs, s.SyncTime.Count)
		require.Equal(t, took, s.SyncTime.Max)
		require.Equal(t, 2*took-took/3, s.CommitTime.Max)
		require.Equal(t, 3*took, s.SyncTime.Sum)

		p, err := l.AppendAsync(nil)
		require.NoError(t, err)
		pass(markAfter * 2)
		require.NoError(t, p.Wait(t.Context()))
		s = l.Stats()
		require.Equal(t, uint64(3), s.CommitTime.Count, "nobody waited")
		require.Equal(t, s.Syncs, s.SyncTime.Count)
	})
}

// TestCommitThatTookNoTimeIsCounted: the step of a clock may be longer than a commit.
func TestCommitThatTookNoTimeIsCounted(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, l *testLog) {
		l.fill(1)
		require.EqualValues(t, 1, l.Stats().CommitTime.Count)
	})
}

// TestCommitThatWasThrownAwayIsNotCounted with the hours until there is space again: it was
// ordered after one that the disk had no space for, and was then waited for.
func TestCommitThatWasThrownAwayIsNotCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hold := make(chan struct{})
		var full atomic.Bool
		l := open(t, Options{FS: intercept(memfs.NewMem(), func(c vfs.Call) error {
			if full.Load() && onSegments(vfs.WriteAt)(c) {
				<-hold
				return &fs.PathError{Op: "write", Path: c.Name, Err: syscall.ENOSPC}
			}
			return nil
		})})
		require.NoError(t, second(l.Append(nil)))
		pass(time.Second) // FRONT names the segment
		full.Store(true)
		require.NoError(t, second(l.AppendAsync([]byte("taken by a leader"))))
		pass(2 * handAfter)
		p := l.async("in the queue")
		close(hold)
		pass(2 * restAfter) // the log then forgets since when callers wait
		require.ErrorIs(t, p.Wait(t.Context()), ErrNoSpace)
		full.Store(false)
		pass(time.Hour)
		require.NoError(t, second(l.Append(nil)))
		require.Zero(t, l.Stats().CommitTime.Max)
	})
}
