package wal

import (
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// While no segment can be made, Err, the log lines and the hook follow the cause.
func TestRefusedAppendsTellTheirCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out lines
		full := 0
		l, f := faultyLog(t, Options{Logger: out.logger(), Hooks: Hooks{NoSpace: func(error) { full++ }}})
		l.fill(3)
		synctest.Wait()
		large := make([]byte, 2<<20)
		for round, c := range []struct {
			errno syscall.Errno
			is    error
			full  int
		}{{syscall.EMFILE, ErrNotReady, 0}, {syscall.ENOSPC, ErrNoSpace, 1}, {syscall.EACCES, ErrNotReady, 1}, {syscall.EDQUOT, ErrNoSpace, 2}} {
			f.Set(memfs.Fault{Sticky: true, Err: c.errno, Match: on(vfs.Create)})
			for range 3 {
				err := second(l.Append(large))
				require.ErrorIs(t, err, c.errno)
				require.ErrorIs(t, err, c.is)
				require.ErrorIs(t, l.Err(), c.errno)
			}
			require.Len(t, out.with("refused"), round+1)
			require.Equal(t, c.full, full, "calls of the hook")
			require.EqualValues(t, 3*c.full, l.Stats().NoSpace)
		}
	})
}

// Appends that fit go on beside larger ones that do not.
func TestLargeAppendWithoutSpaceRefusesNoSmallOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := open(t, Options{}).fill(3)
		synctest.Wait()
		l.spaceLeft(3 << 20)
		large := make([]byte, 8<<20)
		require.ErrorIs(t, second(l.Append(large)), ErrNoSpace)
		l.fill(1)
		errs := make(chan error, 20)
		for range cap(errs) {
			go func() { _, _ = l.Append(large) }()
			go func() { errs <- second(l.Append([]byte("x"))) }()
		}
		for range cap(errs) {
			require.NoError(t, <-errs)
		}
		synctest.Wait()
		before := l.Stats().NoSpace
		require.ErrorIs(t, second(l.Append(large)), ErrNoSpace)
		l.fill(1)
		require.NoError(t, l.Err())
		require.Equal(t, before+1, l.Stats().NoSpace)
		l.spaceLeft(-1)
		require.NoError(t, second(l.Append(large)))
	})
}

// TestSmallAppendLooksForSpaceAfterALargeOne that has found none, even if both began while there was
// no space at all.
func TestSmallAppendLooksForSpaceAfterALargeOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memfs.NewMem()
		g := newGate(mem)
		l := open(t, Options{FS: g}).fill(3)
		synctest.Wait()
		mem.SetLimit(mem.Used())
		for l.tries(2 << 20) {
		}
		mem.SetLimit(mem.Used() + 3<<20)
		g.shut(t, on(vfs.Create), nil)
		large := begin(func() error { return second(l.Append(make([]byte, 8<<20))) })
		small := begin(func() error { return second(l.Append([]byte("x"))) })
		require.True(t, g.held())
		g.open()
		require.ErrorIs(t, <-large, ErrNoSpace)
		require.NoError(t, <-small)
	})
}

// What needs no space works while there is none.
func TestNothingToWriteNeedsNoSpace(t *testing.T) {
	l := open(t, Options{SegmentSize: small}).fill(3)
	l.full()
	last := l.LastLSN()
	require.NoError(t, l.TruncateBack(last+5))
	require.Equal(t, last+1, first(l.AppendBatch(&Batch{})))
	p, err := l.AppendBatchAsync(&Batch{})
	require.NoError(t, err)
	require.NoError(t, p.Wait(ctx))
	require.NoError(t, l.Sync())
	require.ErrorIs(t, l.TruncateBack(last-1), ErrNoSpace)
	require.ErrorIs(t, l.Reset(9), ErrNoSpace)
	l.spaceLeft(-1)
	l.exact(1, last)
}

// An append that looks for space waits for the syncs of ended segments as others do, and goes on.
func TestAppendLooksForSpaceWhileSyncsAreSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memfs.NewMem()
		g := newGate(mem)
		l := open(t, Options{SegmentSize: small, Sync: SyncNone, FS: g}).fill(3)
		synctest.Wait()
		mem.SetLimit(mem.Used() + 3<<20)
		large := make([]byte, 6<<20)
		require.ErrorIs(t, second(l.Append(large)), ErrNoSpace)
		l.fill(1)
		mem.SetLimit(0)
		l.fillSegments(3)
		require.NoError(t, l.Sync())
		synctest.Wait()
		g.shut(t, onSegments(vfs.Sync), nil)
		l.fill(1)
		go func() { _ = l.Sync() }() // its sync covers no segment that ends later
		synctest.Wait()
		l.fillSegments(len(l.Segments()) + maxAhead) // the next one would wait
		done := begin(func() error { return second(l.Append(large)) })
		g.open()
		pass(time.Second)
		require.Len(t, done, 1, "it hangs")
		require.NoError(t, <-done)
	})
}

// TestSegmentsFitIntoLittleSpace: as long as a header and the record fit, a log makes segments of
// what space there is, new or not. They grow again when there is more.
func TestSegmentsFitIntoLittleSpace(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncAlways, SyncInterval, SyncNone} {
		for _, left := range []int64{300 << 10, 40 << 10, 12 << 10} {
			bubble(t, Options{Sync: policy}, func(t *testing.T, l *testLog) {
				l.spaceLeft(left)
				l.fill(3)
				written := 0
				for record := make([]byte, 1000); second(l.Append(record)) == nil; written += len(record) {
				}
				require.Greater(t, written, int(left)/5, "%d bytes left, policy %d", left, policy)
				synctest.Wait()

				l.truncateFront(l.LastLSN()) // the next segment is due, with so much space
				synctest.Wait()
				l.spaceLeft(left)
				l.fill(3)

				l.spaceLeft(-1)
				for range 2 { // one may have been made before
					require.NoError(t, l.Rotate())
					l.fill(3)
				}
				require.GreaterOrEqual(t, l.newest().Header.Size, int64(firstSegment))
			})
		}
	}
}

func TestNoSpaceIsCertainAndNotForEver(t *testing.T) {
	l := open(t, Options{SegmentSize: small})
	l.fill(50)
	l.setMeta("m")
	for range 3 {
		l.full()
		last := l.LastLSN()
		l.is(1, last)
		require.Equal(t, "m", string(l.Meta()))
		for range 5 {
			require.ErrorIs(t, second(l.Append([]byte("still full"))), ErrNoSpace)
			require.ErrorIs(t, second(l.AppendAsync([]byte("still full"))), ErrNoSpace)
		}
		l.spaceLeft(-1)
		l.is(1, last).fill(5).exact(1, last+5)
	}
	require.Equal(t, "m", string(l.Meta()))
}

func TestWithoutSpaceTheRestWorks(t *testing.T) {
	l := open(t, Options{SegmentSize: small}).fill(300)
	r := l.reader(1, 3)
	l.full()
	last := l.LastLSN()
	l.is(1, last)
	l.goesOn(r, 4, last)
	l.spaceLeft(0)
	l.truncateFront(150)
	l.is(150, last)
	require.NoError(t, l.Sync())
	l.spaceLeft(0)
	l.close()
	l.spaceLeft(0)
	l.openAgain().is(150, last)
	l.spaceLeft(0)
	l.truncateFront(290)
	l.close()
	l.spaceLeft(-1)
	l.openAgain().fill(3).exact(290, last+3)
}

func TestOpenAfterACrashWithoutSpace(t *testing.T) {
	l := open(t, Options{SegmentSize: small}).fill(100)
	image := l.memory().Clone()
	active := l.Segments()[len(l.Segments())-1]
	change(t, image, active.Path, active.Size+24, "torn")
	image.SetLimit(image.Used())
	k := l.on(image).is(1, 100)
	k.spaceLeft(-1)
	k.fill(3).exact(1, 103)
}

func TestOpenOfANewLogWithoutSpace(t *testing.T) {
	mem := memfs.NewMem()
	mem.SetLimit(1000)
	failsWith(t, second(Open("log", &Options{FS: mem})), syscall.ENOSPC, frontFile)
	mem.SetLimit(0)
	open(t, Options{FS: mem}).fill(1).is(1, 1)
}
