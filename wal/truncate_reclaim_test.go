package wal

import (
	"context"
	"errors"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/chain"
)

// eachRun calls f with a log of 3 MB and a meta: as it was written, after Close and Open, and after a kill.
func eachRun(t *testing.T, opts Options, f func(t *testing.T, l *testLog)) {
	runs := map[string]func(*testLog) *testLog{"same": func(l *testLog) *testLog { return l }, "closed": (*testLog).reopen, "killed": (*testLog).killed}
	for name, next := range runs {
		for mode, change := range map[string]func(*Options){
			"plain":   func(*Options) {},
			"ready":   func(o *Options) { o.KeepReady = true },
			"relaxed": func(o *Options) { o.Sync = SyncNone },
		} {
			t.Run(name+"/"+mode, func(t *testing.T) {
				o := opts
				o.SegmentSize = 8 << 20
				change(&o)
				bubble(t, o, func(t *testing.T, l *testLog) {
					l.setMeta("meta")
					for range 30 {
						l.append(strings.Repeat("r", 100<<10))
					}
					require.NoError(t, l.Sync())
					l.settle()
					f(t, next(l))
				})
			})
		}
	}
}

func (l *testLog) reclaim() {
	l.t.Helper()
	require.NoError(l.t, l.Reclaim(context.Background()))
}

// takesAtMost checks the sizes of the log's files.
func (l *testLog) takesAtMost(bytes int) {
	l.t.Helper()
	sum := 0
	for _, content := range l.files() {
		sum += len(content)
	}
	require.LessOrEqual(l.t, sum, bytes, "%v", list(l.t, l.fs, l.dir))
}

// emptied is the most bytes of a log with FRONT, a small segment, and a small one that is ready. Each has less than 256 KiB.
const emptied = 530 << 10

func TestReclaimFreesAnEmptiedLog(t *testing.T) {
	eachRun(t, Options{}, func(t *testing.T, l *testLog) {
		l.truncateFront(31)
		l.reclaim()
		l.takesAtMost(emptied)
		l = l.is(31, 30).append("next").reopen().has("next")
		require.Equal(t, "meta", string(l.Meta()))
	})
}

func TestReclaimFreesALogWithALargeFirstSegment(t *testing.T) {
	eachRun(t, Options{FirstSegmentSize: 8 << 20}, func(t *testing.T, l *testLog) {
		l.truncateFront(31)
		l.reclaim()
		l.takesAtMost(emptied)
		l.append("next")
		l.settleFront()
		l.settle()
		l.takesAtMost(emptied)
		l.reopen().has("next")
	})
}

func TestRotateAndTruncateFrontFreeTheNewestSegment(t *testing.T) {
	eachRun(t, Options{}, func(t *testing.T, l *testLog) {
		require.NoError(t, l.Rotate())
		l.truncateFront(31)
		l.close()
		l.takesAtMost(emptied)
	})
}

func TestReclaimKeepsHeldRecords(t *testing.T) {
	eachRun(t, Options{}, func(t *testing.T, l *testLog) {
		l.hold("sender", 30)
		l.truncateFront(31)
		l.reclaim()
		require.Len(t, l.reopen().is(30, 30).read(30), 100<<10)
	})
}

func TestReclaimKeepsWhatAnArchiveLacks(t *testing.T) {
	eachRun(t, Options{}, func(t *testing.T, l *testLog) {
		oldest, keep := l.Segments()[0].ID, chain.NewSegmentHold("archive")
		l.chain.Holds.Add(keep)
		l.truncateFront(31)
		l.reclaim()
		require.Equal(t, oldest, l.Segments()[0].ID)
		l.chain.Holds.Remove(keep)
		l.reclaim()
		l.settle() // the file HOLDS goes in the background
		l.takesAtMost(emptied)
	})
}

func TestReclaimWorksBelowKeepFree(t *testing.T) {
	eachRun(t, Options{KeepFree: 1 << 20}, func(t *testing.T, l *testLog) {
		l.spaceLeft(16 << 10)
		l.truncateFront(31)
		l.reclaim()
		l.takesAtMost(emptied)
		l.append("fits again")
	})
}

func TestReclaimFreesADiskThatTheLogHasFilled(t *testing.T) {
	eachRun(t, Options{}, func(t *testing.T, l *testLog) {
		l.spaceLeft(1 << 20)
		for size := 64 << 10; size > 0; size /= 4 {
			for l.tries(size) && l.Sync() == nil {
			}
		}
		l.spaceLeft(0)
		l.truncateFront(l.LastLSN() + 1)
		l.reclaim()
		l.takesAtMost(emptied)
	})
}

func TestReclaimOfTheOnlySegmentNeeds8KiB(t *testing.T) {
	l := open(t, Options{FS: memfs.NewMem()}).append(strings.Repeat("r", 1<<20)).reopen()
	l.spaceLeft(0)
	l.truncateFront(2)
	require.ErrorIs(t, l.Reclaim(t.Context()), ErrNoSpace)
	l.spaceLeft(8 << 10)
	l.reclaim()
	l.takesAtMost(emptied)
}

func TestReclaimTakesTheReadySegmentIfNoOtherFits(t *testing.T) {
	bubble(t, Options{FS: memfs.NewMem(), FirstSegmentSize: 8 << 10}, func(t *testing.T, l *testLog) {
		l.append(strings.Repeat("r", 30<<10))
		l.settle()
		require.Greater(t, len(content(t, l.fs, segment2)), 32<<10)
		l.memory().SetLimit(1) // another program takes all space that is freed
		l.truncateFront(2)
		l.reclaim()
		require.Len(t, l.Segments(), 1)
		require.NotEqual(t, segment1, l.Segments()[0].Path)
	})
}

func TestReclaimDropsEachBadSector(t *testing.T) {
	closed := open(t, Options{FS: memfs.NewMem(), SegmentSize: 16 << 10})
	closed.setMeta("meta")
	for range 20 {
		closed.append(strings.Repeat("r", 2000))
	}
	closed.close()
	opened := 0
	for name, data := range closed.files() {
		for page := int64(0); page < int64(len(data)) && strings.HasSuffix(name, segment.Ext); page += 4096 {
			mem := closed.memory().Clone()
			l, err := Open("log", &Options{FS: intercept(mem, func(c vfs.Call) error {
				if c.Op == vfs.ReadAt && strings.HasSuffix(c.Name, name) && c.Off < page+4096 && page < c.Off+c.Size {
					return syscall.EIO
				}
				return nil
			})})
			if errors.Is(err, ErrUnreadable) {
				continue
			}
			opened++
			require.NoError(t, err)
			require.NoError(t, errors.Join(l.TruncateFront(21), l.Reclaim(t.Context()), l.Close()), "%s at %d", name, page)
			require.NotContains(t, filesOf(t, mem, "log"), name, "at %d", page)
			require.Equal(t, "meta", string(closed.on(mem).is(21, 20).Meta()))
		}
	}
	require.Greater(t, opened, 10)
}

// A program may find after Open that it has the wrong keys.
func TestReclaimMakesNoNewKeyNeeded(t *testing.T) {
	l := open(t, Options{Codec: encrypting(t, 1)}).fill(3)
	l.setMeta("meta")
	l = l.with(encrypting(t, 1, 2))
	l.truncateFront(4)
	l.reclaim()
	require.NotEqual(t, segment1, l.Segments()[0].Path)
	require.Equal(t, "meta", string(l.with(encrypting(t, 1)).Meta()))
}

func TestReclaimDoesNotWaitForACheckpoint(t *testing.T) {
	l := open(t, Options{FS: memfs.NewMem()}).append("one")
	end := l.tail.Supply().PauseRemovals()
	defer end()
	l.truncateFront(2)
	l.reclaim()
	require.Contains(t, list(t, l.fs, "log"), segment.Name(1))
}

func TestContextEndsTheWaitOfReclaim(t *testing.T) {
	bubble(t, Options{FS: slow(memfs.NewMem(), on(vfs.Remove), time.Hour), Sync: SyncNone}, func(t *testing.T, l *testLog) {
		require.NoError(t, l.append("one").Sync())
		l.truncateFront(2)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		require.ErrorIs(t, l.Reclaim(ctx), context.DeadlineExceeded)
		pass(2 * time.Hour)
		require.NotContains(t, list(t, l.fs, "log"), segment.Name(1))
	})
}

func TestReclaimWritesNothingIfThereIsNoSpaceToGain(t *testing.T) {
	for _, ready := range []bool{false, true} {
		trace := memfs.NewTrace(memfs.NewMem())
		trace.Except(vfs.Close)
		bubble(t, Options{FS: trace, KeepReady: ready}, func(t *testing.T, l *testLog) {
			idle := func() {
				t.Helper()
				l.settleFront()
				l.settle()
				trace.Take()
				l.reclaim()
				l.settle()
				require.Empty(t, trace.Take())
			}
			idle()
			l = l.append("one").reopen()
			idle()
			l.truncateFront(2)
			l.reclaim()
			idle()
			l = l.reopen()
			idle()
		})
	}
}

func TestReclaimRefuses(t *testing.T) {
	l := open(t, Options{FS: memfs.NewMem()}).append("one")
	l.truncateFront(2)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	require.ErrorIs(t, l.Reclaim(ended), context.Canceled)
	require.ErrorIs(t, l.view().Reclaim(t.Context()), ErrReadOnly)
	require.ErrorIs(t, owner.Lend(l.Log, ErrOwned).Reclaim(t.Context()), ErrOwned)
	require.Len(t, l.Segments(), 1)
	l.close()
	require.ErrorIs(t, l.Reclaim(t.Context()), ErrClosed)
}
