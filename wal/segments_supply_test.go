package wal

import (
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/supply"
)

// made is a segment as it was made: how large, and in how many pieces of zeros.
type made struct{ kib, pieces int64 }

// openMaking opens a log where zeros are of use, and a piece of them takes so long, and
// returns what notes, in order, which segments are made.
func openMaking(t *testing.T, o Options, piece time.Duration) (*testLog, func() []made) {
	var mu sync.Mutex
	var list []made
	m := memfs.NewMem()
	m.UseZeros()
	o.FS = intercept(m, func(c vfs.Call) error {
		mu.Lock()
		switch {
		case c.Op == vfs.Allocate && isTemp(c):
			list = append(list, made{kib: c.Size >> 10})
		case c.Op == vfs.Zero:
			list[len(list)-1].pieces++
		}
		mu.Unlock()
		if c.Op == vfs.Zero {
			pass(piece)
		}
		return nil
	})
	return open(t, o), func() []made {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(list)
	}
}

// TestSegmentsGrow from one that takes little space to Options.SegmentSize, and are
// written with zeros, a piece at a time, if what is synced at once is small.
func TestSegmentsGrow(t *testing.T) {
	for what, c := range map[string]struct {
		o    Options
		size int // of each record
		want []made
	}{
		"small syncs":    {Options{SegmentSize: 10 << 20}, 8 << 10, []made{{128, 0}, {1024, 4}, {2048, 8}, {4096, 16}, {8192, 32}, {10240, 40}, {10240, 40}}},
		"large syncs":    {Options{SegmentSize: 40 << 20}, 1 << 20, []made{{2048, 0}, {4096, 0}, {4096, 0}, {8192, 0}}},
		"medium syncs":   {Options{SegmentSize: 10 << 20}, 48 << 10, []made{{128, 0}, {1024, 4}, {2048, 8}, {2304, 9}, {2560, 10}}},
		"no syncs":       {Options{SegmentSize: 10 << 20, Sync: SyncNone}, 8 << 10, []made{{128, 0}, {1024, 0}, {2048, 0}, {4096, 0}, {8192, 0}, {10240, 0}}},
		"small segments": {Options{SegmentSize: 100 << 10}, 8 << 10, []made{{100, 0}, {100, 1}, {100, 1}}},
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, list := openMaking(t, c.o, 0)
				for len(list()) < len(c.want) {
					require.NoError(t, second(l.Append(make([]byte, c.size))))
					pass(100 * time.Millisecond)
				}
				pass(time.Second)
				got := list()
				if what == "large syncs" {
					for i := range got {
						got[i].kib &^= 1023 // and room for the header of the first record, twice
					}
				}
				require.Equal(t, c.want, got[:len(c.want)])
			})
		})
	}
}

// TestUrgentZerosBeginWithTheSegment, unless a truncation may bring a file to reuse.
func TestUrgentZerosBeginWithTheSegment(t *testing.T) {
	for _, c := range []struct {
		size             int
		truncated, ready bool
	}{{size: 32 << 10, ready: true}, {size: 32 << 10, truncated: true}, {size: 1 << 10}} {
		synctest.Test(t, func(t *testing.T) {
			l, _ := openMaking(t, Options{SegmentSize: 2 << 20, FirstSegmentSize: 2 << 20}, 0)
			l.append("one", "two")
			if c.truncated {
				l.truncateFront(2)
			}
			for range 16 {
				require.NoError(t, second(l.Append(make([]byte, c.size))))
			}
			pass(time.Second)
			require.Equal(t, c.ready, l.nextIsReady(), "%+v", c)
		})
	}
}

// TestSegmentThatIsWaitedForIsNotWrittenToItsEnd appends without a pause, so that the next
// segment is needed before it is written with zeros: an append waits for one piece.
func TestSegmentThatIsWaitedForIsNotWrittenToItsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const piece = time.Millisecond
		l, list := openMaking(t, Options{SegmentSize: 10 << 20}, piece)
		l.append("the first segment has no zeros")
		began := time.Now()
		for len(l.Segments()) < 3 {
			require.NoError(t, second(l.Append(make([]byte, 8<<10))))
		}
		require.Equal(t, 2*piece, time.Since(began))
		require.Equal(t, []made{{128, 0}, {1024, 1}, {2048, 1}}, list())
	})
}

// TestPreparationDelaysNoRemoval: a log stands still while its next segment is written
// with zeros, a piece an hour, and drops others.
func TestPreparationDelaysNoRemoval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := openMaking(t, Options{SegmentSize: 16 << 10, firstSegment: 8 << 10}, time.Hour)
		l.append("one", "two", half)
		require.NoError(t, l.Rotate())
		l.append("three", half)
		synctest.Wait()
		require.False(t, l.nextIsReady())
		began := time.Now()
		oldest := l.Segments()[0].Path
		require.NoError(t, l.TruncateFront(l.LastLSN()))
		synctest.Wait()
		require.ErrorIs(t, second(l.fs.Open(oldest, vfs.ReadOnly)), fs.ErrNotExist)
		require.Zero(t, time.Since(began))
	})
}

// TestSegmentThatIsGoneIsNotSealed: removals, which take turns with the seals, may come
// before its own.
func TestSegmentThatIsGoneIsNotSealed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGate(memfs.NewMem())
		var out lines
		l := open(t, Options{FS: g, Logger: out.logger()}).fill(1)
		g.shut(t, onFile(vfs.WriteAt, segment1), nil) // its seal
		l.moreSegments(3)
		require.NoError(t, l.TruncateBack(1))
		g.open()
		synctest.Wait()
		require.True(t, l.Segments()[0].Sealed)
		l.close()
		require.NotContains(t, out.String(), "WARN")
	})
}

// TestSegmentsGrowAsTheyAreFilled, and not with each that is begun.
func TestSegmentsGrowAsTheyAreFilled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, list := openMaking(t, Options{SegmentSize: DefaultSegmentSize}, 0)
		for range 6 {
			l.append("one", "more")
			require.NoError(t, l.TruncateBack(l.LastLSN()-1))
		}
		for _, m := range list() {
			require.EqualValues(t, firstSegment>>10, m.kib)
		}
	})
}

// TestFailedSyncOfANewSegmentIsNotTriedAgain with a smaller one, even if it failed for want
// of space: it is not known what the disk has.
func TestFailedSyncOfANewSegmentIsNotTriedAgain(t *testing.T) {
	for what, match := range map[string]func(vfs.Call) bool{
		"file":      func(c vfs.Call) bool { return c.Op == vfs.Sync && isTemp(c) },
		"directory": func(c vfs.Call) bool { return c.Op == vfs.SyncDir },
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				faulty := memfs.NewFaulty(memfs.NewMem())
				trace := memfs.NewTrace(faulty)
				l := open(t, Options{FS: trace, SegmentSize: 16 << 10, firstSegment: 8 << 10})
				l.append("one")
				synctest.Wait() // the next one is ready
				trace.Take()
				faulty.Set(memfs.Fault{Match: match, Err: syscall.ENOSPC})
				l.append(string(make([]byte, 9000)))
				synctest.Wait() // another was to be made
				require.ErrorIs(t, second(l.Append(make([]byte, 9000))), ErrFailed)
				require.Equal(t, 1, strings.Count(trace.Take(), "create "))
				require.ErrorIs(t, second(l.Append(nil)), ErrFailed)
			})
		})
	}
}

// TestSpaceOfASegmentThatIsTooSmallIsGivenBack: one is ready, and the disk has not the
// space to make it large enough.
func TestSpaceOfASegmentThatIsTooSmallIsGivenBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := memfs.NewMem()
		l := open(t, Options{FS: m, SegmentSize: 64 << 10, firstSegment: 8 << 10})
		l.append("one", half[:3000])
		synctest.Wait() // the next one is ready
		used := m.Used()
		m.SetLimit(used + 5000)
		require.ErrorIs(t, second(l.Append(make([]byte, 100_000))), ErrNoSpace)
		require.LessOrEqual(t, m.Used(), used)
		l.append(half)
		require.EqualValues(t, 3, l.LastLSN())
	})
}

// TestSegmentThatCannotBeEnlargedIsNotUsed if the disk has said more than that it is full.
func TestSegmentThatCannotBeEnlargedIsNotUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		faulty := memfs.NewFaulty(memfs.NewMem())
		l := open(t, Options{FS: faulty, SegmentSize: 64 << 10, firstSegment: 8 << 10})
		l.append("one", half[:3000])
		synctest.Wait() // the next one is ready
		faulty.Set(memfs.Fault{Match: onFile(vfs.Allocate, segment2), Err: syscall.EIO})
		require.ErrorIs(t, second(l.Append(make([]byte, 100_000))), syscall.EIO)
		require.ErrorIs(t, second(faulty.Open(segment2, vfs.ReadOnly)), fs.ErrNotExist)
		l.append("two")
		require.EqualValues(t, 3, l.LastLSN())
		require.Greater(t, l.Segments()[1].ID, uint64(2))
	})
}

// TestFilesThatCannotBeRemovedDoNotPileUp in a directory that permits neither to rename nor to
// remove a file: each would keep its space.
func TestFilesThatCannotBeRemovedDoNotPileUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, f := faultyLog(t, Options{SegmentSize: small})
		f.Set(memfs.Fault{Sticky: true, Err: syscall.EPERM, Match: func(c vfs.Call) bool { return c.Op == vfs.Rename || c.Op == vfs.Remove }})
		left := func() (n int) {
			synctest.Wait() // the next segment has such a name while it is made
			names := list(t, l.fs, l.dir)
			for _, name := range names {
				if filepath.Ext(name) == segment.TempExt {
					n++
				}
			}
			return n
		}
		for range 10 {
			require.ErrorIs(t, second(l.Append(make([]byte, 2*small))), ErrNotReady)
		}
		require.Equal(t, 1, left(), "it should have one")
		f.Clear()
		require.NoError(t, second(l.Append(make([]byte, 2*small))))
		require.Zero(t, left())
	})
}

// TestCloseLeavesSlowRemovalsToTheNextOpen: an embedder has little time to stop.
func TestCloseLeavesSlowRemovalsToTheNextOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memfs.NewMem()
		l := open(t, Options{SegmentSize: small, FS: intercept(mem, func(c vfs.Call) error {
			if c.Op == vfs.Remove {
				pass(100 * time.Millisecond)
			}
			return nil
		})}).fillSegments(100)
		last := l.LastLSN()
		l.truncateFront(last)
		began := time.Now()
		l.close()
		require.Less(t, time.Since(began), 2*supply.CloseFor)
		names := list(t, mem, l.dir)
		require.Greater(t, len(names), 50)
		l.openAgain().exact(last, last)
		require.Less(t, len(list(t, mem, l.dir)), 10)
	})
}

// TestSegmentsWaitForTheirSealInABoundedNumber: each has an index.
func TestSegmentsWaitForTheirSealInABoundedNumber(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGate(memfs.NewMem())
		l := open(t, Options{SegmentSize: small, FS: g})
		g.shut(t, on(vfs.Truncate), nil) // a seal ends with it
		done := begin(func() (err error) {
			for n := 0; n < 20 && err == nil; n++ {
				_, err = l.Append(make([]byte, small/2))
			}
			return err
		})
		waiting := 0
		for _, s := range l.segments() {
			if !s.Sealed.Load() {
				waiting++
			}
		}
		g.open()
		require.NoError(t, <-done)
		require.Equal(t, maxSeals+2, waiting, "one is being sealed, and one is active")
	})
}

// TestCloseWaitsForTheBackgroundAndNoLonger: what is sealed when the log is closed is
// sealed in full, and then Close goes on.
func TestCloseWaitsForTheBackgroundAndNoLonger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGate(memfs.NewMem())
		l := open(t, Options{SegmentSize: small, FS: g})
		g.shut(t, onFile(vfs.Truncate, segment1), nil) // the last step of its seal
		l.fillSegments(2)
		closed := begin(l.Close)
		require.Empty(t, closed)
		g.open()
		require.NoError(t, <-closed)
		require.True(t, l.openAgain().Segments()[0].Sealed)
	})
}

func TestKeepReadyHasTheSegmentForATruncation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := memfs.NewMem()
		l := open(t, Options{FS: fsys, KeepReady: true})
		l.append("one", "two", "three", "four")
		for _, truncate := range []func(*Batch){func(b *Batch) { b.TruncateBack(3) }, func(b *Batch) { b.TruncateAll(9) }} {
			pass(time.Second)
			names, err := fsys.List(filepath.Dir(l.Segments()[0].Path))
			require.NoError(t, err)
			var b Batch
			truncate(&b)
			b.Add([]byte("new"))
			require.NoError(t, second(l.AppendBatch(&b)))
			all := l.Segments()
			require.Contains(t, names, filepath.Base(all[len(all)-1].Path), "the segment was not ready")
		}
	})
}

func TestKeepReadyLetsSegmentsGrow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := open(t, Options{FS: memfs.NewMem(), KeepReady: true, SegmentSize: 4 << 20})
		for range 1000 {
			l.append(strings.Repeat("x", 8<<10))
			synctest.Wait()
		}
		require.Equal(t, 6, l.Stats().Segments, "two of 128 KiB, two of 1 MiB, then 2 and 4 MiB")
	})
}
