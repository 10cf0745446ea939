package wal

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/recovery"
)

// diedUnmarked returns a log whose writer has died right after its second append.
func diedUnmarked(t *testing.T, disk *memfs.Crash) *testLog {
	l := open(t, Options{FS: disk}).append("the first", "the second")
	l.dies(disk)
	return l
}

func TestRecoveryProvesAWholeTailWithoutASegment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := memfs.NewCrash(512)
		l := diedUnmarked(t, disk).openAgain()
		require.NotZero(t, l.Recovery().Rewritten)
		require.Len(t, l.Segments(), 1)

		damaged := worst(disk.State())
		rot(t, damaged, segment1, "the second")
		refused(t, damaged, Options{}, ErrCorrupt, segment1)
		require.Zero(t, l.crashed().Recovery().Rewritten)
	})
}

func TestProofOfARecoveryEndsWithItsSegment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := memfs.NewCrash(512)
		l := diedUnmarked(t, disk).openAgain().append("3")
		l.dies(disk)
		l.openAgain().has("the first", "the second", "3")
	})
}

func TestCloseAfterARecoveryClosesInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		require.True(t, diedUnmarked(t, memfs.NewCrash(512)).openAgain().reopen().Recovery().Closed)
	})
}

func TestRecoveryOfALinkedTailBeginsASegment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := memfs.NewCrash(512)
		l := diedUnmarked(t, disk)
		require.NoError(t, disk.Link(segment1, "original"))
		require.Len(t, l.openAgain().Segments(), 2, "zeros must not end the file: its writer may append there")
	})
}

func TestRescueReportsTheLossOfAProvedTail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := memfs.NewCrash(512)
		diedUnmarked(t, disk).openAgain().dies(disk)
		gaps := func() (n int) {
			for piece, err := range recovery.Rescue(recovery.Config{FS: disk, Dir: "log"}) {
				require.NoError(t, err)
				if piece.Kind == recovery.PieceGap {
					n++
				}
			}
			return n
		}
		require.Zero(t, gaps())
		end := strings.Index(string(content(t, disk, segment1)), "the first") + len("the first")
		change(t, disk, segment1, int64(end), string(make([]byte, 200)))
		require.Equal(t, 1, gaps(), "the loss is silent")
	})
}

// A writer takes a failed write back, and dies before it has synced that.
func TestWriteThatWasTakenBackStaysAwayAfterAProof(t *testing.T) {
	toSectorEnd := strings.Repeat("2", 200) // so the rewrite does not reach the next group
	for _, truncates := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			disk := memfs.NewCrash(512)
			l := open(t, Options{FS: disk}).append("one", toSectorEnd)
			before := l.files()
			l.batch(1, func(b *Batch) {
				if truncates {
					b.TruncateBack(1)
				}
			})
			l.dies(disk)
			for name, was := range before {
				change(t, disk, "log/"+name, 0, was)
			}
			if truncates {
				require.NoError(t, disk.Remove(segment2))
			} else {
				require.NoError(t, disk.FailSync(segment1))
			}
			l.openAgain().crashed().has("one", toSectorEnd)
		})
	}
}

// A writer gives up a segment that begins with a truncation, and dies before it has synced the directory.
func TestAbandonedSegmentStaysAway(t *testing.T) {
	for name, prove := range map[string]func(*testLog) *testLog{
		"after a mark": func(l *testLog) *testLog {
			require.NoError(l.t, l.Sync())
			synctest.Wait()
			return l
		},
		"after Close": (*testLog).reopen,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk := memfs.NewCrash(512)
				l := prove(open(t, Options{FS: disk}).append("one", "two"))
				before := l.files()
				l.batch(1, func(b *Batch) { b.TruncateBack(1) })
				l.dies(disk)
				for name, was := range before {
					change(t, disk, "log/"+name, 0, was)
				}
				require.NoError(t, disk.Remove(segment2))
				l = l.openAgain()
				require.Zero(t, l.Recovery().Rewritten)
				l.crashed().has("one", "two")
			})
		})
	}
}
