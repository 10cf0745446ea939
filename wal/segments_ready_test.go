package wal

import (
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// closedReady returns a closed log with the record "one". Close has left segment 2.
func closedReady(t *testing.T, fsys FS) *testLog {
	l := open(t, Options{FS: fsys, KeepReady: true, SegmentSize: 16 << 10}).append("one")
	l.close()
	return l
}

// saltOf also checks that both copies of the header are equal.
func saltOf(t *testing.T, fsys FS, path string) uint64 {
	t.Helper()
	b := content(t, fsys, path)
	require.True(t, string(b[:2048]) == string(b[2048:4096]), "the copies of the header differ")
	h, err := segment.DecodeHeader(b, path)
	require.NoError(t, err)
	return h.Salt
}

func TestCopiesOfAClosedLogGoOnWithDifferentSalts(t *testing.T) {
	l := closedReady(t, memfs.NewMem())
	salts := map[uint64]bool{saltOf(t, l.memory(), segment2): true}
	for range 2 {
		copied := l.on(l.memory().Clone()).append("two")
		require.Empty(t, copied.Recovery().Removed)
		salts[saltOf(t, copied.memory(), segment2)] = true
	}
	require.Len(t, salts, 3, "two copies share a salt")
}

func TestOpenLeavesALinkedReadySegmentAlone(t *testing.T) {
	mem := memfs.NewMem()
	l := closedReady(t, mem)
	require.NoError(t, mem.Link(segment2, "copy"))
	before := string(content(t, mem, "copy"))
	l.openAgain().append("two").reopen().has("one", "two")
	require.True(t, before == string(content(t, mem, "copy")), "the copy has changed")
}

func TestOpenAndCloseAddNoSegment(t *testing.T) {
	mem := memfs.NewMem()
	l := closedReady(t, mem)
	before := list(t, mem, "log")
	l.opts.Recovery = Paranoid
	l.openAgain().reopen().close()
	require.True(t, l.Recovery().Closed)
	require.Empty(t, l.Recovery().Removed)
	require.Equal(t, before, list(t, mem, "log"))
}

func TestCrashLoopAddsNoSegment(t *testing.T) {
	bubble(t, Options{FS: memfs.NewMem(), KeepReady: true}, func(t *testing.T, l *testLog) {
		l.append("one")
		for range 5 {
			synctest.Wait()
			l = l.killed()
			require.Len(t, l.Segments(), 2)
			require.Len(t, list(t, l.memory(), "log"), 5, "LOCK, FRONT, and a segment that is ready")
		}
		l.append("two").reopen().has("one", "two")
	})
}

func TestCloseLeavesASmallSegmentWithTheNextID(t *testing.T) {
	bubble(t, Options{KeepReady: true}, func(t *testing.T, l *testLog) {
		for range 20 {
			l.append(strings.Repeat("x", 16<<10))
			synctest.Wait()
		}
		next := uint64(l.Stats().Segments + 1)
		l.close()
		require.Equal(t, 128<<10, len(content(t, l.memory(), segment.Path("log", next))))
	})
}

// Close replaces a ready segment in a reused file. Meanwhile a removal sets another file aside.
func TestCloseLeavesASegmentBesideARemoval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memfs.NewMem()
		removal := newGate(mem)
		replacement := newGate(removal)
		l := open(t, Options{FS: replacement, KeepReady: true, SegmentSize: reusing.SegmentSize}).turnOver(5)
		segments := l.Segments()
		ready := segment.Path("log", segments[len(segments)-1].ID+1)
		require.True(t, l.header(ready).Reused())

		removal.shut(t, onFile(vfs.Rename, segments[0].Path), nil)
		l.truncateFront(segments[1].First)
		synctest.Wait()
		require.True(t, removal.held())
		replacement.shut(t, onFile(vfs.Remove, ready), nil)
		closed := begin(l.Close)
		require.True(t, replacement.held())
		removal.open()
		synctest.Wait()
		replacement.open()
		require.NoError(t, <-closed)

		require.Contains(t, list(t, mem, "log"), filepath.Base(ready))
		require.Empty(t, l.spares())
		require.Len(t, l.openAgain().Segments(), len(segments)-1, "Open has begun a segment")
	})
}

func TestReadySegmentTakesAnAppendOnAFullDisk(t *testing.T) {
	mem := memfs.NewMem()
	l := closedReady(t, mem)
	mem.SetLimit(mem.Used())
	l.openAgain().append("two").reopen().has("one", "two")
}

func TestFollowerGoesOnInTheReadySegment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := closedReady(t, memfs.NewMem())
		view := l.view().has("one")
		later()
		l.openAgain().append("two")
		later()
		view.has("one", "two")
	})
}

func TestLostFrontIsRebuiltBesideAReadySegment(t *testing.T) {
	mem := memfs.NewMem()
	l := closedReady(t, mem)
	require.NoError(t, mem.Remove("log/FRONT"))
	cfg := recovery.Config{FS: mem, Dir: "log"}
	repairs, err := recovery.FindRepairs(cfg, 0)
	require.NoError(t, err)
	require.Len(t, repairs, 1)
	require.NoError(t, repairs[0].Apply(cfg, nil))
	l.openAgain().has("one")
}

// An unused segment proves nothing about its name: its writer may have died before it synced the directory.
func TestOpenTakesNoSegmentThatFrontDoesNotName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := memfs.NewCrash(512)
		l := open(t, Options{FS: disk}).append("one")
		l.close()
		l.opts.KeepReady = true
		faulty := memfs.NewFaulty(disk)
		faulty.Set(memfs.Fault{Err: syscall.EIO, Match: on(vfs.SyncDir), At: 1}) // the first is that of the recovery
		require.ErrorIs(t, second(Open("log", &Options{FS: faulty, KeepReady: true})), syscall.EIO)
		require.Contains(t, list(t, disk, "log"), segment.Name(2))

		l = l.on(disk).append("two")
		synctest.Wait()
		require.Equal(t, []string{segment.Name(2)}, l.Recovery().Removed, "its name may not be durable")
		l.crashed().has("one", "two")
	})
}

func TestPowerLossWhileOpenTakesTheReadySegment(t *testing.T) {
	for name, before := range map[string]func(*testLog, *memfs.Crash){
		"after Close":                      func(*testLog, *memfs.Crash) {},
		"after a run without appends":      func(l *testLog, disk *memfs.Crash) { l.on(disk).close() },
		"after a run that died after Open": func(l *testLog, disk *memfs.Crash) { l.on(disk).dies(disk) },
		"with a damaged second copy":       func(l *testLog, disk *memfs.Crash) { change(l.t, disk, segment2, 3000, "rot") },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk := memfs.NewCrash(512)
				l := closedReady(t, disk)
				before(l, disk)
				fsys, syncs := moment(disk, onFile(vfs.Sync, segment2))
				l.on(fsys).append("two")
				_, states := syncs.taken()
				for _, state := range states {
					state.Each(200, 1, func(picks []int) bool {
						opensWithSoundHeaders(t, l, state.Image(picks))
						return true
					})
				}
			})
		})
	}
}

func opensWithSoundHeaders(t *testing.T, l *testLog, image *memfs.Mem) {
	repairs, err := recovery.FindRepairs(recovery.Config{FS: image, Dir: "log"}, 0)
	require.NoError(t, err)
	for _, r := range repairs {
		require.NotEqual(t, segment2, r.Path, "verify would call a crash damage")
	}
	l = l.on(image)
	defer l.close()
	synctest.Wait() // for the trim
	require.Equal(t, "one", string(l.read(1)))
	for _, s := range l.Segments() {
		saltOf(t, image, s.Path)
	}
}

func TestMarkOfAJournalIsDurableDespiteAReadySegment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := memfs.NewCrash(512)
		l := closedReady(t, disk)
		put(t, disk, "log/.mark", "")
		l.on(journaledDirs{disk})
		require.Contains(t, list(t, worst(disk.State()), "log"), ".mark", "the mark is lost")
	})
}

type journaledDirs struct{ FS }

func (j journaledDirs) Lock(name string) (vfs.LockedDir, error) {
	dir, err := j.FS.Lock(name)
	return vfs.JournaledDir{LockedDir: dir}, err
}

// A salvage sets aside all files after the damage. The log must not go on in one of them.
func TestAppendAfterASalvageBesideAReadySegmentIsKept(t *testing.T) {
	closed := closedReady(t, memfs.NewMem()).openAgain().append("two", "three")
	closed.close()
	salvaged := 0
	for _, path := range []string{segment1, segment2, segment.Path("log", 3)} {
		size := min(len(content(t, closed.memory(), path)), segment.HeaderSize+512)
		for off := segment.HeaderSize; off < size; off += 24 {
			mem := closed.memory().Clone()
			change(t, mem, path, int64(off), "damage")
			l := open(t, Options{FS: mem, KeepReady: true, Recovery: PointInTime, ReuseLSNs: true}).append("after")
			salvaged += len(l.Recovery().Corruptions)
			last := l.LastLSN()
			l.close()

			again, err := Open("log", &Options{FS: mem})
			require.NoError(t, err, "the append is lost after damage to %s at %d", path, off)
			require.Equal(t, "after", string(first(again.Read(last, nil))))
			require.NoError(t, again.Close())
		}
	}
	require.Positive(t, salvaged)
}

// An older release leaves such a header, if it recovers a crash during the first sync of the segment.
func TestCopyOfAHeaderWithTheOldSaltIsRepaired(t *testing.T) {
	mem := memfs.NewMem()
	l := closedReady(t, mem)
	old := string(content(t, mem, segment2)[:2048])
	l.openAgain().append("two").close()
	salt := saltOf(t, mem, segment2)

	staleFirst := mem.Clone()
	change(t, staleFirst, segment2, 0, old)
	repairs, err := recovery.FindRepairs(recovery.Config{FS: staleFirst, Dir: "log"}, 0)
	require.NoError(t, err)
	require.Zero(t, len(repairs), "a repair would destroy the only right salt")

	change(t, mem, segment2, 2048, old)
	cfg := recovery.Config{FS: mem, Dir: "log"}
	repairs, err = recovery.FindRepairs(cfg, 0)
	require.NoError(t, err)
	require.Len(t, repairs, 1, "the old salt goes unnoticed")
	require.NoError(t, repairs[0].Apply(cfg, func(string, int64, []byte) error { return nil }))
	require.Equal(t, salt, saltOf(t, mem, segment2))
}

// Open replaces a linked segment, and Close a large one. The new file has the id of the old one.
func TestFollowerGoesOnInAReplacedReadySegment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memfs.NewMem()
		l := closedReady(t, mem)
		view := l.view().has("one")
		later()
		require.NoError(t, mem.Link(segment2, "copy"))
		l.openAgain().append("two")
		later()
		require.Contains(t, string(content(t, mem, segment2)), "two")
		view.has("one", "two")
	})
}
