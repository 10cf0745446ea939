package wal

import (
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

func TestDurableLSNNeverClaimsRecordsBehindATruncation(t *testing.T) {
	g := newGate(memfs.NewMem())
	l := open(t, Options{Sync: SyncNone, FS: g}).fill(10)
	require.NoError(t, l.Sync())
	g.shut(t, onFile(vfs.Sync, segment2), nil)
	l.life++
	l.batch(1, func(b *Batch) { b.TruncateBack(5) })
	require.LessOrEqual(t, l.DurableLSN(), LSN(5), "6 is in no sync")
	l.fill(6)
	require.LessOrEqual(t, l.DurableLSN(), LSN(5))
	g.open()
	require.NoError(t, l.Sync())
	require.Equal(t, LSN(12), l.DurableLSN())
}

func TestRecoveryTellsWhatOpenFound(t *testing.T) {
	l := open(t, Options{SegmentSize: small}).fill(200)
	require.Equal(t, LSN(0), l.Recovery().Last)
	l.reopen()
	r := l.Recovery()
	require.Equal(t, [2]LSN{1, 200}, [2]LSN{r.First, r.Last})
	require.True(t, r.Closed)
	require.Empty(t, r.Corruptions)
	require.Equal(t, len(l.Segments()), r.Segments)
	l.fill(3)
	k := l.killed()
	require.Equal(t, LSN(203), k.Recovery().Last)
	require.False(t, k.Recovery().Closed)
}

func TestErr(t *testing.T) {
	l := open(t, Options{SegmentSize: small})
	require.NoError(t, l.Err())
	l.full()
	require.ErrorIs(t, l.Err(), ErrNoSpace)
	l.spaceLeft(-1)
	l.fill(1)
	require.NoError(t, l.Err())
	l.close()
	require.ErrorIs(t, l.Err(), ErrClosed)
}

func TestMetaOutlivesEverything(t *testing.T) {
	l := open(t, Options{SegmentSize: small})
	require.Nil(t, l.Meta())
	l.fill(3).reopen()
	require.Nil(t, l.Meta(), "never set")
	check := func(want string) {
		t.Helper()
		require.Equal(t, want, string(l.Meta()))
		l.reopen()
		require.Equal(t, want, string(l.Meta()))
	}
	l.setMeta("one")
	check("one")
	l.fillSegments(4)
	check("one")
	l.truncateFront(l.LastLSN() + 1)
	check("one")
	l.batch(3, func(b *Batch) { b.SetMeta([]byte("two")) })
	l.truncateBack(l.LastLSN() - 3)
	check("two")
	l.reset(1000)
	check("two")
	l.batch(0, func(b *Batch) { b.TruncateBack(999); b.SetMeta([]byte("three")) })
	check("three")
	require.NoError(t, l.Rotate())
	check("three")
	l.setMeta("")
	require.NotNil(t, l.Meta())
	check("")
	require.NotNil(t, l.Meta(), "empty is set")
}

func TestMetaOfAnEmptyLog(t *testing.T) {
	l := open(t, Options{FirstLSN: 7})
	l.setMeta("vote")
	l.setMeta("vote 2")
	l.exact(7, 6)
	require.Equal(t, "vote 2", string(l.Meta()))
	l.fill(1).exact(7, 7)
	require.Equal(t, "vote 2", string(l.Meta()))
}

// A log that has failed.

func TestFailedLogGoesOnReading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, f := faultyLog(t, Options{SegmentSize: small})
		l.fill(200)
		active := l.Segments()[len(l.Segments())-1].Path // what is done in the background does not meet it
		f.Set(memfs.Fault{Match: func(c vfs.Call) bool { return c.Op == vfs.WriteAt && c.Name == active }})
		_, err := l.Append([]byte("x"))
		require.ErrorIs(t, err, ErrUnknownOutcome)
		require.ErrorIs(t, err, syscall.EIO)
		for _, err := range []error{l.Err(), l.Sync(), l.Rotate(), l.TruncateFront(5), l.TruncateBack(5), l.Reset(5), second(l.Append(nil))} {
			require.ErrorIs(t, err, ErrFailed)
			require.ErrorIs(t, err, syscall.EIO)
		}
		require.NotErrorIs(t, second(l.Append(nil)), ErrUnknownOutcome)
		l.is(1, 200)
		texts, err := collect(l.Follow(ctx, 199))
		require.Len(t, texts, 2)
		require.ErrorIs(t, err, ErrFailed)
		require.ErrorIs(t, l.Close(), ErrFailed)
		require.ErrorIs(t, l.Close(), ErrFailed)
	})
}

func TestFollowerIsWokenByAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, f := faultyLog(t, Options{})
		l.fill(2)
		got := make(chan error)
		go func() { got <- second(collect(l.Follow(ctx, 1))) }()
		synctest.Wait()
		f.Set(memfs.Fault{Match: on(vfs.Sync)})
		require.ErrorIs(t, second(l.Append([]byte("x"))), ErrUnknownOutcome)
		require.ErrorIs(t, <-got, ErrFailed)
	})
}

// TestFailedLogOrdersNothing: an append that nobody will write is refused when it is
// called, and not only when somebody waits for it; nor does it take memory or an LSN.
func TestFailedLogOrdersNothing(t *testing.T) {
	l, f := faultyLog(t, Options{})
	l.fill(2)
	f.Set(memfs.Fault{Match: onFile(vfs.Sync, segment1)})
	require.ErrorIs(t, second(l.Append([]byte("lost"))), ErrUnknownOutcome)
	for range 3 {
		require.ErrorIs(t, second(l.AppendAsync([]byte("late"))), ErrFailed)
		require.ErrorIs(t, second(l.AppendBatchAsync(newBatch("a", "b"))), ErrFailed)
		require.ErrorIs(t, l.Reset(9), ErrFailed)
	}
	require.Zero(t, l.Stats().QueuedBytes)
	l.is(1, 2)
}

// TestOfAFailedLogTruncateFrontSaysSo, whatever the truncations that failed were to
// do.
func TestOfAFailedLogTruncateFrontSaysSo(t *testing.T) {
	l, faulty := faultyLog(t, Options{})
	l.fill(6)
	faulty.Set(memfs.Fault{Sticky: true, Match: on(vfs.Sync)})
	require.ErrorIs(t, l.TruncateBack(2), ErrFailed)
	for first := LSN(1); first < 9; first++ {
		require.ErrorIs(t, l.TruncateFront(first), ErrFailed)
	}
}
