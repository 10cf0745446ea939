package wal

import (
	"fmt"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

func TestAppendPartsAppendsOneRecord(t *testing.T) {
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
		p, err := l.AppendParts(c.lsn, c.parts...)
		require.NoError(t, err)
		for _, part := range c.parts {
			clear(part)
		}
		require.NoError(t, p.Wait(ctx))
		require.Equal(t, c.want, string(first(l.Read(p.First, nil))))
	}
	require.Equal(t, &ConflictError{Want: 3, Next: 4}, second(l.AppendParts(3, []byte("late"))))
	failsWith(t, second(l.AppendParts(0, make([]byte, 7), make([]byte, 6))), ErrTooLarge, "13 bytes")
	require.ErrorIs(t, second(l.view().AppendParts(0)), ErrReadOnly)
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
