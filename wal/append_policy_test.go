package wal

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
)

// What a policy promises: when Append returns, and what a crash takes.

func TestSyncAlwaysReturnsAfterTheSync(t *testing.T) {
	l := open(t, Options{FS: memfs.NewCrash(512)}).fill(3)
	require.Equal(t, LSN(3), l.DurableLSN())
	l.crashed().is(1, 3)
}

func TestSyncIntervalReturnsAfterTheWrite(t *testing.T) {
	bubble(t, Options{FS: memfs.NewCrash(512), Sync: SyncInterval, SyncEvery: time.Second}, func(t *testing.T, l *testLog) {
		l.fill(3)
		require.Zero(t, l.DurableLSN())
		require.Equal(t, LSN(3), l.LastLSN())
		require.Zero(t, l.Stats().Syncs)
		l.crashed().is(1, 0)
		pass(time.Second)
		synctest.Wait()
		require.Equal(t, LSN(3), l.DurableLSN())
		l.crashed().is(1, 3)
	})
}

func TestSyncNoneNeverSyncsByItself(t *testing.T) {
	bubble(t, Options{FS: memfs.NewCrash(512), Sync: SyncNone}, func(t *testing.T, l *testLog) {
		l.fill(3)
		pass(time.Hour)
		require.Equal(t, LSN(3), l.LastLSN())
		require.Zero(t, l.DurableLSN())
		l.crashed().is(1, 0)
		require.NoError(t, l.Sync())
		require.Equal(t, LSN(3), l.DurableLSN())
		l.crashed().is(1, 3)
	})
}

func TestSyncNoneKeepsWhatARotationSynced(t *testing.T) {
	l := open(t, Options{FS: memfs.NewCrash(512), Sync: SyncNone}).fill(3)
	require.NoError(t, l.Rotate())
	require.Equal(t, LSN(3), l.DurableLSN())
	l.fill(2)
	l.crashed().is(1, 3)
}

func TestEveryPolicySurvivesAKilledProcess(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncAlways, SyncInterval, SyncNone} {
		l := open(t, Options{Sync: policy, SegmentSize: small}).fill(300)
		l.killed().is(1, 300)
	}
}

func TestWaitIsDurableUnderEveryPolicy(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncAlways, SyncInterval, SyncNone} {
		l := open(t, Options{FS: memfs.NewCrash(512), Sync: policy})
		l.want[1] = "a"
		p := l.async("a")
		require.NoError(t, p.Wait(ctx))
		require.Equal(t, LSN(1), l.DurableLSN())
		l.crashed().is(1, 1)
	}
}

// Rule 1.

func TestAsyncIsHandedOverWithinAMillisecond(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncInterval, SyncNone} {
		bubble(t, Options{Sync: policy}, func(t *testing.T, l *testLog) {
			l.async("a")
			require.Zero(t, l.LastLSN(), "nobody waits for it")
			require.NotZero(t, l.Stats().QueuedBytes)
			pass(time.Millisecond)
			synctest.Wait()
			require.Equal(t, LSN(1), l.LastLSN())
			require.Zero(t, l.Stats().QueuedBytes)
			l.killed().is(1, 1)
		})
	}
}

func TestAsyncIsSyncedWithinTenMilliseconds(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, l *testLog) {
		l.async("a")
		pass(time.Millisecond)
		synctest.Wait()
		require.Zero(t, l.LastLSN(), "handed over is not visible yet")
		require.Zero(t, l.Stats().QueuedBytes)
		pass(10 * time.Millisecond)
		synctest.Wait()
		require.Equal(t, LSN(1), l.DurableLSN())
		require.Equal(t, LSN(1), l.LastLSN())
		require.EqualValues(t, 1, l.Stats().Syncs)
	})
}

func TestAsyncIsSyncedWithinSyncEvery(t *testing.T) {
	bubble(t, Options{Sync: SyncInterval, SyncEvery: 3 * time.Second}, func(t *testing.T, l *testLog) {
		for i := range 6 { // later appends do not put it off
			l.async("a")
			pass(500 * time.Millisecond)
			require.Equal(t, LSN(i+1), l.LastLSN())
		}
		pass(time.Millisecond)
		synctest.Wait()
		require.Equal(t, LSN(6), l.DurableLSN())
	})
}

func TestAsyncWaitsOnlyWhileTheBufferIsFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGate(memfs.NewMem())
		l := open(t, Options{FS: g})
		g.shut(t, onFile(vfs.Sync, segment1), nil)
		leads := l.async("a")
		begin(func() error { return leads.Wait(ctx) })
		half := make([]byte, queueSize/2-1024)
		ordered := 0
		done := begin(func() (err error) {
			for ; ordered < 4 && err == nil; ordered++ {
				_, err = l.AppendAsync(half)
			}
			return err
		})
		require.Equal(t, 2, ordered, "the third does not fit")
		g.open()
		require.NoError(t, <-done)
		require.NoError(t, l.Sync())
		require.Equal(t, LSN(5), l.LastLSN())
	})
}

func TestDataIsCopiedWhenAppendAsyncReturns(t *testing.T) {
	l := open(t, Options{})
	data := []byte("before")
	p, err := l.AppendAsync(data)
	require.NoError(t, err)
	copy(data, "AFTER!")
	require.NoError(t, p.Wait(ctx))
	got, err := l.Read(1, nil)
	require.NoError(t, err)
	require.Equal(t, "before", string(got))
}

// Rule 2.

func TestReadersSeeOnlyWhatIsVisible(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, l *testLog) {
		var b Batch
		b.Add([]byte("a"))
		b.SetMeta([]byte("m"))
		p, err := l.AppendBatchAsync(&b)
		require.NoError(t, err)
		pass(2 * time.Millisecond) // it is in the file, and not synced
		l.is(1, 0)
		require.Nil(t, l.Meta())
		r := l.readerAt(1)
		require.False(t, r.Next())
		require.NoError(t, r.Err())
		require.NoError(t, p.Wait(ctx))
		require.True(t, r.Next())
		require.Equal(t, "m", string(l.Meta()))
		l.want[1] = "a"
		l.is(1, 1)
	})
}

func TestReadersNeverSeeWhatAFailedSyncTakesBack(t *testing.T) {
	l, f := faultyLog(t, Options{})
	l.fill(2)
	f.Set(memfs.Fault{Match: on(vfs.Sync)})
	require.ErrorIs(t, second(l.Append([]byte("lost"))), ErrUnknownOutcome)
	l.is(1, 2)
}

// Rule 3.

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
	for range keptCuts + 20 {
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

// Rule 4: more of it in truncate_test.go.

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

// Rule 7.

func TestCloseMakesEverythingOrderedDurable(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncAlways, SyncInterval, SyncNone} {
		bubble(t, Options{FS: memfs.NewCrash(512), Sync: policy}, func(t *testing.T, l *testLog) {
			var last Pending
			for range 10 {
				last = l.async("x")
			}
			l.close()
			require.NoError(t, last.Wait(ctx), "it became durable")
			k := l.crashed()
			k.is(1, 10)
			require.True(t, k.Recovery().Closed)
			require.ErrorIs(t, second(l.AppendAsync([]byte("late"))), ErrClosed)
		})
	}
}

func TestCloseWakesAll(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, l *testLog) {
		l.fill(2)
		got := make(chan error, 4)
		for from := LSN(1); from <= 3; from++ {
			go func() {
				_, err := collect(l.Follow(ctx, from))
				got <- err
			}()
		}
		r := l.readerAt(3)
		go func() { got <- r.Wait(ctx) }()
		synctest.Wait()
		l.close()
		for range 4 {
			require.ErrorIs(t, <-got, ErrClosed)
		}
	})
}

// Rule 8.

func TestBatchMayBeLargerThanASegment(t *testing.T) {
	l := open(t, Options{SegmentSize: small, MaxRecordSize: 1 << 20})
	l.fill(1)
	var b Batch
	for i := range 10 {
		l.want[LSN(2+i)] = fmt.Sprintf("%d%099999d", i, i)
		b.Add([]byte(l.want[LSN(2+i)]))
	}
	require.NoError(t, second(l.AppendBatch(&b)))
	l.fill(1).exact(1, 12)
	segments := l.Segments()
	require.Len(t, segments, 3)
	require.Greater(t, segments[1].Size, int64(1_000_000), "a segment grows to hold one group")
}

func TestSegmentsStayWithinSegmentSize(t *testing.T) {
	for pause, mark := range map[time.Duration]int64{0: 0, time.Second: segment.GroupHeaderSize} {
		bubble(t, Options{SegmentSize: 16 << 10}, func(t *testing.T, l *testLog) {
			for range 2000 {
				l.fill(1)
				pass(pause) // an idle log writes a mark, also to a full segment
			}
			segments := l.Segments()
			require.Greater(t, len(segments), 10)
			for _, s := range segments {
				require.LessOrEqual(t, s.Size, 16<<10+mark)
			}
		})
	}
}

// TestSegmentHasRoomBesideItsMeta: a segment has as many records with a large meta as without.
func TestSegmentHasRoomBesideItsMeta(t *testing.T) {
	t.Parallel()
	for _, policy := range []SyncPolicy{SyncAlways, SyncNone} {
		counts := map[int]int{}
		for _, size := range []int{0, 10_000, MaxMetaSize} {
			// In real time, each pause of the test would make the log write a mark, which takes room.
			bubble(t, Options{SegmentSize: 64 << 10, Sync: policy}, func(t *testing.T, l *testLog) {
				l.setMeta(strings.Repeat("m", size))
				l.fill(2000)
				segments := l.Segments()
				n := len(segments)
				counts[size] = int(segments[n-1].First - segments[n-2].First)
				l.close()
				l.openAgain().exact(1, 2000)
			})
		}
		require.Greater(t, counts[0], 300)
		require.InDelta(t, counts[0], counts[10_000], 5)
		require.InDelta(t, counts[0], counts[MaxMetaSize], 5)
	}
}

func TestLimitsBindAppendsAndNotReading(t *testing.T) {
	l := open(t, Options{})
	l.want[1] = string(make([]byte, 100_000))
	l.append(l.want[1])
	l.opts.MaxRecordSize, l.opts.SegmentSize = 10, small
	l.exact(1, 1)
	failsWith(t, second(l.Append(make([]byte, 11))), ErrTooLarge, "11 bytes, want at most 10")
	require.NoError(t, second(l.Append(make([]byte, 10))))
}

func TestEmptyRecordIsARecord(t *testing.T) {
	everywhere(t, Options{}, func(t *testing.T, l *testLog) {
		l.want[1], l.want[2] = "", ""
		require.NoError(t, second(l.Append(nil)))
		require.NoError(t, second(l.Append([]byte{})))
		l.exact(1, 2)
		got, err := l.Read(2, []byte("dst"))
		require.NoError(t, err)
		require.Equal(t, "dst", string(got))
	})
}

// Rule 10, and the errors of a log that failed.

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
