package wal

import (
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

func TestHoldKeepsWhatItNeeds(t *testing.T) {
	l := open(t, Options{SegmentSize: small}).fill(100)
	low := l.hold("low", 30)
	high := l.hold("high", 60)
	require.Equal(t, 2, l.Stats().Holds)
	l.truncateFront(90)
	l.is(30, 100)
	low.Move(50)
	low.Move(40) // forward only
	l.is(30, 100)
	l.truncateFront(90)
	l.is(50, 100)
	low.Release()
	low.Release()
	low.Move(1)
	l.is(50, 100) // releasing truncates nothing
	l.truncateFront(90)
	l.is(60, 100)
	high.Release()
	l.truncateFront(90)
	l.exact(90, 100)
	require.Zero(t, l.Stats().Holds)
}

func TestHoldBelowTheFirstRecordIsRefused(t *testing.T) {
	l := open(t, Options{}).fill(10)
	l.truncateFront(5)
	_, err := l.Hold("snapshot", 4)
	require.ErrorIs(t, err, ErrTruncated)
	require.ErrorContains(t, err, `"snapshot"`)
	h := l.hold("snapshot", 5)
	h.Release()
	h, err = l.Hold("at the end", 11)
	require.NoError(t, err)
	l.fill(5)
	l.truncateFront(16)
	l.is(11, 15)
	h.Release()
}

func TestErrorQuotesOnlyTheBeginningOfALongName(t *testing.T) {
	l := open(t, Options{FS: memfs.NewMem()}).fill(2)
	l.truncateFront(2)
	_, err := l.Hold(strings.Repeat("n", 10<<10), 1)
	require.ErrorContains(t, err, `"nnn`)
	require.Less(t, len(err.Error()), 1<<10)
}

func TestHoldBindsTruncateFrontOnly(t *testing.T) {
	l := open(t, Options{}).fill(10)
	h := l.hold("h", 5)
	l.truncateBack(2)
	l.is(1, 2)
	l.fill(8)
	l.truncateFront(9)
	l.is(5, 10)
	l.reset(3)
	l.is(3, 2)
	h.Release()
}

func TestHoldThatWasGivenBinds(t *testing.T) {
	l := open(t, Options{Sync: SyncNone, SegmentSize: small}).fill(2000)
	var wg sync.WaitGroup
	wg.Go(func() {
		for first := LSN(1); first <= 2000; first += 3 {
			require.NoError(t, l.TruncateFront(first))
		}
	})
	given := 0
	for range 3000 {
		at := l.FirstLSN() + LSN(given%5)
		h, err := l.Hold("h", at)
		if err != nil {
			require.ErrorIs(t, err, ErrTruncated)
			continue
		}
		given++
		if at <= l.LastLSN() {
			require.NoError(t, second(l.Read(at, nil)))
		}
		require.LessOrEqual(t, l.FirstLSN(), at)
		h.Release()
	}
	wg.Wait()
	require.NotZero(t, given)
}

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

func TestHoldsAreListed(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, l *testLog) {
		l.fill(9)
		require.Empty(t, l.Holds())
		began := time.Now()
		slow, err := l.Hold("slow", 5)
		require.NoError(t, err)
		pass(time.Minute)
		fast, err := l.Hold("fast", 3)
		require.NoError(t, err)
		require.Equal(t, []HoldInfo{{"fast", 3, time.Now()}, {"slow", 5, began}}, l.Holds())
		fast.Move(8)
		require.NoError(t, l.TruncateFront(9))
		require.Equal(t, l.FirstLSN(), l.Holds()[0].LSN, "what limits the truncation")
		slow.Release()
		require.Equal(t, "fast", l.Holds()[0].Name)
	})
}
