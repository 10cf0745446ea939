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

// A TruncateFront keeps what it is to drop reserved until it returns, whatever fails meanwhile.
// So a Hold that was given is kept.
func TestHoldThatIsGivenOutlivesTheFailuresOfOthers(t *testing.T) {
	for name, c := range map[string]struct {
		match func(vfs.Call) bool
		err   error
		other func(l *testLog) error
	}{
		"truncation of the front":   {onFile(vfs.WriteAt, frontFile), syscall.ENOSPC, func(l *testLog) error { return l.TruncateFront(5) }},
		"append":                    {onSegments(vfs.WriteAt), syscall.ENOSPC, func(l *testLog) error { return second(l.Append([]byte("x"))) }},
		"append with a new segment": {on(vfs.Create), syscall.EMFILE, func(l *testLog) error { return second(l.Append(make([]byte, 2<<20))) }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var l *testLog
				tries, given := false, 0
				g := newGate(memfs.NewMem())
				l = open(t, Options{FS: intercept(g, func(vfs.Call) error {
					if tries && second(l.Hold("late", 6)) == nil {
						given++
					}
					return nil
				})}).fill(10)
				synctest.Wait()
				g.shut(t, c.match, c.err)
				first := begin(func() error { return c.other(l) })
				require.True(t, g.held())
				front := begin(func() error { return l.TruncateFront(8) })
				require.ErrorIs(t, second(l.Hold("h", 6)), ErrTruncated, "8 is reserved")
				h := l.hold("h", 8)
				tries = true // at each call until the truncation has returned
				g.open()
				require.Error(t, <-first)
				require.NoError(t, <-front)
				require.Zero(t, given, "holds that were given and are not kept")
				require.ErrorIs(t, second(l.Read(6, nil)), ErrTruncated)
				h.Release()
				require.Equal(t, LSN(8), l.FirstLSN())
			})
		})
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

// A Hold is given while a Reset waits for a TruncateFront. If the Reset is thrown away, the Hold
// binds the TruncateFront.
func TestHoldThatIsGivenBesideAResetOutlivesItsFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		faulty := memfs.NewFaulty(memfs.NewMem())
		g := newGate(faulty)
		l := open(t, Options{FS: g}).fill(10)
		synctest.Wait()
		g.shut(t, on(vfs.Sync), nil)
		begin(func() error { return second(l.Append([]byte("hangs in its sync"))) })
		front := begin(func() error { return l.TruncateFront(8) })
		reset := begin(func() error { return l.Reset(1) })
		h := l.hold("h", 6)
		faulty.Set(memfs.Fault{Sticky: true, Err: syscall.EDQUOT, Match: on(vfs.Create)})
		g.open()
		require.ErrorIs(t, <-reset, ErrNoSpace)
		require.NoError(t, <-front)
		require.Equal(t, LSN(6), l.FirstLSN())
		require.Equal(t, l.want[6], string(l.read(6)))
		h.Release()
	})
}

// FirstLSN is above what a pending Reset, which then fails, would make it.
func TestHoldIsOfARecordThatIsThere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		faulty := memfs.NewFaulty(memfs.NewMem())
		g := newGate(faulty)
		l := open(t, Options{FS: g}).fill(10)
		l.truncateFront(8)
		synctest.Wait()
		faulty.Set(memfs.Fault{Sticky: true, Err: syscall.EDQUOT, Match: on(vfs.Create)})
		g.shut(t, on(vfs.Create), nil)
		reset := begin(func() error { return l.Reset(1) })
		require.True(t, g.held())
		require.ErrorIs(t, second(l.Hold("h", 7)), ErrTruncated)
		g.open()
		require.ErrorIs(t, <-reset, ErrNoSpace)
		l.is(8, 10)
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
