package wal

import (
	"context"
	"fmt"
	"io/fs"
	"iter"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

func TestRecordsEndWhereTheLogEnded(t *testing.T) {
	l := open(t, Options{SegmentSize: small}).fill(100)
	n := 0
	for _, err := range l.Records(51) {
		require.NoError(t, err)
		n++
		l.fill(1)
	}
	require.Equal(t, 50, n)
	l.is(1, 150)
}

func TestIterationMayBeLeftAndRepeated(t *testing.T) {
	l := open(t, Options{}).fill(10)
	seq := l.Records(3)
	for range 2 {
		for r, err := range seq {
			require.NoError(t, err)
			require.Equal(t, LSN(3), r.LSN)
			break
		}
	}
	texts, err := collect(seq)
	require.NoError(t, err)
	require.Len(t, texts, 8)
}

func TestReadersOutOfRange(t *testing.T) {
	l := open(t, Options{FirstLSN: 10}).fill(5)
	for lsn, want := range map[LSN]error{0: ErrTruncated, 9: ErrTruncated, 16: ErrNotFound, ^LSN(0): ErrNotFound} {
		failsWith(t, second(l.NewReader(lsn)), want, fmt.Sprint(lsn))
		texts, err := collect(l.Records(lsn))
		require.ErrorIs(t, err, want)
		require.Empty(t, texts)
		require.ErrorIs(t, second(collect(l.Follow(ctx, lsn))), want)
		require.ErrorIs(t, second(l.Read(lsn, nil)), want)
	}
	texts, err := collect(l.Records(15))
	require.NoError(t, err)
	require.Empty(t, texts)
	require.ErrorIs(t, second(l.Read(15, nil)), ErrNotFound)
}

func TestReaderIsCaughtUpAndGoesOn(t *testing.T) {
	everywhere(t, Options{SegmentSize: small}, func(t *testing.T, l *testLog) {
		r := l.readerAt(1)
		l.goesOn(r, 1, 0)
		for last := LSN(1); last < 300; last += 1 + last/7 {
			from := l.LastLSN() + 1
			l.fill(int(last + 1 - from))
			l.goesOn(r, from, last)
		}
		require.Greater(t, len(l.Segments()), 3)
		require.NoError(t, r.Close())
	})
}

func TestReaderOfAnEmptyLogThatGrows(t *testing.T) {
	l := open(t, Options{FirstLSN: 40})
	r := l.readerAt(40)
	require.False(t, r.Next())
	l.fill(2)
	l.goesOn(r, 40, 41)
}

func TestSeek(t *testing.T) {
	l := open(t, Options{SegmentSize: small}).fill(300)
	r := l.reader(100, 102)
	for _, to := range []LSN{1, 299, 150, 151, 300, 2} {
		require.NoError(t, r.Seek(to))
		l.goesOn(r, to, 300)
	}
	require.NoError(t, r.Seek(200))
	require.ErrorIs(t, r.Seek(302), ErrNotFound)
	require.ErrorIs(t, r.Seek(0), ErrTruncated)
	l.goesOn(r, 200, 300) // it stayed where it was
	l.truncateBack(150)
	endsWith(t, r, ErrRewound)
	require.NoError(t, r.Seek(151))
	l.fill(2)
	l.goesOn(r, 151, 152)
}

func TestReaderAfterClose(t *testing.T) {
	l := open(t, Options{}).fill(3)
	r := l.reader(1, 1)
	require.NoError(t, r.Close())
	require.NoError(t, r.Close())
	endsWith(t, r, ErrClosed)
	require.ErrorIs(t, r.Seek(1), ErrClosed)
	require.Zero(t, r.Record().LSN)
}

func TestReadersOfAClosedLog(t *testing.T) {
	for _, records := range []int{3, 20_000} { // the second is more than a reader has read ahead
		l := open(t, Options{Sync: SyncNone}).fill(records)
		begun, unused, caughtUp := l.reader(1, 1), l.readerAt(1), l.reader(1, LSN(records))
		l.close()
		for begun.Next() {
		}
		endsWith(t, begun, ErrClosed)
		endsWith(t, unused, ErrClosed)
		endsWith(t, caughtUp, ErrClosed)
		require.ErrorIs(t, second(l.Read(1, nil)), ErrClosed)
		require.ErrorIs(t, second(l.NewReader(1)), ErrClosed)
		require.ErrorIs(t, second(collect(l.Records(1))), ErrClosed)
		require.ErrorIs(t, second(collect(l.Follow(ctx, 1))), ErrClosed)
	}
}

func TestWaitEndsWithItsContext(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, l *testLog) {
		l.fill(3)
		r := l.reader(1, 3)
		short, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		require.ErrorIs(t, r.Wait(short), context.DeadlineExceeded)
		require.NoError(t, r.Err(), "the reader has not ended")
		l.fill(1)
		require.NoError(t, r.Wait(ctx))
		l.goesOn(r, 4, 4)
	})
}

func TestFollowCrossesRotations(t *testing.T) {
	bubble(t, Options{SegmentSize: small}, func(t *testing.T, l *testLog) {
		const n = 300
		l.fill(20)
		got := make(chan string)
		stop, cancel := context.WithCancel(ctx)
		ended := make(chan error, 1)
		go func() {
			for r, err := range l.Follow(stop, 1) {
				if err != nil {
					ended <- err
					return
				}
				got <- string(r.Data)
			}
		}()
		for lsn := LSN(1); lsn <= n; lsn++ {
			if lsn > 20 {
				began := time.Now()
				synctest.Wait() // the follower is parked
				l.fill(1)
				require.Equal(t, began, time.Now())
			}
			require.Equal(t, l.want[lsn], <-got)
		}
		require.Greater(t, len(l.Segments()), 4)
		cancel()
		require.ErrorIs(t, <-ended, context.Canceled)
	})
}

func TestFollowEndsWithItsContextInTheBody(t *testing.T) {
	l := open(t, Options{}).fill(10)
	stop, cancel := context.WithCancel(ctx)
	defer cancel()
	n := 0
	var ended error
	for r, err := range l.Follow(stop, 1) {
		if ended = err; err != nil {
			break
		}
		if n++; r.LSN == 4 {
			cancel()
		}
	}
	require.ErrorIs(t, ended, context.Canceled)
	require.Equal(t, 4, n)
}

func TestAnyMethodMayBeCalledInAnIteration(t *testing.T) {
	bubble(t, Options{SegmentSize: small}, func(t *testing.T, l *testLog) {
		l.fill(100)
		calls := []func(){
			func() { l.fill(1) },
			func() { l.async("async") },
			func() { require.NoError(t, l.Sync()) },
			func() { require.NoError(t, l.Rotate()) },
			func() { l.setMeta("m") },
			func() { l.truncateFront(5) },
			func() { l.truncateBack(l.LastLSN() - 1) },
			func() { l.Segments(); l.Stats(); l.Meta(); _ = l.Err(); l.Recovery() },
			func() { require.Len(t, first(collect(l.Records(90))), 12) },
			func() {
				h := l.hold("h", 50)
				h.Release()
			},
			func() { l.close() },
		}
		n := 0
		var ended error
		for r, err := range l.Follow(ctx, 50) {
			if err != nil {
				ended = err
				break
			}
			require.Equal(t, LSN(50+n), r.LSN)
			if n < len(calls) {
				calls[n]()
			}
			n++
		}
		require.GreaterOrEqual(t, n, len(calls))
		require.ErrorIs(t, ended, ErrClosed)
	})
}

// Batches.

func (l *testLog) more(from LSN) string {
	var s strings.Builder
	for r, err := range l.Records(from) {
		require.NoError(l.t, err)
		s.WriteByte("-+"[btoi(r.More)])
	}
	return s.String()
}

func btoi(b bool) int {
	if b {
		return 1
	}
	return 0
}

func TestMoreJoinsTheRecordsOfABatch(t *testing.T) {
	l := open(t, Options{})
	l.fill(1)
	l.batch(3, nil)
	l.batch(1, nil)
	l.batch(2, func(b *Batch) { b.SetMeta([]byte("m")) })
	l.fill(1)
	require.Equal(t, "-++--+--", l.more(1))
	require.Equal(t, "+--+--", l.more(3))
	l.reopen()
	require.Equal(t, "-++--+--", l.more(1))
}

func TestTruncateBackSplitsABatch(t *testing.T) {
	l := open(t, Options{}).fill(1)
	l.batch(4, nil)
	r := l.reader(1, 2)
	l.truncateBack(3)
	require.Equal(t, "-+-", l.more(1))
	require.True(t, r.Next())
	require.False(t, r.Record().More)
	l.fill(1)
	require.Equal(t, "-+--", l.more(1))
	l.reopen()
	require.Equal(t, "-+--", l.more(1))
	l.batch(2, nil)
	l.is(1, 6)
	l.truncateBack(2)
	require.Equal(t, "--", l.more(1))
	l.reopen()
	require.Equal(t, "--", l.more(1))
}

// TestIteratorsHoldNothingInTheirBody: while a caller looks at a record, others may change all of
// the log, and the file that has the record can be removed.
func TestIteratorsHoldNothingInTheirBody(t *testing.T) {
	for what, iterate := range map[string]func(l *Log) iter.Seq2[Record, error]{
		"Records": func(l *Log) iter.Seq2[Record, error] { return l.Records(1) },
		"Follow":  func(l *Log) iter.Seq2[Record, error] { return l.Follow(ctx, 1) },
	} {
		bubble(t, Options{SegmentSize: small}, func(t *testing.T, l *testLog) {
			l.fillSegments(3)
			for r, err := range iterate(l.Log) {
				require.NoError(t, err)
				done := false
				go func() {
					l.batch(3, nil)
					l.truncateBack(l.LastLSN() - 1)
					require.NoError(t, l.Rotate())
					l.fill(1)
					l.truncateFront(l.LastLSN())
					l.read(l.LastLSN())
					done = true
				}()
				synctest.Wait()
				require.True(t, done, "%s holds something", what)
				require.ErrorIs(t, second(l.fs.Open(segment1, vfs.ReadOnly)), fs.ErrNotExist)
				require.Equal(t, text(1, 0), string(r.Data))
				break
			}
		})
	}
}

// What is visible.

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
