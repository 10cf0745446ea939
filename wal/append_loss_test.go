package wal

import (
	"errors"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// What a caller is told about appends that were lost or truncated.

func TestReusedLSNIsNotAcknowledged(t *testing.T) {
	bubble(t, Options{SegmentSize: small}, func(t *testing.T, l *testLog) {
		l.fill(1)
		big := make([]byte, 2*small)
		l.spaceLeft(0)
		old, err := l.AppendAsync(big)
		require.NoError(t, err)
		behind := l.async("small, and after it")
		require.Equal(t, [2]LSN{2, 3}, [2]LSN{old.First, behind.First})
		require.ErrorIs(t, l.Sync(), ErrNoSpace)
		l.spaceLeft(-1)
		l.fill(5)
		require.ErrorIs(t, old.Wait(ctx), ErrNoSpace)
		require.ErrorIs(t, behind.Wait(ctx), ErrNoSpace)
		require.NoError(t, l.Err())
		l.exact(1, 6)
	})
}

func TestReusedLSNIsNotAcknowledgedAfterManyCuts(t *testing.T) {
	l := open(t, Options{SegmentSize: small})
	l.fill(1)
	large := make([]byte, 2*small)
	var old []Pending
	for range maxLosses + 20 {
		l.spaceLeft(0)
		p, err := l.AppendAsync(large)
		require.NoError(t, err)
		require.ErrorIs(t, l.Sync(), ErrNoSpace)
		old = append(old, p)
		l.spaceLeft(-1)
		l.append(string(large))
		l.want[l.LastLSN()] = string(large)
	}
	for n, p := range old {
		err := p.Wait(ctx)
		if n >= 20 {
			require.ErrorIs(t, err, ErrNoSpace)
		} else {
			require.True(t, errors.Is(err, ErrNoSpace) || errors.Is(err, ErrUnknownOutcome), "%v", err)
		}
	}
	l.exact(1, LSN(len(old)+1))
}

func TestSyncTellsTheLossOfAsyncAppendsOnce(t *testing.T) {
	bubble(t, Options{SegmentSize: small}, func(t *testing.T, l *testLog) {
		l.fill(1)
		l.spaceLeft(0)
		require.NoError(t, second(l.AppendAsync(make([]byte, 2*small))))
		pass(2 * time.Millisecond) // the log finds out by itself
		l.spaceLeft(-1)
		require.ErrorIs(t, second(l.Append([]byte("x"))), ErrNoSpace, "appends fail until the loss was told")
		require.ErrorIs(t, l.Err(), ErrNoSpace)
		require.ErrorIs(t, l.Sync(), ErrNoSpace)
		require.NoError(t, l.Sync())
		l.fill(1)
		require.NoError(t, l.Err())
		l.exact(1, 2)
	})
}

func TestWaitTellsTheLossToo(t *testing.T) {
	l := open(t, Options{SegmentSize: small})
	l.spaceLeft(0)
	p := l.async("x")
	require.ErrorIs(t, p.Wait(ctx), ErrNoSpace)
	l.spaceLeft(-1)
	require.NoError(t, l.Sync())
	l.fill(1).is(1, 1)
}

// An append that fails reports its own loss, not that of an async append before it.
func TestAppendThatFailsHidesNoLossOfAsyncAppends(t *testing.T) {
	l := open(t, Options{SegmentSize: small})
	l.fill(1)
	l.spaceLeft(0)
	require.NoError(t, second(l.AppendAsync(make([]byte, 2*small))))
	require.ErrorIs(t, second(l.Append([]byte("by somebody else"))), ErrNoSpace)
	l.spaceLeft(-1)
	require.ErrorIs(t, l.Sync(), ErrNoSpace, "nobody was told of the append without a waiter")
	l.fill(1).exact(1, 2)
}

func TestCutTakesMetaAndTruncationToo(t *testing.T) {
	for _, truncates := range []bool{false, true} {
		l := open(t, Options{SegmentSize: small})
		l.fill(3)
		l.setMeta("old")
		var b Batch
		b.SetMeta([]byte("new"))
		if truncates {
			b.TruncateBack(1)
		}
		b.Add(make([]byte, small-100))
		l.spaceLeft(0)
		require.ErrorIs(t, second(l.AppendBatch(&b)), ErrNoSpace)
		require.Equal(t, "old", string(l.Meta()))
		l.spaceLeft(-1)
		l.is(1, 3).fill(1).exact(1, 4)
		require.Equal(t, "old", string(l.Meta()))
	}
}

func TestAppendThatWasTruncatedLaterHasSucceeded(t *testing.T) {
	l := open(t, Options{})
	p := l.async("a")
	q := l.async("b")
	l.truncateBack(0)
	require.NoError(t, p.Wait(ctx))
	l.reset(50)
	require.NoError(t, q.Wait(ctx))
	l.is(50, 49)
}

// Sync does not report a loss that the Wait of the append has reported.
func TestSyncDoesNotTellWhatEachWaitHasTold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGate(memfs.NewMem())
		l := open(t, Options{FS: g}).fill(3)
		synctest.Wait()
		g.shut(t, onSegments(vfs.WriteAt), syscall.ENOSPC)
		done := begin(func() error { return second(l.Append([]byte("x"))) })
		list := make([]Pending, queueOps)
		for i := range list {
			var err error
			list[i], err = l.AppendAsync(nil)
			require.NoError(t, err)
		}
		g.open()
		require.ErrorIs(t, <-done, ErrNoSpace)
		for _, p := range list {
			require.ErrorIs(t, p.Wait(ctx), ErrNoSpace)
		}
		require.NoError(t, l.Sync())
	})
}
