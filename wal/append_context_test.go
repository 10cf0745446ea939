package wal

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal/internal/commit"
)

// waitingAppend begins an append that must wait. Its result cancels the append, and checks that it returns.
func (l *testLog) waitingAppend(b *Batch) (cancel func()) {
	short, end := context.WithCancel(ctx)
	done := begin(func() error { return second(l.AppendBatchContext(short, b)) })
	require.Empty(l.t, done, "the append does not wait")
	return func() {
		end()
		synctest.Wait()
		require.Len(l.t, done, 1, "the append still waits")
		require.Equal(l.t, context.Canceled, <-done)
	}
}

func TestAppendContextChecksTheContextAndTheLSN(t *testing.T) {
	l := open(t, Options{})
	short, cancel := context.WithCancel(ctx)
	require.NoError(t, second(l.AppendContext(short, 0, []byte("any"))))
	require.NoError(t, second(l.AppendContext(short, 2, []byte("two"))))
	require.ErrorIs(t, second(l.AppendContext(short, 2, nil)), ErrConflict)
	cancel()
	require.Equal(t, context.Canceled, second(l.AppendContext(short, 0, nil)))
	require.Equal(t, context.Canceled, second(l.AppendBatchContext(short, newBatch("late"))))
	l.reopen().has("any", "two")
}

func TestCancelledAppendLetsLaterOnesPass(t *testing.T) {
	g := newGate(memfs.NewMem())
	bubble(t, Options{FS: g}, func(t *testing.T, l *testLog) {
		l.append("one")
		g.shut(t, on(vfs.Sync), nil)
		begin(func() error { return second(l.Append([]byte("hangs"))) })
		l.async("queued")
		var large Batch
		large.Extend(commit.QueueSize)
		cancel := l.waitingAppend(&large)
		later := begin(func() error { return second(l.AppendAsync([]byte("later"))) })
		require.Empty(t, later)
		cancel()
		require.Len(t, later, 1)
		g.open()
		l.reopen().has("one", "hangs", "queued", "later")
	})
}

func TestAppendContextLeadsNoWrite(t *testing.T) {
	g := newGate(memfs.NewMem())
	bubble(t, Options{FS: g}, func(t *testing.T, l *testLog) {
		l.append("one").async("queued")
		g.shut(t, on(vfs.WriteAt), nil)
		done := begin(func() error { return second(l.AppendContext(t.Context(), 3, make([]byte, commit.QueueSize))) })
		require.True(t, g.held())
		require.Len(t, done, 1)
		require.NoError(t, <-done)
		l.waitingAppend(newBatch("cancelled"))()
		g.open()
		require.NoError(t, l.Sync())
		require.EqualValues(t, 3, l.LastLSN())
	})
}

func TestContextEndsTheSearchForSpace(t *testing.T) {
	mem := memfs.NewMem()
	g := newGate(mem)
	bubble(t, Options{FS: g, SegmentSize: small}, func(t *testing.T, l *testLog) {
		mem.SetLimit(1)
		require.ErrorIs(t, second(l.Append(nil)), ErrNoSpace)
		require.ErrorIs(t, second(l.AppendContext(t.Context(), 0, nil)), ErrNoSpace)
		mem.SetLimit(0)
		g.shut(t, on(vfs.Sync), nil)
		cancelSearch := l.waitingAppend(newBatch("searches"))
		cancelNext := l.waitingAppend(newBatch("waits for the lead"))
		later := begin(func() error { return second(l.AppendContext(t.Context(), 0, []byte("later"))) })
		cancelNext()
		cancelSearch()
		g.open()
		require.NoError(t, <-later)
		l.reopen().has("later")
	})
}

func TestContextEndsTheWaitOfATruncation(t *testing.T) {
	g := newGate(memfs.NewMem())
	bubble(t, Options{FS: g}, func(t *testing.T, l *testLog) {
		l.append("one").async("two")
		l.async("three")
		g.shut(t, on(vfs.Sync), nil)
		var b Batch
		b.TruncateBack(2)
		l.waitingAppend(&b)()
		g.open()
		l.reopen().has("one", "two", "three")
	})
}
