package wal

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// truncation is one change of a log's range, with the range that it leaves.
type truncation struct {
	what string
	do   func(l *testLog)
}

func front(first LSN) truncation {
	return truncation{fmt.Sprintf("front %d", first), func(l *testLog) { l.truncateFront(first) }}
}

func back(last LSN) truncation {
	return truncation{fmt.Sprintf("back %d", last), func(l *testLog) { l.truncateBack(last) }}
}

func resetTo(next LSN) truncation {
	return truncation{fmt.Sprintf("reset %d", next), func(l *testLog) { l.reset(next) }}
}

func backInBatch(last LSN, records int) truncation {
	return truncation{fmt.Sprintf("batch back %d, %d records", last, records), func(l *testLog) {
		l.life++
		l.batch(records, func(b *Batch) { b.TruncateBack(last) })
	}}
}

func appended(n int) truncation {
	return truncation{fmt.Sprintf("append %d", n), func(l *testLog) { l.fill(n) }}
}

func closedAndOpened() truncation {
	return truncation{"reopen", func(l *testLog) { l.reopen() }}
}

// The log that is truncated holds the records 10 to 209, in segments of about
// sixty.
func TestRangeIsExactAfterReopening(t *testing.T) {
	t.Parallel()
	for _, c := range sample(t, 2, []struct {
		first, last LSN
		steps       []truncation
	}{
		{10, 209, nil},
		{10, 209, []truncation{front(0)}},
		{10, 209, []truncation{front(10)}},
		{11, 209, []truncation{front(11)}},
		{100, 209, []truncation{front(100)}},
		{209, 209, []truncation{front(209)}},
		{210, 209, []truncation{front(210)}},
		{10, 209, []truncation{back(209)}},
		{10, 209, []truncation{back(5000)}},
		{10, 209, []truncation{back(^LSN(0))}},
		{10, 208, []truncation{back(208)}},
		{10, 100, []truncation{back(100)}},
		{10, 10, []truncation{back(10)}},
		{10, 9, []truncation{back(9)}},
		{50, 100, []truncation{front(50), back(100)}},
		{50, 100, []truncation{back(100), front(50)}},
		{101, 100, []truncation{back(100), front(101)}},
		{50, 49, []truncation{front(50), back(49)}},
		{180, 179, []truncation{front(180), back(179)}},
		{50, 52, []truncation{front(50), back(49), appended(3)}},
		{10, 12, []truncation{back(9), appended(3)}},
		{10, 9, []truncation{back(12), back(11), back(10), back(9)}},
		{10, 120, []truncation{back(150), appended(5), back(140), appended(5), back(120)}},
		{10, 9, []truncation{resetTo(10)}},
		{210, 209, []truncation{resetTo(210)}},
		{5000, 4999, []truncation{resetTo(5000)}},
		{1, 0, []truncation{resetTo(1)}},
		{1, 3, []truncation{resetTo(1), appended(3)}},
		{100, 103, []truncation{resetTo(100), appended(4)}},
		{5001, 5003, []truncation{resetTo(5000), appended(4), front(5001)}},
		{5000, 5001, []truncation{resetTo(5000), appended(4), back(5001)}},
		{5000, 4999, []truncation{resetTo(5000), appended(4), back(4999)}},
		{7, 9, []truncation{resetTo(5000), resetTo(7), appended(3)}},
		{7, 9, []truncation{resetTo(5000), appended(100), resetTo(7), appended(3)}},
		{150, 209, []truncation{front(50), front(100), front(150)}},
		{50, 209, []truncation{front(50), front(20)}},
		{210, 212, []truncation{front(210), appended(3)}},
		{212, 212, []truncation{front(210), appended(3), front(212)}},
		{300, 409, []truncation{appended(200), front(300)}},
		{10, 102, []truncation{backInBatch(100, 2)}},
		{10, 100, []truncation{backInBatch(100, 0)}},
		{10, 11, []truncation{backInBatch(9, 2)}},
		{10, 211, []truncation{backInBatch(209, 2)}},
		{10, 211, []truncation{backInBatch(4000, 2)}},
		{100, 99, []truncation{front(100), backInBatch(99, 0)}},
		{100, 101, []truncation{front(100), backInBatch(99, 2)}},
		{10, 30, []truncation{backInBatch(100, 2), backInBatch(101, 2), back(30)}},
		{10, 102, []truncation{backInBatch(100, 5), back(102)}},
		{10, 101, []truncation{backInBatch(100, 5), back(102), appended(1), back(101)}},
		{10, 100, []truncation{backInBatch(100, 5), back(100)}},
		{10, 99, []truncation{backInBatch(100, 5), back(99)}},
		{10, 104, []truncation{backInBatch(100, 5), backInBatch(102, 2)}},
		{10, 104, []truncation{backInBatch(100, 5), closedAndOpened(), backInBatch(102, 2)}},
		{10, 102, []truncation{backInBatch(100, 5), closedAndOpened(), back(102)}},
		{102, 101, []truncation{backInBatch(100, 5), front(102), back(101)}},
		{10, 100, []truncation{closedAndOpened(), back(100)}},
		{10, 10, []truncation{closedAndOpened(), back(10)}},
		{10, 9, []truncation{closedAndOpened(), back(9)}},
		{10, 208, []truncation{closedAndOpened(), back(208)}},
		{10, 102, []truncation{closedAndOpened(), backInBatch(100, 2)}},
		{100, 209, []truncation{closedAndOpened(), front(100)}},
		{210, 209, []truncation{closedAndOpened(), front(210)}},
		{50, 60, []truncation{closedAndOpened(), front(50), back(60)}},
		{50, 60, []truncation{back(60), closedAndOpened(), front(50)}},
		{50, 49, []truncation{front(50), closedAndOpened(), back(49)}},
		{50, 51, []truncation{front(50), closedAndOpened(), back(49), closedAndOpened(), appended(2)}},
		{50, 49, []truncation{back(60), closedAndOpened(), front(50), closedAndOpened(), back(49)}},
		{210, 214, []truncation{front(210), closedAndOpened(), appended(5)}},
		{3, 7, []truncation{closedAndOpened(), resetTo(3), closedAndOpened(), appended(5)}},
		{9000, 9004, []truncation{closedAndOpened(), resetTo(9000), closedAndOpened(), appended(5)}},
	}) {
		name := "nothing"
		for n, s := range c.steps {
			if n == 0 {
				name = ""
			}
			name += s.what + ";"
		}
		t.Run(name, func(t *testing.T) {
			l := open(t, Options{SegmentSize: small, FirstLSN: 10}).fill(200)
			require.Greater(t, len(l.Segments()), 3)
			l.setMeta("kept through everything")
			for _, s := range c.steps {
				s.do(l)
			}
			require.Equal(t, "kept through everything", string(l.Meta()))
			l.exact(c.first, c.last)
			require.Equal(t, "kept through everything", string(l.Meta()))
			l.fill(3).exact(c.first, c.last+3)
		})
	}
}

func TestTruncationsOnTheDisk(t *testing.T) {
	everywhere(t, Options{SegmentSize: small}, func(t *testing.T, l *testLog) {
		l.fill(100)
		l.truncateFront(40)
		l.truncateBack(60)
		l.exact(40, 60).fill(5)
		l.reset(30)
		l.fill(2).exact(30, 31)
	})
}

func TestTruncationsOfAnEmptyLog(t *testing.T) {
	l := open(t, Options{FirstLSN: 5})
	l.truncateFront(5)
	l.truncateBack(4)
	l.truncateBack(77)
	require.ErrorIs(t, l.TruncateFront(6), ErrNotFound)
	require.ErrorIs(t, l.TruncateBack(3), ErrTruncated)
	l.exact(5, 4)
	l.reset(9)
	l.exact(9, 8)
	l.reset(2)
	l.exact(2, 1).fill(1).exact(2, 2)
}

func TestTruncationsOutOfRange(t *testing.T) {
	l := open(t, Options{FirstLSN: 10}).fill(10)
	err := l.TruncateFront(21)
	require.ErrorIs(t, err, ErrNotFound)
	require.ErrorContains(t, err, "21")
	require.ErrorContains(t, err, "19")
	failsWith(t, l.TruncateBack(8), ErrTruncated, "LSN 8", "10")
	require.ErrorIs(t, l.TruncateBack(0), ErrTruncated)
	require.ErrorContains(t, l.Reset(0), "LSN 0")
	l.exact(10, 19)
}

func TestTruncateFrontRemovesWholeSegments(t *testing.T) {
	everywhere(t, Options{SegmentSize: small}, func(t *testing.T, l *testLog) {
		l.fillSegments(5)
		segments := l.Segments()
		l.truncateFront(segments[3].First + 1)
		kept := l.Segments()
		require.Equal(t, segments[3].Path, kept[0].Path)
		require.Len(t, kept, len(segments)-3)
		l.close()
		require.Len(t, list(t, l.fs, l.dir), len(kept)+2, "FRONT, LOCK and the segments")
	})
}

func TestCutRecordsNeverComeBack(t *testing.T) {
	l := open(t, Options{SegmentSize: small}).fill(100)
	for last := LSN(90); last > 40; last -= 10 {
		l.truncateBack(last)
		l.fill(3).exact(1, last+3)
	}
	l.reset(1)
	l.exact(1, 0).fill(5).exact(1, 5)
}

func TestLSNsNeverOverflow(t *testing.T) {
	const top = LSN(1) << 63 // half of all LSNs can be appended after it
	l := open(t, Options{})
	for _, above := range []LSN{top + 1, ^LSN(0)} {
		require.ErrorContains(t, l.Reset(above), "9223372036854775808")
		require.ErrorContains(t, second(Open("new", &Options{FS: NewMemFS(), FirstLSN: above})), "9223372036854775808")
	}
	l.reset(top)
	l.fill(3).exact(top, top+2)
	open(t, Options{FirstLSN: top}).fill(3).exact(top, top+2)
}

func TestTruncateFrontDropsSegmentsWithOnlyOldMetas(t *testing.T) {
	for name, records := range map[string]int{"an empty log": 0, "a log with a record after them": 1} {
		for _, policy := range []SyncPolicy{SyncAlways, SyncNone} {
			t.Run(fmt.Sprint(name, "/", policy), func(t *testing.T) {
				truncations := 0
				l := open(t, Options{Sync: policy, Hooks: Hooks{Truncated: func(_, _ LSN) { truncations++ }}}).fill(10)
				l.truncateFront(11)
				for i := range 5 {
					l.setMeta(fmt.Sprint("vote ", i))
					require.NoError(t, l.Rotate())
				}
				l.fill(records)
				v := l.view()
				l.truncateFront(10)
				require.Len(t, l.Segments(), 6, "below FirstLSN, TruncateFront does nothing")

				l.truncateFront(11)
				require.Len(t, l.Segments(), 1, "the segments with only old metas are dropped")
				later()
				require.Len(t, v.Segments(), 1)
				l.close()
				require.Equal(t, 1, truncations, "only the first call changed FirstLSN")
				l.openAgain().is(11, 10+LSN(records))
				require.Equal(t, "vote 4", string(l.Meta()))
			})
		}
	}
}

// The order of truncations and appends.

func TestTruncationsAreOrderedBehindAsyncAppends(t *testing.T) {
	bubble(t, Options{Sync: SyncNone}, func(t *testing.T, l *testLog) {
		for range 5 {
			l.async("x")
		}
		l.truncateFront(4) // which is not handed over yet
		l.is(4, 5)
		l.async("y")
		l.truncateBack(5)
		l.is(4, 5)
		l.async("z")
		l.reset(9)
		l.is(9, 8)
	})
}

func TestTruncationsAreDurableOnReturn(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncAlways, SyncNone} {
		l := open(t, Options{FS: memfs.NewCrash(512), Sync: policy, SegmentSize: small}).fill(200)
		require.NoError(t, l.Sync())
		l.truncateBack(150)
		l.crashed().is(1, 150)
		l.truncateFront(70)
		l.crashed().is(70, 150)
		l.reset(10)
		l.crashed().is(10, 9)
		l.reset(1000)
		l.crashed().is(1000, 999)
	}
}

// TestResetTakesNoHarmFromATruncateFrontCalledBeforeIt: both wait for the same sync.
// The truncation drops nothing that is appended after the reset.
func TestResetTakesNoHarmFromATruncateFrontCalledBeforeIt(t *testing.T) {
	for _, c := range []struct {
		policy SyncPolicy
		queued int // appends before the truncation. With one, it writes the whole queue, and so finds the reset done
	}{{SyncAlways, 0}, {SyncAlways, 1}, {SyncInterval, 0}, {SyncNone, 0}} {
		synctest.Test(t, func(t *testing.T) {
			g := newGate(memfs.NewMem())
			l := open(t, Options{FS: g, Sync: c.policy}).fill(60)
			g.shut(t, on(vfs.Sync), nil)
			begin(func() error { return second(l.Append([]byte("hangs in its sync"))) })
			for range c.queued {
				require.NoError(t, second(l.AppendAsync([]byte("queued"))))
			}
			truncated := begin(func() error { return l.TruncateFront(50) })
			reset := begin(func() error { return l.Reset(5) })
			for range 60 {
				require.NoError(t, second(l.AppendAsync([]byte("new"))))
			}
			if h, err := l.Hold("reader", 5); c.policy == SyncAlways {
				require.NoError(t, err)
				h.Release() // it would bind the truncation
			} else {
				require.ErrorIs(t, err, ErrTruncated, "the truncation has begun")
			}
			g.open()
			require.NoError(t, <-truncated)
			require.NoError(t, <-reset)
			require.NoError(t, l.Sync())
			require.EqualValues(t, 5, l.FirstLSN())
			require.EqualValues(t, 64, l.LastLSN())
			require.Equal(t, "new", string(l.read(5)))
		})
	}
}

// TestSegmentsThatABusyLogDropsAreDeleted never lets the log rest.
func TestSegmentsThatABusyLogDropsAreDeleted(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncAlways, SyncInterval} {
		bubble(t, Options{SegmentSize: small, Sync: policy, SyncEvery: 5 * time.Millisecond}, func(t *testing.T, l *testLog) {
			l.fill(3)
			for range 100 {
				l.batch(1, func(b *Batch) { b.TruncateBack(3) })
				pass(time.Millisecond)
			}
			require.Less(t, len(list(t, l.fs, l.dir)), 20)
		})
	}
}

func TestTruncateBackDropsAnAppendThatIsNotVisibleYet(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, l *testLog) {
		l.fill(3)
		_, err := l.AppendAsync([]byte("queued"))
		require.NoError(t, err)
		require.Equal(t, LSN(3), l.LastLSN())
		require.NoError(t, l.Log.TruncateBack(3))
		require.NoError(t, l.Sync())
		require.Equal(t, LSN(3), l.LastLSN())
	})
}
