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

// A truncation that fails takes back what it reserved, and nothing of a reset
// that was ordered meanwhile.
func TestTruncateFrontThatFailsLeavesAResetAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGate(memfs.NewMem())
		l := open(t, Options{FS: g}).fill(10)
		g.shut(t, onFile(vfs.WriteAt, frontFile), syscall.ENOSPC)
		front := begin(func() error { return l.TruncateFront(5) })
		reset := begin(func() error { return l.Reset(100) })
		g.open()
		require.ErrorIs(t, <-front, ErrNoSpace)
		require.NoError(t, <-reset)
		l.is(100, 99)
		require.ErrorIs(t, second(l.Hold("h", 50)), ErrTruncated)
		require.ErrorIs(t, l.TruncateBack(50), ErrTruncated)
		l.fill(2).exact(100, 101)
	})
}

func TestTruncateFrontThatFailsDropsNothing(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncAlways, SyncInterval, SyncNone} {
		l, f := faultyLog(t, Options{SegmentSize: small, Sync: policy})
		l.fill(100)
		require.NoError(t, l.Sync()) // FRONT is up to date
		f.Set(memfs.Fault{Sticky: true, Err: syscall.ENOSPC, Match: onFile(vfs.WriteAt, frontFile)})
		require.ErrorIs(t, l.TruncateFront(60), ErrNoSpace)
		f.Clear()
		h := l.hold("h", 1)
		h.Release()
		l.is(1, 100).fill(3)
		l.truncateFront(60)
		l.exact(60, 103)
	}
}

// A TruncateFront waits, and an append that it was to drop is thrown away. Then it drops nothing, and
// reserves nothing any more when it has returned.
func TestTruncateFrontOfWhatWasThrownAwayDropsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGate(memfs.NewMem())
		l := open(t, Options{FS: g}).fill(5)
		synctest.Wait()
		g.shut(t, onSegments(vfs.WriteAt), syscall.ENOSPC)
		first := begin(func() error { return second(l.Append([]byte("x"))) })
		p := l.async("y")
		require.Equal(t, LSN(7), p.First)
		front := begin(func() error { return l.TruncateFront(8) })
		g.open()
		require.ErrorIs(t, <-first, ErrNoSpace)
		require.ErrorIs(t, p.Wait(ctx), ErrNoSpace)
		require.ErrorIs(t, <-front, ErrNotFound)
		require.NoError(t, second(l.Hold("h", 1)), "nothing is reserved any more")
		l.fill(5).exact(1, 10)
	})
}

// TestTruncateBackBesideATruncationThatFails waits for it: what the truncation was to drop is
// still there.
func TestTruncateBackBesideATruncationThatFails(t *testing.T) {
	for name, c := range map[string]struct {
		match func(vfs.Call) bool
		fails int // so many of these calls
		other func(l *testLog) error
	}{
		"TruncateFront": {onFile(vfs.WriteAt, frontFile), 1, func(l *testLog) error { return l.TruncateFront(8) }},
		"Reset":         {on(vfs.Create), 3, func(l *testLog) error { return l.Reset(100) }}, // it tries smaller segments, too
	} {
		for _, fails := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s, fails %v", name, fails), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					faulty := memfs.NewFaulty(memfs.NewMem())
					g := newGate(faulty)
					l := open(t, Options{FS: g, SegmentSize: 16 << 10}).fill(10)
					synctest.Wait()
					g.shut(t, c.match, nil)
					left := c.fails
					faulty.Decide(func(call vfs.Call) (memfs.Fault, bool) {
						if !fails || left == 0 || !c.match(call) {
							return memfs.Fault{}, false
						}
						left--
						return memfs.Fault{Err: syscall.ENOSPC}, true
					})
					other := begin(func() error { return c.other(l) })
					require.True(t, g.held())
					back := begin(func() error { return l.TruncateBack(4) })
					require.Empty(t, back, "it does not wait")
					g.open()
					if fails {
						require.ErrorIs(t, <-other, ErrNoSpace)
						require.NoError(t, <-back)
						l.is(1, 4)
					} else {
						require.NoError(t, <-other)
						require.ErrorIs(t, <-back, ErrTruncated)
					}
				})
			})
		}
	}
}

// A TruncateBack to a record that is gone for good waits for no other truncation.
func TestTruncateBackToWhatIsGoneIsRefusedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGate(memfs.NewMem())
		l := open(t, Options{FS: g}).fill(10)
		l.truncateFront(5)
		synctest.Wait()
		g.shut(t, onFile(vfs.WriteAt, frontFile), nil)
		front := begin(func() error { return l.TruncateFront(8) })
		back := begin(func() error { return l.TruncateBack(3) })
		require.True(t, len(back) == 1, "it waits")
		require.ErrorIs(t, <-back, ErrTruncated)
		g.open()
		require.NoError(t, <-front)
	})
}
