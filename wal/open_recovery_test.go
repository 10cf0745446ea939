package wal

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// TestRecoveryNeedsFewDescriptors in each mode, with damage and without.
func TestRecoveryNeedsFewDescriptors(t *testing.T) {
	t.Parallel()
	l := open(t, Options{SegmentSize: small})
	segments := scale.Pick[LSN](t, 400, 2_000, 2_000, 2_000) // more than the descriptors
	for range segments {
		l.fill(1)
		require.NoError(t, l.Rotate())
	}
	l.fill(1).close()
	for _, damaged := range []bool{false, true} {
		if damaged {
			rot(t, l.fs, segment.Path(l.dir, 200), l.want[200])
		}
		for _, o := range []Options{{}, {Recovery: Paranoid}, {Recovery: PointInTime, ReuseLSNs: true, ReadOnly: true}, {Recovery: PointInTime, ReuseLSNs: true}} {
			if damaged && o.Recovery != PointInTime {
				continue
			}
			mem := l.memory().Clone()
			mem.SetOpen(256)
			o.FS, o.SegmentSize = vfs.NewPool(mem, 100), small
			k, err := Open(l.dir, &o)
			require.NoError(t, err, "mode %d, read-only %v", o.Recovery, o.ReadOnly)
			want := segments + 1
			if damaged {
				want = 199
			}
			require.Equal(t, want, k.LastLSN())
			require.NoError(t, k.Close())
		}
	}
}

func TestTornWriteSparesTheDurableRecordsOfItsSector(t *testing.T) {
	for _, unit := range []int{512, 4096} {
		fsys, m := moment(memfs.NewCrash(unit), onFile(vfs.Sync, segment1))
		l := open(t, Options{FS: fsys, SegmentSize: small}).fill(6)
		_, states := m.taken()
		l.each(states[5], func(k *testLog) {
			require.GreaterOrEqual(t, k.LastLSN(), LSN(5))
			k.is(1, k.LastLSN())
		})
	}
}

func TestGroupThatWasCutInItsMiddleIsNoDamageLater(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, l *testLog) { // on a real clock, the flusher may take the first records
		for lsn := LSN(1); lsn <= 4; lsn++ {
			l.async(text(lsn, 0))
		}
		l.append("the fifth") // one group of five
		require.EqualValues(t, 1, l.Stats().Groups)
		image := l.memory().Clone()
		rot(t, image, segment1, "record 3 ")
		k := l.on(image).is(1, 2)
		k.life++
		k.fill(3).exact(1, 5)
		require.NoError(t, k.Rotate())
		k.fill(1).exact(1, 6)
	})
}

func TestBatchOfWhichAPartWasWrittenIsNotThere(t *testing.T) {
	for short := 0; short < 3000; short += 250 {
		mem := memfs.NewMem()
		f := memfs.NewFaulty(mem)
		l := open(t, Options{FS: f, Sync: SyncNone}).fill(3)
		f.Set(memfs.Fault{Match: onFile(vfs.WriteAt, segment1), Short: short})
		_, err := l.AppendBatch(newBatch(strings.Repeat("a", 1000), strings.Repeat("b", 1000), strings.Repeat("c", 1000)))
		require.ErrorIs(t, err, ErrUnknownOutcome)
		l.is(1, 3)
		l.on(mem.Clone()).is(1, 3)
	}
}

func TestWhatARecoveryHandedOutIsProved(t *testing.T) {
	l := open(t, Options{Sync: SyncNone}).fill(20)
	image := l.memory().Clone()
	rot(t, image, segment1, "record 7 ")
	l.on(image).is(1, 6) // nothing says that it was durable
	image = l.killed().memory().Clone()
	rot(t, image, segment1, "record 7 ")
	k, err := Open("log", &Options{FS: image})
	if err == nil {
		require.Equal(t, LSN(20), k.LastLSN())
		err = errors.Join(second(k.Read(7, nil)), k.Close())
	}
	require.ErrorIs(t, err, ErrCorrupt)
}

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
