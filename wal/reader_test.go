package wal

import (
	"context"
	"fmt"
	"io/fs"
	"iter"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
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

// Truncations that a reader meets.

func TestTruncateFrontAndReaders(t *testing.T) {
	for _, c := range []struct {
		first LSN // of TruncateFront, with a reader that has passed record 100 of 200
		ends  error
	}{
		{50, nil}, {100, nil}, {101, nil}, {102, ErrTruncated}, {150, ErrTruncated}, {201, ErrTruncated},
	} {
		t.Run(fmt.Sprint(c.first), func(t *testing.T) {
			l := open(t, Options{SegmentSize: small}).fill(200)
			r := l.reader(1, 100)
			l.truncateFront(c.first)
			if c.ends != nil {
				endsWith(t, r, c.ends)
				require.NoError(t, r.Seek(c.first))
				l.goesOn(r, c.first, 200)
				return
			}
			l.goesOn(r, 101, 200)
		})
	}
}

func TestRewindsAndReaders(t *testing.T) {
	for _, c := range []struct {
		what truncation // with a reader that has passed record 100 of 200
		ends error
		next LSN // else it goes on with this record
	}{
		{back(99), ErrRewound, 0},
		{back(0), ErrRewound, 0},
		{back(100), nil, 101},
		{back(101), nil, 101},
		{back(199), nil, 101},
		{back(200), nil, 101},
		{backInBatch(99, 50), ErrRewound, 0},
		{backInBatch(100, 50), nil, 101},
		{backInBatch(150, 0), nil, 101},
		{resetTo(1), ErrRewound, 0},
		{resetTo(100), ErrRewound, 0},
		{resetTo(101), ErrRewound, 0},
		{resetTo(102), ErrRewound, 0},
		{resetTo(5000), ErrRewound, 0},
	} {
		t.Run(c.what.what, func(t *testing.T) {
			for _, more := range []int{0, 150} {
				l := open(t, Options{SegmentSize: small}).fill(200)
				r := l.reader(1, 100)
				c.what.do(l)
				l.fill(more)
				if c.ends != nil {
					endsWith(t, r, c.ends)
					require.NoError(t, r.Seek(l.FirstLSN()))
					l.goesOn(r, l.FirstLSN(), l.LastLSN())
					continue
				}
				l.goesOn(r, c.next, l.LastLSN())
			}
		})
	}
}

func TestRewindThatALaterOneHides(t *testing.T) {
	l := open(t, Options{}).fill(20)
	r, behind := l.reader(1, 15), l.reader(1, 5)
	l.truncateBack(10)
	l.fill(10)
	l.truncateBack(18)
	endsWith(t, r, ErrRewound)
	l.goesOn(behind, 6, 18)
	late := l.reader(1, 18)
	l.fill(5)
	l.goesOn(late, 19, 23)
}

// parked is a reader that waits at the end of the log.
func (l *testLog) parked(r *Reader) <-chan error {
	done := begin(func() error { return r.Wait(ctx) })
	select {
	case err := <-done:
		l.t.Fatalf("it does not wait: %v", err)
	default:
	}
	return done
}

func TestParkedReaders(t *testing.T) {
	for what, c := range map[string]struct {
		do   func(l *testLog)
		want error
	}{
		"append":           {func(l *testLog) { l.fill(1) }, nil},
		"back":             {func(l *testLog) { l.truncateBack(50) }, ErrRewound},
		"back by one":      {func(l *testLog) { l.truncateBack(99) }, ErrRewound},
		"back in a batch":  {func(l *testLog) { l.batch(60, func(b *Batch) { b.TruncateBack(50) }) }, ErrRewound},
		"reset down":       {func(l *testLog) { l.reset(1) }, ErrRewound},
		"reset up":         {func(l *testLog) { l.reset(102) }, ErrRewound},
		"front and append": {func(l *testLog) { l.truncateFront(101); l.fill(1) }, nil},
		"close":            {func(l *testLog) { l.close() }, ErrClosed},
		"rotate":           {func(l *testLog) { require.NoError(l.t, l.Rotate()); l.fill(1) }, nil},
		"meta, then reset": {func(l *testLog) { l.setMeta("m"); l.reset(101); l.fill(1) }, ErrRewound},
	} {
		t.Run(what, func(t *testing.T) {
			bubble(t, Options{SegmentSize: small}, func(t *testing.T, l *testLog) {
				l.fill(100)
				r := l.reader(1, 100)
				done := l.parked(r)
				began := time.Now()
				c.do(l)
				require.ErrorIs(t, <-done, c.want)
				require.Equal(t, began, time.Now(), "it was woken, and did not poll")
				require.Equal(t, c.want == nil, r.Next())
			})
		})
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

func TestReadAppendsToItsDestination(t *testing.T) {
	l := open(t, Options{}).fill(2)
	dst := make([]byte, 3, 1000)
	copy(dst, "abc")
	got, err := l.Read(2, dst)
	require.NoError(t, err)
	require.Equal(t, "abc"+l.want[2], string(got))
	require.Same(t, &dst[0], &got[0], "there was room")
	got, err = l.Read(3, dst)
	require.ErrorIs(t, err, ErrNotFound)
	require.Equal(t, "abc", string(got))
}

// Readers find damage, whatever the page that it is in.
func TestReadersVerifyEveryRecord(t *testing.T) {
	l := open(t, Options{}).fill(50)
	rot(t, l.fs, segment1, l.want[30])
	texts, err := collect(l.Records(1))
	require.Len(t, texts, 29)
	at := damageOf(t, err)
	require.Equal(t, LSN(30), at.LSN)
	require.Equal(t, "log/0000000000000001.seg", filepath.ToSlash(at.Path))
	require.NotZero(t, at.Offset)
	require.ErrorIs(t, second(l.Read(30, nil)), ErrCorrupt)
	for lsn := range l.want {
		if lsn != 30 {
			require.Equal(t, l.want[lsn], string(l.read(lsn)))
		}
	}
}

func TestReadErrorIsNoDamage(t *testing.T) {
	l, f := faultyLog(t, Options{})
	l.fill(5)
	f.Set(memfs.Fault{Match: on(vfs.ReadAt), Sticky: true})
	_, err := l.Read(3, nil)
	require.NotErrorIs(t, err, ErrCorrupt)
	require.ErrorContains(t, err, "input/output error")
	_, err = collect(l.Records(1))
	require.NotErrorIs(t, err, ErrCorrupt)
	require.ErrorContains(t, err, "input/output error")
	f.Clear()
	l.is(1, 5).fill(1)
}

// lifeOf returns which life the text of a record is of. It fails if the text is that of another LSN.
func lifeOf(r Record) (life int, err error) {
	var lsn LSN
	if _, err := fmt.Sscanf(string(r.Data), "record %d life %d ", &lsn, &life); err != nil || lsn != r.LSN {
		return 0, fmt.Errorf("LSN %d is %q", r.LSN, r.Data)
	}
	return life, nil
}

// readOn reads the records from from on. They must be right, and none may be older than the one before.
func (l *testLog) readOn(from LSN) (records int, err error) {
	last := 0
	for r, err := range l.Records(from) {
		if err != nil {
			return records, err
		}
		life, err := lifeOf(r)
		if err != nil {
			return records, err
		}
		if life < last {
			return records, fmt.Errorf("LSN %d is of life %d, and the one before of life %d", r.LSN, life, last)
		}
		last = life
		records++
	}
	return records, nil
}

// Readers beside writers and truncations: what they see is right, or an error.
func TestReadersBesideWritersAndTruncations(t *testing.T) {
	t.Parallel()
	everywhere(t, Options{Sync: SyncNone, SegmentSize: small}, func(t *testing.T, l *testLog) {
		rounds := 1500
		if l.opts.FS == nil || scale.Of(t) == scale.Quick {
			rounds = 100
		}
		yield := func() {}
		if scale.Of(t) == scale.Quick {
			yield = runtime.Gosched // or each reader would use up its time slice while the writer waits
		}
		var stop atomic.Bool
		var read atomic.Int64
		var wg sync.WaitGroup
		for n := range 4 {
			wg.Go(func() {
				for i := 0; !stop.Load(); i++ {
					first, last := l.FirstLSN(), l.LastLSN()
					from := first + LSN(i)%(last+2-first)
					var records int
					var err error
					if n > 0 {
						records, err = l.readOn(from)
					} else if data, failed := l.Read(from, nil); failed != nil {
						err = failed
					} else {
						_, err = lifeOf(Record{LSN: from, Data: data})
					}
					if err != nil && !isAny(err, ErrTruncated, ErrRewound, ErrNotFound) {
						t.Error(err)
					}
					read.Add(int64(records))
					yield()
				}
			})
		}
		for i := range rounds {
			records := l.LastLSN() + 1 - l.FirstLSN()
			switch i % 11 {
			case 3:
				l.truncateFront(l.FirstLSN() + records/3)
			case 7:
				l.truncateBack(l.LastLSN() - records/5)
			case 9:
				l.life++
				l.batch(3, func(b *Batch) { b.TruncateBack(l.LastLSN() - records/5) })
			default:
				l.fill(10)
			}
			if i%100 == 99 {
				l.reset(l.LastLSN() - 5)
			}
		}
		// On a busy processor the rounds may end before a reader has run.
		l.fill(1)
		for read.Load() == 0 && !t.Failed() {
			runtime.Gosched()
		}
		stop.Store(true)
		wg.Wait()
	})
}

// The truncation comes between the look at what is visible and the read of it.
func TestReaderAtItsLimitMeetsATruncation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGate(memfs.NewMem())
		l := open(t, Options{FS: g, SegmentSize: small}).fillSegments(4).reopen()
		l.life++
		r := l.readerAt(30)
		g.shut(t, theFirst(on(vfs.Stat)), nil)
		stepped := begin(func() error { r.Next(); return r.Err() })
		require.True(t, g.held(), "the reader looks at a segment's file")
		l.truncateBack(29)
		l.fill(5)
		g.open()
		require.NoError(t, <-stepped)
		require.Equal(t, l.want[30], string(r.Record().Data))
		l.goesOn(r, 31, 34)
	})
}

// The truncation comes while the record is being read.
func TestReaderGivesOutNothingOfAnotherHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGate(memfs.NewMem())
		l := open(t, Options{FS: g}).fill(100).reopen()
		r := l.readerAt(50)
		g.shut(t, theFirst(on(vfs.ReadAt)), nil)
		stepped := begin(func() error { r.Next(); return r.Err() })
		require.True(t, g.held(), "the reader reads")
		l.truncateBack(20)
		l.fill(60)
		g.open()
		require.ErrorIs(t, <-stepped, ErrRewound)
		endsWith(t, r, ErrRewound)
	})
}

// TestReaderBeginsBehindDamage: a record that does not verify keeps nobody from those after
// it, which Read returns too.
func TestReaderBeginsBehindDamage(t *testing.T) {
	l := open(t, Options{})
	l.batch(200, nil)
	l.reopen()
	rot(t, l.fs, segment1, l.want[100])
	for from := LSN(101); from < 140; from++ {
		l.reader(from, 200)
	}
	r := l.readerAt(90)
	for range 10 {
		require.True(t, r.Next())
	}
	require.False(t, r.Next())
	require.ErrorIs(t, r.Err(), ErrCorrupt)
}

// TestReadAroundDamageWithoutAnIndex: the seal, which has the index, is damaged too.
func TestReadAroundDamageWithoutAnIndex(t *testing.T) {
	for what, off := range map[string]int64{"data": 0, "length": -segment.FrameHeaderSize} {
		t.Run(what, func(t *testing.T) {
			l := open(t, Options{})
			l.batch(60, func(b *Batch) { b.SetMeta([]byte("meta")) })
			l.fill(40)
			require.NoError(t, l.Rotate())
			l.fill(1).reopen()
			end := l.Segments()[0].Size
			l.close()
			at := strings.Index(string(content(t, l.fs, segment1)), l.want[50])
			change(t, l.fs, segment1, int64(at)+off, "\x40")
			change(t, l.fs, segment1, end+20, "\xff\xff\xff\xff")
			for _, lsn := range []LSN{1, 49, 61, 99, 101} {
				l.openAgain().read(lsn)
				l.read(61)
				if l.reopen(); lsn > 50 {
					l.reader(lsn, 101)
				}
				l.close()
			}
			l.openAgain().damagedAt(50)
		})
	}
}

// TestReadAfterADamagedHeader: a record has its own checksum, so the header of its group is not
// needed. A reader that comes to the header reports it.
func TestReadAfterADamagedHeader(t *testing.T) {
	l := open(t, Options{}).fill(1000)
	require.NoError(t, l.Rotate())
	l.fill(1).reopen()
	at := strings.Index(string(content(t, l.fs, segment1)), l.want[500])
	change(t, l.fs, segment1, int64(at)-segment.FrameHeaderSize-segment.GroupHeaderSize, "rotten")
	l.read(500)
	l.read(499)
	l.read(900)
	r := l.reader(498, 499)
	require.False(t, r.Next())
	require.Equal(t, LSN(500), damageOf(t, r.Err()).LSN)
	l.reader(900, 1001)
}

// TestReadPastADamagedLength in the segment that takes appends: its index goes on.
func TestReadPastADamagedLength(t *testing.T) {
	l := open(t, Options{})
	l.batch(60, nil)
	l.fill(40)
	at := strings.Index(string(content(t, l.fs, segment1)), l.want[50])
	change(t, l.fs, segment1, int64(at-segment.FrameHeaderSize), "\x40")
	live, err := l.segments()[0].Index()
	require.NoError(t, err)
	l.read(61)
	l.reader(61, 100)
	l.damagedAt(50)
	still, err := l.segments()[0].Index()
	require.NoError(t, err)
	require.Same(t, live, still)
	n := live.Len()
	l.fill(1000)
	require.Greater(t, live.Len(), n)
	l.reader(61, 1100)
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
