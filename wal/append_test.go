package wal

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal/internal/commit"
)

func TestAppendContextJoinsItsParts(t *testing.T) {
	l := open(t, Options{MaxRecordSize: 12})
	for _, c := range []struct {
		lsn   LSN
		parts [][]byte
		want  string
	}{
		{1, [][]byte{[]byte("head"), nil, []byte(", "), []byte("body12")}, "head, body12"},
		{0, [][]byte{[]byte("any")}, "any"},
		{3, nil, ""},
	} {
		p, err := l.AppendContext(t.Context(), c.lsn, c.parts...)
		require.NoError(t, err)
		for _, part := range c.parts {
			clear(part)
		}
		require.NoError(t, p.Wait(ctx))
		require.Equal(t, c.want, string(first(l.Read(p.First, nil))))
	}
	require.Equal(t, &ConflictError{Want: 3, Next: 4}, second(l.AppendContext(t.Context(), 3, []byte("late"))))
	failsWith(t, second(l.AppendContext(t.Context(), 0, make([]byte, 7), make([]byte, 6))), ErrTooLarge, "13 bytes")
	require.ErrorIs(t, second(l.view().AppendContext(t.Context(), 0)), ErrReadOnly)
	require.Equal(t, LSN(3), l.reopen().LastLSN())
}

// isClosed reports whether done is closed, once all goroutines of the bubble wait. No time passes.
func isClosed(done <-chan struct{}) bool {
	synctest.Wait()
	select {
	case <-done:
		return true
	default:
		return false
	}
}

// gated runs f under each policy, with a log whose calls of the file system f can hold back.
func gated(t *testing.T, f func(t *testing.T, l *testLog, g *gate, mem *memfs.Mem)) {
	for _, policy := range []SyncPolicy{SyncAlways, SyncInterval, SyncNone} {
		t.Run(fmt.Sprint(policy), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mem := memfs.NewMem()
				g := newGate(mem)
				l := open(t, Options{FS: g, Sync: policy, SegmentSize: small, gatherOff: true}).fill(1)
				require.NoError(t, l.Sync())
				synctest.Wait()
				f(t, l, g, mem)
			})
		})
	}
}

func TestDoneAsksForTheSyncAndWaitsForIt(t *testing.T) {
	gated(t, func(t *testing.T, l *testLog, g *gate, _ *memfs.Mem) {
		g.shut(t, onSegments(vfs.Sync), nil)
		p := l.async("in the sync")
		early := p.Done()
		require.False(t, isClosed(early))
		require.True(t, g.held(), "no sync was asked for")
		q := l.async("after it")
		late := q.Done()
		require.False(t, isClosed(late))
		require.False(t, isClosed(p.Done()))
		g.open()
		require.True(t, isClosed(early))
		require.True(t, isClosed(late))
		require.Equal(t, q.Last, l.DurableLSN())
		require.True(t, isClosed(p.Done()))
		require.True(t, isClosed(Pending{}.Done()))
	})
}

func TestDoneIsClosedByAFailureAndByClose(t *testing.T) {
	gated(t, func(t *testing.T, l *testLog, g *gate, _ *memfs.Mem) {
		g.shut(t, onSegments(vfs.Sync), syscall.EIO)
		p := l.async("unknown")
		done := p.Done()
		require.False(t, isClosed(done))
		g.open()
		require.True(t, isClosed(done))
		require.ErrorIs(t, p.Wait(ctx), ErrUnknownOutcome)
	})
	gated(t, func(t *testing.T, l *testLog, g *gate, _ *memfs.Mem) {
		g.shut(t, onSegments(vfs.WriteAt), nil)
		l.async("being written").Done()
		synctest.Wait()
		p := l.async("queued")
		done, closed := p.Done(), begin(l.Close)
		g.open()
		require.NoError(t, <-closed)
		require.True(t, isClosed(done))
		require.NoError(t, p.Wait(ctx))
	})
}

func TestDoneOfAGroupThatIsPartlyLostReportsNothing(t *testing.T) {
	gated(t, func(t *testing.T, l *testLog, g *gate, mem *memfs.Mem) {
		g.shut(t, onSegments(vfs.WriteAt), nil)
		l.async("being written").Done()
		synctest.Wait()
		mem.SetLimit(1)
		fits, lost := l.async("fits"), l.async(string(make([]byte, 4*small)))
		done := fits.Done()
		require.Equal(t, done, lost.Done(), "one channel for the group")
		g.open()
		<-done
		require.Equal(t, fits.Last, l.DurableLSN())
		require.True(t, isClosed(lost.Done()))
		mem.SetLimit(0)
		require.NoError(t, fits.Wait(ctx))
		require.ErrorIs(t, second(l.AppendAsync(nil)), ErrNoSpace, "Done has reported the loss")
		require.ErrorIs(t, lost.Wait(ctx), ErrNoSpace)
		l.fill(1)
	})
}

func TestWaitOfNothing(t *testing.T) {
	require.Error(t, Pending{}.Wait(ctx))
}

func TestRotate(t *testing.T) {
	everywhere(t, Options{}, func(t *testing.T, l *testLog) {
		require.NoError(t, l.Rotate())
		require.Empty(t, l.Segments(), "there is nothing to seal")
		l.fill(3)
		require.NoError(t, l.Rotate())
		require.Len(t, l.Segments(), 2)
		require.NoError(t, l.Rotate())
		require.Len(t, l.Segments(), 2, "the active segment is empty")
		l.is(1, 3).fill(2).exact(1, 5)
		segments := l.Segments()
		require.Equal(t, []LSN{1, 4}, []LSN{segments[0].First, segments[1].First})
		require.Equal(t, []bool{true, false}, []bool{segments[0].Sealed, segments[1].Sealed})
		require.Less(t, segments[0].ID, segments[1].ID)
		l.truncateFront(6)
		require.Len(t, l.Segments(), 1)
	})
}

func TestConcurrentAppendsAreAllThereInOrder(t *testing.T) {
	everywhere(t, Options{SegmentSize: 32 << 10}, func(t *testing.T, l *testLog) {
		var mu sync.Mutex
		var wg sync.WaitGroup
		for g := range 8 {
			wg.Go(func() {
				last := LSN(0)
				for i := range 60 {
					s := text(LSN(i), g)
					var lsn LSN
					var err error
					switch i % 3 {
					case 0:
						lsn, err = l.Append([]byte(s))
					case 1:
						lsn, err = l.AppendBatch(newBatch(s))
					default:
						var p Pending
						if p, err = l.AppendAsync([]byte(s)); err == nil {
							lsn, err = p.First, p.Wait(ctx)
						}
					}
					if err != nil || lsn <= last {
						t.Errorf("LSN %d behind %d: %v", lsn, last, err)
						return
					}
					mu.Lock()
					l.want[lsn], last = s, lsn
					mu.Unlock()
				}
			})
		}
		wg.Wait()
		l.exact(1, 480)
	})
}

// TestAppendAtTakesTheLSNOrNothing: no record is ordered at another LSN.
func TestAppendAtTakesTheLSNOrNothing(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, l *testLog) {
		for want := LSN(1); want <= 3; want++ {
			for _, lsn := range []LSN{want - 1, want + 1, want + 100} {
				_, err := l.AppendAt(lsn, []byte("wrong"))
				require.Error(t, err)
				if lsn > 0 {
					require.ErrorIs(t, err, ErrConflict)
					require.Equal(t, &ConflictError{Want: lsn, Next: want}, err)
				}
			}
			p, err := l.AppendAt(want, []byte("right"))
			require.NoError(t, err)
			require.Equal(t, [2]LSN{want, want}, [2]LSN{p.First, p.Last})
		}
		require.NoError(t, l.Sync())
		require.Equal(t, []string{"right", "right", "right"}, first(collect(l.Records(1))))
	})
}

// TestEngineAheadOfTheLogCannotAppend: the disk was full for one append, and the engine had applied
// it and the next one. Every further append fails until the engine asks for the LSN that the log
// has, even if somebody has seen the error of the lost append.
func TestEngineAheadOfTheLogCannotAppend(t *testing.T) {
	bubble(t, Options{SegmentSize: small, firstSegment: small}, func(t *testing.T, l *testLog) {
		l.fill(2)
		pass(time.Second)
		l.memory().SetLimit(1)
		three, err := l.AppendAt(3, make([]byte, 3*small))
		require.NoError(t, err)
		four, err := l.AppendAt(4, []byte("four"))
		require.NoError(t, err)
		require.ErrorIs(t, three.Wait(ctx), ErrNoSpace)
		require.ErrorIs(t, four.Wait(ctx), ErrNoSpace)
		l.memory().SetLimit(0)
		for range 3 {
			_, err = l.AppendAt(5, []byte("five"))
			require.Equal(t, &ConflictError{Want: 5, Next: 3}, err)
		}
		require.NoError(t, second(l.AppendAt(l.LastLSN()+1, []byte("the state was built anew"))))
	})
}

// TestConflictsNeedNoSpinning: goroutines append only what they have computed from the newest
// record. After a conflict they wait for the record that was faster, and try again once.
func TestConflictsNeedNoSpinning(t *testing.T) {
	const goroutines, each = 8, 100
	l := open(t, Options{}).append("0")
	var tries atomic.Int64
	var all sync.WaitGroup
	for range goroutines {
		all.Go(func() {
			for range each {
				for last := l.LastLSN(); ; {
					tries.Add(1)
					n := 0
					_, err := fmt.Sscan(string(first(l.Read(last, nil))), &n)
					if err == nil {
						_, err = l.AppendAt(last+1, fmt.Append(nil, n+1))
					}
					var c *ConflictError
					if !errors.As(err, &c) {
						require.NoError(t, err)
						break
					}
					require.NoError(t, l.WaitDurable(ctx, c.Next-1))
					last = c.Next - 1
				}
			}
		})
	}
	all.Wait()
	require.NoError(t, l.Sync())
	require.Equal(t, fmt.Sprint(goroutines*each), string(first(l.Read(l.LastLSN(), nil))))
	require.Less(t, tries.Load(), int64(10*goroutines*goroutines*each))
}

func TestAttendedLogLeavesTheWriteToTheCaller(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, l *testLog) {
		owner.Attend(l.Log)
		l.async("asked for")
		pass(10 * commit.WriteAfter)
		require.NotZero(t, l.Stats().QueuedBytes)
		require.NoError(t, l.Sync())

		l.async("forgotten")
		pass(3 * commit.MarkAfter)
		require.Equal(t, LSN(2), l.LastLSN(), "an append stays in the queue")
	})
}
