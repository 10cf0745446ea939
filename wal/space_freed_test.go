package wal

import (
	"errors"
	"fmt"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// fullBesideRemovals returns a log on a full disk that has just truncated its front. The files are
// not removed before the gate opens.
func fullBesideRemovals(t *testing.T, mem *memfs.Mem, base FS, opts Options) (*testLog, *gate) {
	g := newGate(base)
	opts.FS, opts.SegmentSize = g, small
	mem.SetLimit(100_000)
	l := open(t, opts)
	for range 2 { // the first time, segments that end give some space back
		for l.tries(1000) {
		}
		synctest.Wait()
	}
	g.shut(t, onSegments(vfs.Remove), nil)
	l.truncateFront(l.LastLSN())
	synctest.Wait()
	return l, g
}

// An append, or a truncation, that finds no space while files are being removed waits for
// that, and has the space.
func TestAppendWaitsForTheSpaceThatATruncationFrees(t *testing.T) {
	for name, c := range map[string]struct {
		policy SyncPolicy
		do     func(l *testLog) error
	}{
		"Append":               {SyncAlways, func(l *testLog) error { return second(l.Append(make([]byte, 1000))) }},
		"Append, SyncNone":     {SyncNone, func(l *testLog) error { return second(l.Append(make([]byte, 1000))) }},
		"a large one":          {SyncAlways, func(l *testLog) error { return second(l.Append(make([]byte, 30000))) }},
		"TruncateBack":         {SyncAlways, func(l *testLog) error { return l.TruncateBack(l.FirstLSN() - 1) }},
		"Reset":                {SyncAlways, func(l *testLog) error { return l.Reset(7) }},
		"AppendAsync and Wait": {SyncAlways, func(l *testLog) error { return second(appendAndWait(l.Log, make([]byte, 1000))) }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mem := memfs.NewMem()
				l, g := fullBesideRemovals(t, mem, mem, Options{Sync: c.policy})
				done := begin(func() error { return c.do(l) })
				require.Empty(t, done, "it did not wait")
				g.open()
				require.NoError(t, <-done)
				require.True(t, l.tries(1000))
				require.NoError(t, l.Err())
			})
		})
	}
}

// A removal that fails frees nothing: the append that waited for it says that the disk is full.
func TestAppendThatWaitsForARemovalThatFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memfs.NewMem()
		faulty := memfs.NewFaulty(mem)
		faulty.Set(memfs.Fault{Sticky: true, Err: syscall.EIO, Match: onSegments(vfs.Remove)})
		l, g := fullBesideRemovals(t, mem, faulty, Options{})
		done := begin(func() error { return second(l.Append(make([]byte, 1000))) })
		require.Empty(t, done, "it did not wait")
		g.open()
		require.ErrorIs(t, <-done, ErrNoSpace)
		require.False(t, l.tries(1000), "and nobody waits again")
		mem.SetLimit(0)
		require.True(t, l.tries(1000))
	})
}

// Close wakes an append that waits for a removal that hangs.
func TestCloseWakesWhoWaitsForSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memfs.NewMem()
		l, g := fullBesideRemovals(t, mem, mem, Options{})
		done := begin(func() error { return second(l.Append(make([]byte, 1000))) })
		require.Empty(t, done)
		closed := begin(l.Close)
		require.Len(t, done, 1, "it still waits")
		require.Error(t, <-done)
		g.open()
		require.NoError(t, <-closed)
	})
}

// A record that is larger than the active segment, which is empty, waits for that space too.
func TestLargeRecordInAnEmptySegmentWaitsForSpace(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncAlways, SyncNone} {
		synctest.Test(t, func(t *testing.T) {
			mem := memfs.NewMem()
			g := newGate(mem)
			l := open(t, Options{FS: g, SegmentSize: small, Sync: policy}).fillSegments(6)
			require.NoError(t, l.Rotate())
			synctest.Wait()
			mem.SetLimit(mem.Used())
			g.shut(t, onSegments(vfs.Remove), nil)
			l.truncateFront(l.LastLSN())
			done := begin(func() error { return second(l.Append(make([]byte, 2*small))) })
			require.Empty(t, done, "it did not wait")
			g.open()
			require.NoError(t, <-done)
		})
	}
}

// A write that finds no space although it was reserved, as on XFS and Btrfs, waits for that
// space too, whatever is written.
func TestWriteWithoutSpaceWaitsForWhatATruncationFrees(t *testing.T) {
	for name, c := range map[string]struct {
		policy SyncPolicy
		do     func(l *testLog) error
	}{
		"Append":           {SyncAlways, func(l *testLog) error { return second(l.Append([]byte("a"))) }},
		"Append, SyncNone": {SyncNone, func(l *testLog) error { return second(l.Append([]byte("a"))) }},
		"a batch":          {SyncAlways, func(l *testLog) error { return second(l.AppendBatch(newBatch("a", "b", "c"))) }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newGate(memfs.NewMem())
				var full atomic.Bool
				l := open(t, Options{Sync: c.policy, SegmentSize: small, FS: vfs.Wrap(g, func(c vfs.Call, do func(int) (int, error)) (int, error) {
					if full.Load() && onSegments(vfs.WriteAt)(c) {
						n, _ := do(int(c.Size) / 2)
						return n, syscall.ENOSPC
					}
					return do(int(c.Size))
				})}).fillSegments(4)
				synctest.Wait()
				last := l.LastLSN()
				g.shut(t, onSegments(vfs.Remove), nil)
				l.truncateFront(last)
				full.Store(true)
				done := begin(func() error { return c.do(l) })
				pass(time.Second)
				full.Store(false)
				require.Empty(t, done, "it did not wait")
				g.open()
				require.NoError(t, <-done)
				l.fill(3)
				want, err := collect(l.Records(last))
				require.NoError(t, err)
				l.reopen().has(want...)
			})
		})
	}
}

// The space of a removed file is free once nobody reads it any more.
func TestAppendWaitsForTheSpaceOfAFileThatIsRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memfs.NewMem()
		mem.SetLimit(100_000)
		g := newGate(mem)
		l := open(t, Options{FS: g, SegmentSize: small})
		for l.tries(1000) {
		}
		synctest.Wait()
		g.shut(t, onFile(vfs.ReadAt, segment1), nil)
		begin(func() error { return second(l.Read(2, nil)) })
		l.truncateFront(l.Segments()[1].First)
		done := begin(func() error { return second(l.Append(make([]byte, 1000))) })
		require.Empty(t, done, "it did not wait")
		g.open()
		require.NoError(t, <-done)
	})
}

// TestLogGoesOnWhenTheSpaceOfATruncationIsFreeLater than its files are removed, as on btrfs and
// XFS: until then appends find no space, and no call ends the log.
func TestLogGoesOnWhenTheSpaceOfATruncationIsFreeLater(t *testing.T) {
	for kind, use := range map[string]func(*memfs.Mem){
		"in place":        func(*memfs.Mem) {},
		"copies on write": (*memfs.Mem).CopyOnWrite,
		"shared blocks":   (*memfs.Mem).Share,
	} {
		for _, policy := range []SyncPolicy{SyncAlways, SyncInterval, SyncNone} {
			for _, later := range []int{1, 5, 60} {
				t.Run(fmt.Sprint(kind, policy, later), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						mem := memfs.NewMem()
						use(mem)
						mem.FreeLater(later)
						l := open(t, Options{FS: mem, SegmentSize: small, Sync: policy}).fillSegments(4)
						mem.SetLimit(mem.Used() + 40_000)
						for range scale.Pick(t, 2, 5, 5, 5) {
							for l.tries(0) {
							}
							l.truncateFront(l.LastLSN())
							l.untilSpace(4 * later)
						}
						mem.SetLimit(0)
						l.fill(3).exact(l.FirstLSN(), l.LastLSN())
						l.reopen().fill(3)
					})
				})
			}
		}
	}
}

// TestAppendsLeaveTheSpaceThatTruncationsNeed: after a truncation on a full disk, appends take no
// space until FRONT has its spare space again.
func TestAppendsLeaveTheSpaceThatTruncationsNeed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memfs.NewMem()
		mem.CopyOnWrite()
		l := open(t, Options{FS: mem, SegmentSize: small}).fillSegments(4)
		mem.FreeLater(1 << 30)
		mem.SetLimit(mem.Used() + 40_000)
		l.untilFull()
		mem.SetLimit(mem.Used())
		l.truncateFront(l.FirstLSN() + 1)
		mem.SetLimit(mem.Used() + 15<<10)
		for range 20 {
			require.False(t, l.tries(0), "it took what the next truncation needs")
		}
		l.truncateFront(l.FirstLSN() + 1)
		mem.SetLimit(0)
		require.True(t, l.tries(0))
		l.exact(l.FirstLSN(), l.LastLSN())
	})
}

// TestNothingTakesTheSpareSpaceOfFront between the moment when FRONT gives it back and its next
// write. Here the log is making a segment meanwhile, and other programs leave a single free block.
func TestNothingTakesTheSpareSpaceOfFront(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memfs.NewMem()
		mem.CopyOnWrite()
		slow := intercept(mem, func(c vfs.Call) error {
			switch {
			case c.Op == vfs.Create:
				pass(1500 * time.Millisecond) // the second attempt ends between the writes of FRONT
			case onFile(vfs.WriteAt, frontFile)(c):
				pass(2 * time.Second)
			}
			return nil
		})
		l := open(t, Options{FS: slow, SegmentSize: small, Sync: SyncNone}).fill(2)
		mem.SetLimit(mem.Used() - 12<<10)
		l.truncateFront(2)
		l.truncateFront(3)
	})
}

// TestTruncateFrontFindsTheSpaceThatOthersHaveFreed: two truncations have used up the spare space of
// FRONT, and the file system frees its old blocks late. But by now the files of the dropped segments
// are gone.
func TestTruncateFrontFindsTheSpaceThatOthersHaveFreed(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncAlways, SyncNone} {
		synctest.Test(t, func(t *testing.T) {
			mem := memfs.NewMem()
			mem.CopyOnWrite()
			l := open(t, Options{FS: slow(mem, onSegments(vfs.Remove), time.Second), SegmentSize: small, Sync: policy}).fillSegments(8)
			synctest.Wait()
			segments := l.Segments()
			mem.SetLimit(mem.Used())
			mem.FreeLater(1000)
			l.truncateFront(segments[3].First)
			l.truncateFront(segments[3].First + 1)
			mem.FreeLater(0)
			l.truncateFront(segments[4].First)
		})
	}
}

// TestTruncateFrontWithABackupUsesTheFilesKeptForReuse: FRONT has a second link, so the truncation
// needs space for a new one.
func TestTruncateFrontWithABackupUsesTheFilesKeptForReuse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := open(t, Options{SegmentSize: small}).fillSegments(8)
		l.truncateFront(l.Segments()[3].First)
		synctest.Wait()
		require.NoError(t, l.memory().Link(frontFile, "backup"))
		l.spaceLeft(0)
		l.truncateFront(l.Segments()[1].First)
	})
}

// TestOnlyTruncationsOfTheFrontTakeItsSpareSpace, since they free space. After a TruncateBack the
// log also writes FRONT, to name the new segment in it. If that finds no space, the log does not
// try again at once.
func TestOnlyTruncationsOfTheFrontTakeItsSpareSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memfs.NewMem()
		mem.CopyOnWrite()
		faulty := memfs.NewFaulty(mem)
		l := open(t, Options{FS: faulty, SegmentSize: small}).fill(3)
		writes := 0
		faulty.Decide(func(c vfs.Call) (memfs.Fault, bool) {
			front := onFile(vfs.WriteAt, frontFile)(c)
			if front {
				writes++
			}
			return memfs.Fault{Err: syscall.ENOSPC}, front && writes <= 2 // without a sync, then with one
		})
		l.truncateBack(2)
		pass(time.Second)
		l.fill(1)
		require.Equal(t, 2, writes)
		l.truncateFront(2)
		require.Equal(t, 4, writes)
	})
}

// untilSpace appends until that succeeds, after most failures at most.
func (l *testLog) untilSpace(most int) {
	l.t.Helper()
	for range most + 1 {
		if l.tries(0) {
			return
		}
	}
	require.Fail(l.t, "no append has found the space")
}

// TestFullDiskWhereBlocksAreCopied: what is written to bytes that are there takes space, if a copy
// shares them, or always. A full disk ends no log there either, and a truncation works.
func TestFullDiskWhereBlocksAreCopied(t *testing.T) {
	t.Parallel()
	size := scale.Pick[int64](t, 16<<10, 64<<10, 64<<10, 64<<10)
	for _, always := range []bool{false, true} {
		for _, policy := range []SyncPolicy{SyncAlways, SyncInterval, SyncNone} {
			t.Run(fmt.Sprint(always, policy), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { fullDisk(t, always, Options{Sync: policy, SegmentSize: size}) })
			})
		}
	}
}

func fullDisk(t *testing.T, always bool, o Options) {
	mem := memfs.NewMem()
	if always {
		mem.CopyOnWrite()
	}
	mem.Share()
	o.FS = mem
	l := open(t, o).fillSegments(5)
	for round := range 3 {
		mem.Share() // cp --reflink
		pass(time.Second)
		mem.SetLimit(mem.Used())
		l.untilFull()
		last := l.LastLSN()
		l.is(l.FirstLSN(), last)
		l.truncateFront(l.FirstLSN() + 20)
		switch round {
		case 1:
			l.reopen()
		case 2:
			l.dies(mem)
			mem.SetLimit(mem.Used())
			l.openAgain()
		}
		l.is(l.FirstLSN(), last)
		mem.SetLimit(0)
		l.fill(3).exact(l.FirstLSN(), last+3)
		l.fillSegments(5)
	}
}

// TestOutcomeIsUnknownOnlyOfWhatMayBeLeft: a disk that copies on write may be too full to clear
// what a failed write has left. Then the next append takes that back.
func TestOutcomeIsUnknownOnlyOfWhatMayBeLeft(t *testing.T) {
	for _, c := range []struct {
		fails   vfs.Op
		size    int
		unknown bool
	}{{vfs.WriteAt, 100, true}, {vfs.Allocate, 2 * small, false}} {
		t.Run(c.fails.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, f := faultyLog(t, Options{SegmentSize: small})
				l.fill(3)
				require.NoError(t, l.Sync())
				synctest.Wait()
				f.Decide(func(call vfs.Call) (memfs.Fault, bool) {
					return memfs.Fault{Err: syscall.ENOSPC, After: call.Op == vfs.WriteAt}, call.Op == c.fails || call.Op == vfs.Clear
				})
				_, err := l.Append(make([]byte, c.size))
				require.ErrorIs(t, err, syscall.ENOSPC)
				require.Equal(t, c.unknown, errors.Is(err, ErrUnknownOutcome), "%v", err)
				require.Equal(t, !c.unknown, errors.Is(err, ErrNoSpace), "%v", err)
				require.ErrorIs(t, l.Err(), ErrNoSpace)
				require.NotErrorIs(t, l.Err(), ErrUnknownOutcome)
				f.Clear()
				l.fill(3).exact(1, 6)
				l.reopen().is(1, 6)
			})
		})
	}
}

// TestOpenNeedsNoSpaceWhereBlocksAreCopied, though nothing proves the last group of a process that
// died, and so Open would write it again.
func TestOpenNeedsNoSpaceWhereBlocksAreCopied(t *testing.T) {
	mem := memfs.NewMem()
	mem.CopyOnWrite()
	l := open(t, Options{FS: mem}).fill(3)
	l.dies(mem)
	mem.SetLimit(mem.Used())
	l.openAgain().is(1, 3)
}
