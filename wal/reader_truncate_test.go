package wal

import (
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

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
