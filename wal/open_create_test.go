package wal

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// A log that is made.

func TestCrashWhileALogIsMadeLeavesOneOrNone(t *testing.T) {
	c := memfs.NewCrash(512)
	fsys, m := moment(c, func(c vfs.Call) bool { return c.Op.Mutates() })
	l := openAt(t, "a/b/log", Options{FS: fsys, SegmentSize: small}).fill(1)
	l.each(c.State(), func(k *testLog) { k.is(1, 1) })
	logs := map[LSN]int{}
	_, states := m.taken()
	for _, s := range states {
		l.each(s, func(k *testLog) { logs[k.is(1, k.LastLSN()).LastLSN()]++ })
	}
	require.Len(t, logs, 2, "with the record and without")
}

func TestSegmentsWithoutFrontAreNoNewLog(t *testing.T) {
	l := open(t, Options{}).fill(3)
	l.close()
	require.NoError(t, l.opts.FS.Remove(frontFile))
	require.NoError(t, l.opts.FS.Remove("log/LOCK"))
	for _, o := range []Options{{}, {Recovery: Paranoid}, {ReadOnly: true}, {MustExist: true}, {FirstLSN: 9}} {
		refused(t, l.memory(), o, ErrCorrupt, "FRONT")
	}
}

// Names that a process gave or took away and did not live, or have the space, to see
// through.

// TestLogThatADeadProcessMadeIsDurableOnceItIsOpen: a process made FRONT, and
// died before its name was durable.
func TestLogThatADeadProcessMadeIsDurableOnceItIsOpen(t *testing.T) {
	c := memfs.NewCrash(512)
	f := memfs.NewFaulty(c)
	f.Set(memfs.Fault{Match: onFile(vfs.SyncDir, "log")})
	require.ErrorIs(t, second(Open("log", &Options{FS: f, FirstLSN: 500})), syscall.EIO)
	l := open(t, Options{FS: c, FirstLSN: 7}).is(500, 499)
	l.opts.MustExist = true
	l.each(c.State(), func(k *testLog) { k.is(500, 499) })
}

// TestOpeningGroupWithoutSpaceIsGoneForGood: all of it may have reached the disk, and the
// append returned that it is not in the log.
func TestOpeningGroupWithoutSpaceIsGoneForGood(t *testing.T) {
	c := memfs.NewCrash(512)
	f := memfs.NewFaulty(c)
	l := open(t, Options{FS: f, SegmentSize: small}).fill(3)
	f.Set(memfs.Fault{Match: onFile(vfs.WriteAt, segment2), Err: syscall.ENOSPC, At: 1, After: true})
	b := newBatch("never there")
	b.TruncateBack(1)
	require.ErrorIs(t, second(l.AppendBatch(b)), ErrNoSpace)
	l.each(c.State(), func(k *testLog) { k.is(1, 3) })
	l.is(1, 3).fill(2).is(1, 5)
}

// TestDirectoryThatADeadProcessMadeIsDurableOnceTheLogIsOpen: a process made it, and
// died before its name was durable.
func TestDirectoryThatADeadProcessMadeIsDurableOnceTheLogIsOpen(t *testing.T) {
	c := memfs.NewCrash(512)
	require.NoError(t, c.Mkdir("a"))
	require.NoError(t, c.Mkdir("a/log"))
	l := openAt(t, "a/log", Options{FS: c, SegmentSize: small}).fill(1)
	l.each(c.State(), func(k *testLog) { k.is(1, 1) })
}
