package wal

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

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

func TestCancelledContext(t *testing.T) {
	l := open(t, Options{}).fill(2)
	gone, cancel := context.WithCancel(ctx)
	cancel()
	p := l.async("x")
	require.ErrorIs(t, p.Wait(gone), context.Canceled)
	require.NoError(t, p.Wait(ctx))
	require.ErrorIs(t, second(collect(l.Follow(gone, 4))), context.Canceled)
	r := l.reader(1, 3)
	require.ErrorIs(t, r.Wait(gone), context.Canceled)
	l.is(1, 3)
}

// TestCancelledWaiterPassesTheLeadOn cancels waits while a sync is under way. Among
// them is the one that is to lead next, at the moment when it gets the lead.
func TestCancelledWaiterPassesTheLeadOn(t *testing.T) {
	for cancelAt := 8 * time.Millisecond; cancelAt <= 12*time.Millisecond; cancelAt += time.Millisecond {
		for cancelled := 1; cancelled <= 3; cancelled++ {
			synctest.Test(t, func(t *testing.T) {
				l := openClocked(t, Options{})
				l.slow(10 * time.Millisecond)
				go l.Append([]byte("leads")) // for 10 ms
				synctest.Wait()
				var wg sync.WaitGroup
				var pending []Pending
				for i := range 4 {
					p := l.async("waits")
					pending = append(pending, p)
					wg.Go(func() {
						if i >= cancelled {
							require.NoError(t, p.Wait(ctx))
							return
						}
						short, cancel := context.WithTimeout(ctx, cancelAt)
						defer cancel()
						if err := p.Wait(short); err != nil {
							require.ErrorIs(t, err, context.DeadlineExceeded)
						}
					})
				}
				wg.Wait()
				for _, p := range pending { // a wait that ended took no append back
					require.NoError(t, p.Wait(ctx))
				}
				require.Equal(t, LSN(6), l.LastLSN())
			})
		}
	}
}

// TestAppendWhoseWaiterGaveUpIsWritten by the flusher.
func TestAppendWhoseWaiterGaveUpIsWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := openClocked(t, Options{})
		l.slow(10 * time.Millisecond)
		go l.Append([]byte("leads"))
		synctest.Wait()
		p := l.async("waits")
		short, cancel := context.WithTimeout(ctx, 5*time.Millisecond)
		defer cancel()
		require.ErrorIs(t, p.Wait(short), context.DeadlineExceeded)
		pass(50 * time.Millisecond)
		require.Equal(t, LSN(3), l.DurableLSN())
	})
}

// TestWaitForDurabilityEndsWithItsContext waits, as the leader and for another leader, for a sync of 10 ms
// with a context that ends before, at the same time, later, or has ended.
func TestWaitForDurabilityEndsWithItsContext(t *testing.T) {
	for _, leads := range []bool{true, false} {
		for _, after := range []time.Duration{0, 4 * time.Millisecond, 15 * time.Millisecond, time.Hour} {
			synctest.Test(t, func(t *testing.T) {
				l := openClocked(t, Options{gatherOff: true})
				l.slow(10 * time.Millisecond)
				if !leads {
					go l.Append([]byte("leads"))
					synctest.Wait()
				}
				p := l.async("x")
				ctx, cancel := context.WithTimeout(t.Context(), after)
				defer cancel()
				began := time.Now()
				err := p.Wait(ctx)
				done := 10 * time.Millisecond
				if !leads {
					done *= 2 // the sync before, and its own
				}
				if after < done {
					require.ErrorIs(t, err, context.DeadlineExceeded)
					require.Equal(t, after, time.Since(began))
					require.Less(t, l.DurableLSN(), p.Last)
				} else {
					require.NoError(t, err)
					require.Equal(t, done, time.Since(began))
				}
				require.NoError(t, p.Wait(t.Context()), "the append was not taken back")
				require.LessOrEqual(t, time.Since(began), 2*done)
				require.GreaterOrEqual(t, l.DurableLSN(), p.Last)
			})
		}
	}
}
