package wal

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/view"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

func TestSpaceComesBackAfterACheckpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGate(withoutLinks(memfs.NewMem()))
		l := open(t, Options{FS: g, SegmentSize: small, Sync: SyncNone}).fillSegments(6)
		g.shut(t, func(c vfs.Call) bool { return c.Op == vfs.Link }, nil)
		done := begin(func() error { return second(l.Checkpoint("copy")) })
		l.truncateFront(l.LastLSN())
		synctest.Wait()
		require.Greater(t, len(filesIn(t, l.fs, "log")), 6)
		g.open()
		require.NoError(t, <-done)
		synctest.Wait()
		require.Less(t, len(filesIn(t, l.fs, "log")), 6)
	})
}

func TestFullDiskDuringACheckpoint(t *testing.T) {
	duringCheckpoint(t, Options{}, func(l *testLog, mem *memfs.Mem) {
		mem.SetLimit(mem.Used())
		for l.tries(1000) {
		}
		l.truncateFront(l.LastLSN())
		require.False(t, l.tries(1000), "the space comes back later, and nobody waits for it")
		mem.SetLimit(0)
	})
}

func TestCheckpointOnAFullDisk(t *testing.T) {
	for name, wrap := range how {
		t.Run(name, func(t *testing.T) {
			mem := memfs.NewMem()
			l := open(t, Options{FS: wrap(mem), SegmentSize: small}).fillSegments(3)
			old := l.checkpoint("copy")
			l.fillSegments(12).settle()
			mem.SetLimit(mem.Used())
			require.ErrorIs(t, second(l.Checkpoint("copy")), ErrNoSpace)
			l.isOneOf("copy", old)
			was := filesIn(t, mem, "copy")
			mem.SetLimit(mem.Used() + 3*small) // enough for another segment of the log, but not for all copies
			if _, err := l.Checkpoint("copy"); name == "copies" {
				require.ErrorIs(t, err, ErrNoSpace)
				require.Equal(t, was, filesIn(t, mem, "copy"), "the log may need the space")
			}
			mem.SetLimit(0)
			l.isCheckpoint("copy", l.checkpoint("copy"))
		})
	}
}

// isOneOf is isCheckpoint, but files may be there that do not count.
func (l *testLog) isOneOf(dir string, want view.View) {
	l.t.Helper()
	require.Equal(l.t, want, viewAt(l.t, l.fs, dir, Options{ReadOnly: true}))
}

func TestFirstOpenOfACheckpointNeedsSpace(t *testing.T) {
	for _, records := range []int{0, 100} {
		mem := memfs.NewMem()
		l := open(t, Options{FS: mem, SegmentSize: small}).fill(records)
		want := l.checkpoint("copy")
		l.settle()
		for room := int64(0); ; room += 1 << 10 {
			mem := mem.Clone()
			mem.SetLimit(mem.Used() + room)
			again, err := Open("copy", &Options{FS: mem, SegmentSize: small})
			if err == nil {
				require.NoError(t, again.Close())
				require.Greater(t, room, int64(4<<10))
				break
			}
			require.ErrorIs(t, err, ErrNoSpace)
			require.Equal(t, want, viewAt(t, mem, "copy", Options{ReadOnly: true}))
			mem.SetLimit(0)
			require.Equal(t, want, viewAt(t, mem, "copy", Options{SegmentSize: small}))
		}
	}
}

// Only the earlier checkpoint has the dropped records, and their space is all that the disk has.
func TestCheckpointOnADiskThatTheEarlierOneFills(t *testing.T) {
	mem := memfs.NewMem()
	l := open(t, Options{FS: mem, SegmentSize: small}).fillSegments(12)
	old := l.checkpoint("copy")
	l.fill(1).settle()
	l.truncateFront(old.Last())
	l.settle()
	was := filesIn(t, mem, "copy")
	mem.SetLimit(1)
	for _, by := range []*testLog{l, l.view()} {
		require.ErrorIs(t, second(by.Checkpoint("copy")), ErrNoSpace)
		require.Equal(t, was, filesIn(t, mem, "copy"))
	}
	mem.SetLimit(0)
	l.isCheckpoint("copy", l.checkpoint("copy"))
}
