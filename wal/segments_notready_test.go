package wal

import (
	"errors"
	"io/fs"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// A file that cannot be made is no full disk: the append has an error of its own, with the
// cause, is not in the log, and the next one tries again.
func TestFileThatCannotBeMadeIsNotReady(t *testing.T) {
	t.Parallel()
	for _, c := range sample(t, 2, []struct {
		op  vfs.Op
		err syscall.Errno
		is  error
	}{
		{vfs.Create, syscall.EACCES, ErrNotReady},
		{vfs.Create, syscall.EMFILE, ErrNotReady},
		{vfs.Create, syscall.ENFILE, ErrNotReady},
		{vfs.Create, syscall.ENOENT, ErrNotReady},
		{vfs.Create, syscall.EROFS, ErrNotReady},
		{vfs.Create, syscall.EIO, ErrNotReady},
		{vfs.Create, syscall.ENOSPC, ErrNoSpace}, // no inode is left
		{vfs.Create, syscall.EDQUOT, ErrNoSpace},
		{vfs.Allocate, syscall.EIO, ErrNotReady},
		{vfs.Allocate, syscall.EFBIG, ErrNotReady},
		{vfs.Allocate, syscall.ENOSPC, ErrNoSpace},
		{vfs.Rename, syscall.EACCES, ErrNotReady},
		{vfs.Rename, syscall.EDQUOT, ErrNoSpace},
	}) {
		t.Run(c.op.String()+" "+c.err.Error(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var full error
				l, f := faultyLog(t, Options{Hooks: Hooks{NoSpace: func(err error) { full = err }}})
				l.fill(3)
				synctest.Wait()
				f.Set(memfs.Fault{Sticky: true, Err: c.err, Match: on(c.op)})
				large := make([]byte, 2<<20)
				refused := func(err error) {
					require.ErrorIs(t, err, c.is)
					require.ErrorIs(t, err, c.err)
					for _, other := range []error{ErrNoSpace, ErrNotReady, ErrFailed, ErrUnknownOutcome} {
						require.Equal(t, other == c.is, errors.Is(err, other), "%v is %v", err, other)
					}
				}
				refused(second(l.Append(large)))
				refused(second(l.AppendAsync(large)))
				refused(l.TruncateBack(1))
				refused(l.Err())
				synctest.Wait()
				require.Equal(t, c.is == ErrNoSpace, full != nil, "Hooks.NoSpace: %v", full)
				f.Clear()
				require.Equal(t, LSN(4), first(l.Append(large)))
				require.NoError(t, l.Err())
				l.want[4] = string(large)
				l.fill(3).exact(1, 7)
			})
		})
	}
}

// oldSegmentUnread opens a log of several segments of an earlier run. The first one
// cannot be opened while unread has an error.
func oldSegmentUnread(t *testing.T, hooks Hooks) (l *testLog, unread *error, old LSN) {
	unread = new(error)
	mem := memfs.NewMem()
	w := open(t, Options{FS: mem, SegmentSize: small}).fillSegments(4)
	old = w.Segments()[0].First + 2
	w.close()
	l = open(t, Options{SegmentSize: small, Hooks: hooks, FS: intercept(mem, func(c vfs.Call) error {
		if *unread != nil && onFile(vfs.Open, segment1)(c) {
			return &fs.PathError{Op: "open", Path: c.Name, Err: *unread}
		}
		return nil
	})})
	l.want = w.want
	return l, unread, old
}

// A truncation whose place cannot be read fails alone, before it is ordered.
func TestTruncateBackThatCannotReadFailsAlone(t *testing.T) {
	for name, truncate := range map[string]func(l *testLog, last LSN) error{
		"TruncateBack": func(l *testLog, last LSN) error { return l.TruncateBack(last) },
		"AppendBatch": func(l *testLog, last LSN) error {
			var b Batch
			b.TruncateBack(last)
			b.Add([]byte("instead"))
			return second(l.AppendBatch(&b))
		},
		"AppendBatchAsync": func(l *testLog, last LSN) error {
			var b Batch
			b.TruncateBack(last)
			return second(l.AppendBatchAsync(&b))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var full error
				l, unread, old := oldSegmentUnread(t, Hooks{NoSpace: func(err error) { full = err }})
				*unread = syscall.EMFILE
				last := l.LastLSN()
				p := l.async("async")
				err := truncate(l, old)
				require.ErrorIs(t, err, ErrNotReady)
				require.ErrorIs(t, err, syscall.EMFILE)
				require.ErrorContains(t, err, "0000000000000001.seg")
				q := l.async("async after it")
				require.Equal(t, last+3, first(l.Append([]byte("of another"))))
				require.NoError(t, p.Wait(ctx))
				require.NoError(t, q.Wait(ctx))
				require.NoError(t, l.Sync())
				require.NoError(t, l.Err())
				synctest.Wait()
				require.NoError(t, full)
				*unread = nil
				require.NoError(t, truncate(l, old))
				require.NoError(t, l.Sync())
			})
		})
	}
}

// Where a truncation ends the log is read before it is ordered, and what is appended and
// truncated meanwhile counts.
func TestTruncateBackIsOfTheLogInWhichItIsOrdered(t *testing.T) {
	for name, c := range map[string]struct {
		other       func(l *testLog)
		first, last LSN
		err         error
	}{
		"append":                   {func(l *testLog) { l.fill(300) }, 1, 3, nil},
		"truncation above":         {func(l *testLog) { l.truncateBack(100); l.life++; l.fill(3) }, 1, 3, nil},
		"truncation below":         {func(l *testLog) { l.truncateBack(1); l.life++; l.fill(5) }, 1, 3, nil},
		"truncation to it":         {func(l *testLog) { l.truncateBack(3) }, 1, 3, nil},
		"reset below":              {func(l *testLog) { l.reset(2); l.life++; l.fill(5) }, 2, 3, nil},
		"reset above":              {func(l *testLog) { l.reset(50) }, 50, 49, ErrTruncated},
		"front truncated up to it": {func(l *testLog) { l.truncateFront(4) }, 4, 3, nil},
		"front truncated":          {func(l *testLog) { l.truncateFront(300) }, 300, 500, ErrTruncated},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newGate(memfs.NewMem())
				l := open(t, Options{FS: g, SegmentSize: small}).fill(500)
				l.reopen()
				synctest.Wait()
				g.shut(t, theFirst(onFile(vfs.ReadAt, segment1)), nil)
				done := begin(func() error { return l.TruncateBack(3) })
				require.True(t, g.held(), "it reads")
				c.other(l)
				g.open()
				require.ErrorIs(t, <-done, c.err)
				l.life++
				l.is(c.first, c.last).fill(3).exact(c.first, c.last+3)
			})
		})
	}
}

// A TruncateFront may drop the segment that a truncation of the back, ordered since, ends.
func TestTruncateBackIntoWhatATruncateFrontDrops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGate(memfs.NewMem())
		l := open(t, Options{FS: g, SegmentSize: small}).fillSegments(4)
		synctest.Wait()
		at := l.Segments()[2].First
		g.shut(t, onFile(vfs.WriteAt, frontFile), nil)
		front := begin(func() error { return l.TruncateFront(at) })
		back := begin(func() error { return l.TruncateBack(at - 1) })
		require.True(t, g.held(), "the first writes FRONT")
		g.open()
		require.NoError(t, <-front)
		require.NoError(t, <-back)
		l.is(at, at-1).fill(5).exact(at, at+4)
		l.reopen().is(at, at+4)
	})
}

func TestTruncationWithoutAFileLeavesTheActiveSegment(t *testing.T) {
	for _, errno := range []syscall.Errno{syscall.EMFILE, syscall.ENOSPC} {
		for name, truncate := range map[string]func(l *testLog) error{
			"TruncateBack": func(l *testLog) error { return l.TruncateBack(5) },
			"Reset":        func(l *testLog) error { return l.Reset(50) },
		} {
			for _, policy := range []SyncPolicy{SyncAlways, SyncInterval, SyncNone} {
				t.Run(name, func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						var out lines
						l, f := faultyLog(t, Options{Sync: policy, Logger: out.logger(), firstSegment: 64 << 10})
						l.fill(10)
						f.Set(memfs.Fault{Sticky: true, Err: errno, Match: on(vfs.Create)})
						require.ErrorIs(t, truncate(l), errno)
						require.NoError(t, l.Err())
						l.fill(5)
						require.Len(t, l.Segments(), 1)
						require.Empty(t, out.with("refused"))
						f.Clear()
						l.exact(1, 15)
					})
				})
			}
		}
	}
}

// TestSyncOfAFailedLogTellsTheLossToo of an append that nobody waited for.
func TestSyncOfAFailedLogTellsTheLossToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, f := faultyLog(t, Options{})
		l.fill(3)
		synctest.Wait()
		f.Set(memfs.Fault{Sticky: true, Err: syscall.EIO, Match: func(c vfs.Call) bool { return c.Op == vfs.Create || c.Op == vfs.Allocate }})
		require.NoError(t, second(l.AppendAsync(make([]byte, 2<<20))))
		synctest.Wait()
		f.Set(memfs.Fault{Sticky: true, Err: syscall.EIO, Match: on(vfs.Sync)})
		require.ErrorIs(t, l.TruncateFront(2), ErrFailed)
		err := l.Sync()
		require.ErrorIs(t, err, ErrFailed)
		require.ErrorIs(t, err, ErrNotReady)
	})
}

// TestLargeRecordForWhichTheFileCannotGrowIsNotReady, and the log goes on.
func TestLargeRecordForWhichTheFileCannotGrowIsNotReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, f := faultyLog(t, Options{SegmentSize: small})
		l.fill(1)
		require.NoError(t, l.Rotate())
		synctest.Wait()
		f.Set(memfs.Fault{Err: syscall.EIO, Match: on(vfs.Allocate)})
		require.ErrorIs(t, second(l.Append(make([]byte, 2*small))), ErrNotReady)
		l.fill(3).exact(1, 4)
	})
}

// TestLogWithoutADescriptorGoesOn where it was, once others have given one back.
func TestLogWithoutADescriptorGoesOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memfs.NewMem()
		l := open(t, Options{FS: vfs.NewPool(mem, 100), SegmentSize: small}).fill(3)
		takeDescriptors(t, l, mem)
		_, err := l.Append([]byte("refused"))
		require.ErrorIs(t, err, ErrNotReady)
		require.ErrorIs(t, err, syscall.EMFILE)
		require.ErrorIs(t, l.TruncateFront(2), ErrNotReady)
		require.ErrorIs(t, l.TruncateBack(2), ErrNotReady)
		require.NoError(t, second(l.AppendAsync([]byte("lost"))))
		pass(time.Minute)
		require.ErrorIs(t, l.Sync(), ErrNotReady)
		mem.SetOpen(2)
		l.fill(3)
		require.Len(t, l.Segments(), 1)
		l.truncateFront(2)
		l.exact(2, 6)
	})
}

// takeDescriptors leaves l no descriptor but that of its lock.
func takeDescriptors(t *testing.T, l *testLog, mem *memfs.Mem) {
	mem.SetOpen(2)
	another, err := l.fs.Create("another")
	require.NoError(t, err)
	require.NoError(t, another.Close())
	require.NoError(t, l.fs.Remove("another"))
	mem.SetOpen(1)
}

// TestSegmentThatCannotBeOpenedIsRemoved, so that its space is free, if the log finds no descriptor
// when it begins that segment.
func TestSegmentThatCannotBeOpenedIsRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memfs.NewMem()
		l := open(t, Options{FS: vfs.NewPool(mem, 100), SegmentSize: small})
		l.want[1] = string(make([]byte, small/3))
		l.append(l.want[1])
		synctest.Wait() // the next segment is ready
		takeDescriptors(t, l, mem)
		require.ErrorIs(t, second(l.Append(make([]byte, small/4))), ErrNotReady)
		mem.SetOpen(0)
		require.Equal(t, []string{"0000000000000001.seg", "FRONT", "LOCK"}, list(t, mem, "log"))
		l.fill(100).exact(1, l.LastLSN())
	})
}
