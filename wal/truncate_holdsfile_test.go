package wal

import (
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/format/holdsfmt"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/holdsfile"
)

// published returns the file HOLDS, or nil if there is none.
func (l *testLog) published() *holdsfmt.Holds {
	l.t.Helper()
	l.settle()
	b, there := filesIn(l.t, l.fs, l.dir)[segment.HoldsName]
	if !there {
		return nil
	}
	h, err := holdsfmt.Decode([]byte(b))
	require.NoError(l.t, err)
	return &h
}

func TestLogPublishesTheHoldsThatKeepRecords(t *testing.T) {
	bubble(t, Options{SegmentSize: small}, func(t *testing.T, l *testLog) {
		l.fill(100)
		a, b := l.hold("a \"quoted\"\nname", 10), l.hold("b", 20)
		l.hold("c", 90)
		l.truncateFront(5)
		require.Nil(t, l.published(), "no hold keeps records that were to be dropped")
		now := time.Now()
		l.truncateFront(50)
		list := []holdsfmt.Hold{{LSN: 10, Since: now.UTC(), Name: "a \"quoted\"\nname"}, {LSN: 20, Since: now.UTC(), Name: "b"}}
		require.Equal(t, &holdsfmt.Holds{Asked: 50, At: now.UTC(), List: list}, l.published())
		l.truncateFront(8)
		a.Move(15)
		l.truncateFront(60)
		require.Equal(t, LSN(50), l.published().Asked, "not written again so soon")
		pass(holdsfile.Every)
		l.truncateFront(60)
		require.Equal(t, []LSN{60, 15, 20}, []LSN{l.published().Asked, l.published().List[0].LSN, l.published().List[1].LSN})
		a.Release()
		require.NotNil(t, l.published())
		b.Move(60)
		require.Nil(t, l.published(), "nothing is kept back")
		b.Release()
		l.hold("d", 70)
		l.truncateFront(80)
		require.NotNil(t, l.published())
		l.reset(1)
		require.Nil(t, l.published())
		l.fill(20)
		l.hold("e", 5)
		l.truncateFront(10)
		require.NotNil(t, l.published())
		l.close()
		require.Nil(t, l.published(), "holds end with Close")
	})
}

// A process that died leaves the file.
func TestOpenRemovesTheHoldsOfADeadProcess(t *testing.T) {
	l := open(t, Options{SegmentSize: small}).fill(100)
	l.hold("a", 10)
	l.truncateFront(50)
	require.NotNil(t, l.published())
	l.checkpoint("copy")
	require.NotContains(t, filesIn(t, l.fs, "copy"), segment.HoldsName)
	left := l.memory().Clone()
	file, err := left.Create(filepath.Join("log", segment.HoldsName+segment.TempExt))
	require.NoError(t, err)
	require.NoError(t, file.Close())
	p, err := recovery.Examine(recovery.Config{FS: left, Dir: "log", Full: true})
	require.NoError(t, err)
	require.Empty(t, p.Report.Strays)
	again := openAt(t, "log", Options{FS: left, SegmentSize: small})
	require.Nil(t, again.published())
	require.NotContains(t, filesIn(t, left, "log"), segment.HoldsName+segment.TempExt)
}

// Neither a full disk nor one that hangs has an effect on the log.
func TestTruncateFrontDoesNotNeedTheFileOfTheHolds(t *testing.T) {
	onHolds := func(c vfs.Call) bool { return filepath.Base(c.Name) == segment.HoldsName+segment.TempExt }
	for _, op := range []vfs.Op{vfs.Create, vfs.WriteAt, vfs.Rename} {
		faulty := memfs.NewFaulty(memfs.NewMem())
		l := open(t, Options{FS: faulty, SegmentSize: small}).fill(100)
		l.hold("a", 10)
		faulty.Set(memfs.Fault{Match: func(c vfs.Call) bool { return c.Op == op && onHolds(c) }, Sticky: true, Err: syscall.ENOSPC})
		l.truncateFront(50)
		l.settle()
		require.Equal(t, 1, faulty.Hits())
		require.Nil(t, l.published())
		require.NotContains(t, filesIn(t, l.fs, "log"), segment.HoldsName+segment.TempExt)
		l.fill(10).is(10, 110)
	}
	synctest.Test(t, func(t *testing.T) {
		g := newGate(memfs.NewMem())
		l := open(t, Options{FS: g, SegmentSize: small}).fill(100)
		h := l.hold("a", 10)
		g.shut(t, func(c vfs.Call) bool { return c.Op == vfs.WriteAt && onHolds(c) }, nil)
		l.truncateFront(50)
		synctest.Wait()
		l.fill(10).truncateFront(60)
		h.Move(60)
		h.Release()
		l.truncateFront(60)
		require.Len(t, l.Holds(), 0)
		g.open()
		require.Nil(t, l.published())
	})
}
