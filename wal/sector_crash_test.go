package wal

import (
	"fmt"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
)

// These tests combine a bad sector with a crash, or with a disk that comes back.

func eachSlot(t *testing.T, o Options, f func(t *testing.T, l *testLog, c *memfs.Crash, s *sector)) {
	for _, off := range []int64{0, page} {
		t.Run(fmt.Sprint(off), func(t *testing.T) {
			c := memfs.NewCrash(page)
			o.FS = c
			bubble(t, o, func(t *testing.T, l *testLog) { f(t, l, c, &sector{path: frontFile, off: off, size: page}) })
		})
	}
}

// namesOnly is the power loss that keeps all changes of directories, and loses the unsynced slot of FRONT.
func namesOnly(t *testing.T, c *memfs.Crash) *memfs.Mem {
	s := c.State()
	mem := s.Image(s.Newest())
	change(t, mem, frontFile, 0, string(content(t, worst(s), frontFile)))
	return mem
}

func TestABadSlotMakesNoLogACheckpointAgain(t *testing.T) {
	eachSlot(t, Options{}, func(t *testing.T, l *testLog, c *memfs.Crash, s *sector) {
		require.NoError(t, second(l.fill(10).Checkpoint("copy")))
		k := openAt(t, "copy", Options{FS: c, SegmentSize: small})
		k.fill(5)
		s.path = "copy/FRONT"
		again, err := Open("copy", &Options{FS: s.on(worst(c.State()))})
		if err != nil {
			require.ErrorIs(t, err, ErrUnreadable)
			return
		}
		defer again.Close()
		require.Equal(t, LSN(15), again.LastLSN(), "%v", again.report)
	})
}

func TestABadSlotAfterAPowerLossIsNoDamage(t *testing.T) {
	for name, o := range map[string]Options{"Strict": {}, "PassDamage": {PassDamage: true}, "PointInTime": {Recovery: PointInTime, ReuseLSNs: true}} {
		for _, how := range []string{"TruncateFront", "Close"} {
			t.Run(name+"/"+how, func(t *testing.T) {
				eachSlot(t, Options{SegmentSize: small}, func(t *testing.T, l *testLog, c *memfs.Crash, s *sector) {
					l.fill(10).moreSegments(3)
					l.fill(10).settleFront()
					if how == "Close" {
						l.close()
					} else {
						l.truncateFront(15)
						l.settle()
					}
					o := o
					o.FS = s.on(namesOnly(t, c))
					k, err := Open("log", &o)
					if err != nil {
						require.ErrorIs(t, err, ErrUnreadable)
						return
					}
					defer k.Close()
					require.Equal(t, LSN(23), k.LastLSN(), "%v", k.report)
					require.Empty(t, k.report.Passed, "%v", k.report)
					require.Empty(t, k.report.Corruptions)
				})
			})
		}
	}
}

func TestTheSegmentAfterABadSectorFitsWhenThatHeals(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, l *testLog) {
		l.batch(200, nil) // shares the opening group
		l.close()
		mem := l.memory()
		l.on((&sector{path: segment1, off: page, size: page}).on(mem)).close()
		k, err := Open("log", &Options{FS: mem, Recovery: PointInTime, ReuseLSNs: true}) // the disk is back
		require.NoError(t, err)
		defer k.Close()
		require.Empty(t, k.report.Corruptions, "%v", k.report)
	})
}

func TestABadSectorBringsNoDroppedFileBack(t *testing.T) {
	c := memfs.NewCrash(page)
	bubble(t, Options{FS: c}, func(t *testing.T, l *testLog) {
		l.fill(10).moreSegments(1)
		l.fill(2).truncateBack(5)
		l.fill(100)
		s := &sector{path: segment.Path("log", l.Segments()[1].ID), off: page, size: page}
		l.close()
		k, err := Open("log", &Options{FS: s.on(worst(c.State()))})
		if err != nil {
			require.ErrorIs(t, err, ErrUnreadable)
			return
		}
		defer k.Close()
		if data, err := k.Read(6, nil); err == nil {
			require.Equal(t, l.want[6], string(data))
		}
	})
}

func TestABadSectorShowsAReadOnlyLogNoTruncatedRecord(t *testing.T) {
	c := memfs.NewCrash(page)
	bubble(t, Options{FS: c}, func(t *testing.T, l *testLog) {
		l.fill(100)
		l.truncateBack(90)
		l.close()
		s := &sector{path: segment.Path("log", l.Segments()[1].ID), off: page, size: page}
		k, err := Open("log", &Options{FS: s.on(worst(c.State())), ReadOnly: true})
		if err != nil {
			require.ErrorIs(t, err, ErrUnreadable)
			return
		}
		defer k.Close()
		if data, err := k.Read(91, nil); err == nil {
			t.Fatalf("Read(91) = %.20q; the durable LSN is %d", data, k.DurableLSN())
		}
	})
}

func TestPointInTimeCutsNoCheckpointAtABadSector(t *testing.T) {
	bubble(t, Options{SegmentSize: small}, func(t *testing.T, l *testLog) {
		l.fill(100).reopen().fill(100).reopen().fill(100).checkpoint("copy")
		for name, bytes := range filesOf(t, l.fs, "copy") {
			for off := int64(page); off < int64(len(bytes)) && name != segment.FrontName; off += page {
				s := &sector{path: filepath.Join("copy", name), off: off, size: page}
				k, err := Open("copy", &Options{FS: s.on(l.memory().Clone()), Recovery: PointInTime, ReuseLSNs: true})
				if err != nil {
					require.ErrorIs(t, err, ErrUnreadable, "%v", s)
					continue
				}
				require.Equal(t, LSN(300), k.LastLSN(), "%v", s)
				require.NoError(t, k.Close())
			}
		}
	})
}

func TestTheHeaderOfABadSectorIsNotWrittenAgain(t *testing.T) {
	bubble(t, Options{KeepReady: true}, func(t *testing.T, l *testLog) {
		l.fill(1).reopen().fill(1)
		left, path := l.memory().Clone(), l.sectorOf(2).path
		before := content(t, left, path)[:segment.HeaderSize]
		l.on((&sector{path: path, size: page}).on(left)).is(1, 2)
		require.Equal(t, before, content(t, left, path)[:segment.HeaderSize])
	})
}

func TestADiskThatIsGoneForAMomentIsNotDamaged(t *testing.T) {
	bubble(t, Options{SegmentSize: small}, func(t *testing.T, l *testLog) {
		l.setMeta("old")
		l.fill(100).reopen().fill(100).moreSegments(1)
		l.fill(70).setMeta("new")
		l.fill(70)
		pass(time.Second)
		for _, o := range []Options{{}, {PassDamage: true}, {ReadOnly: true}} {
			for _, from := range sample(t, 4, lsnsIn(1, 44)) {
				for _, length := range []int64{1, 5, 14, 100} {
					l.survivesOutage(o, int64(from), int64(from)+length)
				}
			}
		}
	})
}

func TestADiskThatIsGoneCostsAFewReadsForEachSegment(t *testing.T) {
	bubble(t, Options{SegmentSize: small}, func(t *testing.T, l *testLog) {
		const segments = 40
		l.fill(1).moreSegments(segments)
		l.close()
		var gone atomic.Bool
		var calls atomic.Int64
		fsys := intercept(l.fs, func(c vfs.Call) error {
			if !gone.Load() || c.Name == frontFile || c.Op != vfs.ReadAt { // the kernel still has FRONT
				return nil
			}
			calls.Add(1)
			return syscall.EIO
		})
		l = l.on(fsys)
		gone.Store(true)
		require.ErrorIs(t, second(l.Read(2, nil)), ErrUnreadable)
		require.Less(t, calls.Swap(0), int64(40*segments))
		require.ErrorIs(t, second(Open("log", &Options{FS: fsys, ReadOnly: true})), ErrUnreadable)
		require.Less(t, calls.Load(), int64(500))
	})
}

// survivesOutage opens and reads a copy of the log, while the reads with the numbers in [from, to) fail.
func (l *testLog) survivesOutage(o Options, from, to int64) {
	var reads atomic.Int64
	o.FS = intercept(l.memory().Clone(), func(c vfs.Call) error {
		if c.Op != vfs.ReadAt {
			return nil
		}
		if n := reads.Add(1); from <= n && n < to {
			return syscall.EIO
		}
		return nil
	})
	k, err := Open("log", &o)
	if err != nil {
		require.ErrorIs(l.t, err, ErrUnreadable, "from read %d", from)
		return
	}
	defer k.Close()
	for _, lsn := range []LSN{150, 50, 300} {
		require.NotErrorIs(l.t, second(k.Read(lsn, nil)), ErrCorrupt, "from read %d", from)
	}
	require.NotErrorIs(l.t, second(collect(k.Records(1))), ErrCorrupt, "from read %d", from)
	reads.Store(to)
	pass(3 * time.Second)
	(&testLog{Log: k, t: l.t, want: l.want}).holds(1, l.LastLSN())
	require.True(l.t, string(k.Meta()) == "new" || k.report.MetaUnknown, "from read %d", from)
}
