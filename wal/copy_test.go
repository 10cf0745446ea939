package wal

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// cp copies files to dir, and syncs nothing. Without names it copies all.
func cp(t testing.TB, fsys FS, from, dir string, names ...string) {
	t.Helper()
	if names == nil {
		names = list(t, fsys, from)
	}
	_ = fsys.Mkdir(filepath.Dir(dir)) // either may exist
	_ = fsys.Mkdir(dir)
	for _, name := range names {
		data := content(t, fsys, filepath.Join(from, name))
		_ = fsys.Remove(filepath.Join(dir, name))
		file, err := fsys.Create(filepath.Join(dir, name))
		require.NoError(t, err)
		require.NoError(t, second(file.WriteAt(data, 0)))
		require.NoError(t, file.Close())
	}
}

// quarantined returns the content of the files in dir that were set aside.
func quarantined(t testing.TB, fsys FS, dir string) backup {
	all := filesOf(t, fsys, dir)
	maps.DeleteFunc(all, func(name, _ string) bool { return filepath.Ext(name) != segment.QuarantinedExt })
	return all
}

// hasAside checks that a file that was set aside has the text.
func hasAside(t testing.TB, fsys FS, dir, text string) {
	t.Helper()
	has := func(data string) bool { return strings.Contains(data, text) }
	require.True(t, slices.ContainsFunc(slices.Collect(maps.Values(quarantined(t, fsys, dir))), has), "nothing that was set aside has %q", text)
}

// backUpBeside makes a checkpoint as walctl does, so it may end within a segment.
func (l *testLog) backUpBeside(dir string) {
	l.t.Helper()
	require.NoError(l.t, second(l.view().Checkpoint(dir)))
}

func TestFirstOpenMakesACopyDurable(t *testing.T) {
	t.Parallel()
	disk := memfs.NewCrash(512)
	l := open(t, Options{FS: disk, SegmentSize: small}).fillSegments(3)
	want := l.checkpoint("copy")
	l.close()
	put(t, disk, "copy/snapshot", "of the owner")
	cp(t, disk, "copy", "new/log")
	require.NoError(t, disk.Mkdir("new/log/lost+found"))

	restored := openAt(t, "new/log", Options{FS: disk})
	require.True(t, restored.Recovery().Copy)
	left := worst(disk.State())
	require.Contains(t, list(t, left, "."), "new", "the copy is not durable")
	require.Equal(t, "of the owner", string(content(t, left, "new/log/snapshot")), "the copy is not durable")
	require.Equal(t, want, viewAt(t, left, "new/log", Options{}))

	restored.close()
	again := openAt(t, "new/log", Options{FS: intercept(disk, func(c vfs.Call) error {
		require.NotContains(t, c.Name, "snapshot", "only the first Open syncs all files")
		return nil
	})})
	require.False(t, again.Recovery().Copy)
}

func TestCopyThatCannotBeSyncedStaysACopy(t *testing.T) {
	t.Parallel()
	l := open(t, Options{SegmentSize: small}).fillSegments(3)
	want := l.checkpoint("copy")
	cp(t, l.fs, "copy", "new")
	_, err := Open("new", &Options{FS: intercept(l.fs, func(c vfs.Call) error {
		if onSegments(vfs.Sync)(c) {
			return syscall.EIO
		}
		return nil
	})})
	failsWith(t, err, syscall.EIO, "restore it again")
	l.isCheckpoint("new", want)
}

// laterWork is what a log does after its backup. Each has the text "newer".
var laterWork = map[string]func(l *testLog){
	"records":                   func(l *testLog) { l.append("newer") },
	"records in later segments": func(l *testLog) { l.moreSegments(3); l.append("newer") },
	"a meta":                    func(l *testLog) { l.setMeta("newer") },
	"a meta after a restart":    func(l *testLog) { l.reopen().setMeta("newer") },
	"a truncation":              func(l *testLog) { l.truncateBack(3); l.append("newer") },
}

func TestFrontOfABackupLosesNothingNewer(t *testing.T) {
	t.Parallel()
	for name, work := range laterWork {
		for way, wrap := range how {
			for _, beside := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s, %s, beside: %v", name, way, beside), func(t *testing.T) {
					l := open(t, Options{FS: wrap(memfs.NewMem()), SegmentSize: small}).fill(5)
					l.setMeta("older")
					if beside {
						l.backUpBeside("copy")
					} else {
						l.checkpoint("copy")
					}
					work(l)
					l.close()
					cp(t, l.fs, "copy", "log", segment.FrontName)
					require.Equal(t, viewAt(t, l.fs, "copy", Options{ReadOnly: true}), viewAt(t, l.fs, "log", Options{}))

					again := openAt(t, "log", Options{FS: l.fs, SegmentSize: small})
					again.reset(100) // the log drops all its own files
					again.moreSegments(4)
					again.close()
					hasAside(t, l.fs, "log", "newer")
				})
			}
		}
	}
}

func TestEachModeSetsTheSurplusAside(t *testing.T) {
	t.Parallel()
	for _, o := range []Options{{Recovery: PointInTime, ReuseLSNs: true}, {PassDamage: true}} {
		l := open(t, Options{FS: withoutLinks(memfs.NewMem()), SegmentSize: small}).append("first", "to be damaged", "third")
		l.checkpoint("copy")
		l.append("newer").close()
		cp(t, l.fs, "copy", "log", segment.FrontName)
		rot(t, l.fs, segment1, "to be damaged")
		o.FS = l.fs
		openAt(t, "log", o).close()
		hasAside(t, l.fs, "log", "newer")
	}
}

func TestBackupOverAnotherLogDeletesNoneOfItsRecords(t *testing.T) {
	t.Parallel()
	l := open(t, Options{SegmentSize: small}).fillSegments(4)
	l.truncateFront(l.LastLSN())
	l.checkpoint("copy")
	openAt(t, "other", Options{FS: l.fs, SegmentSize: small}).append("of the other log").close()
	cp(t, l.fs, "copy", "other")
	openAt(t, "other", Options{FS: l.fs}).close()
	hasAside(t, l.fs, "other", "of the other log")
}

func TestSecondRestoreOverwritesNothingThatWasSetAside(t *testing.T) {
	t.Parallel()
	l := open(t, Options{SegmentSize: small}).fill(5)
	l.checkpoint("copy")
	l.append("of the first life").close()
	cp(t, l.fs, "log", "first life")
	change(t, l.fs, "first life/"+segment.Name(2), 1<<20, "differs")
	for _, from := range []string{"log", "first life"} {
		cp(t, l.fs, from, "log", segment.Name(2))
		cp(t, l.fs, "copy", "log", segment.FrontName)
		openAt(t, "log", Options{FS: l.fs}).close()
	}
	names := slices.Sorted(maps.Keys(quarantined(t, l.fs, "log")))
	require.Subset(t, names, []string{segment.Name(2) + ".quarantined", segment.Name(2) + ".2.quarantined"})
}

func TestUnreadableSurplusIsSetAside(t *testing.T) {
	t.Parallel()
	l := open(t, Options{SegmentSize: small}).fill(5)
	l.checkpoint("copy")
	l.append("newer").close()
	cp(t, l.fs, "copy", "log", segment.FrontName)
	openAt(t, "log", Options{FS: intercept(l.fs, func(c vfs.Call) error {
		if c.Op == vfs.ReadAt && filepath.Base(c.Name) == segment.Name(2) {
			return syscall.EIO
		}
		return nil
	})}).close()
	hasAside(t, l.fs, "log", "newer")
}

// After each crash, the files that are set aside in the end are those of an Open without a crash, and
// no more. The segment that an interrupted Open has begun is no surplus.
func TestCrashWhileTheSurplusIsSetAside(t *testing.T) {
	t.Parallel()
	for way, wrap := range how {
		t.Run(way, func(t *testing.T) {
			l := open(t, Options{SegmentSize: small}).fill(5)
			l.setMeta("older")
			l.backUpBeside("copy")
			l.append("in the same segment")
			l.opts.KeepReady = true
			l.reopen().truncateBack(6) // begins a segment without records
			l.reopen().append("newer").close()
			cp(t, l.fs, "copy", "log", segment.FrontName)
			finish := func(fsys FS) backup {
				openAt(t, "log", Options{FS: wrap(fsys), SegmentSize: small}).close()
				return quarantined(t, fsys, "log")
			}
			want := finish(l.memory().Clone())
			require.Len(t, want, 3)
			crashes(t, memfs.NewCrashFrom(l.memory().Clone(), 512), scale.Pick(t, 8, 10, 200, 2000), func(fsys FS, _ func()) { finish(fsys) },
				func(img *memfs.Mem, _ bool) {
					require.True(t, maps.Equal(want, finish(img)), "other files are set aside: %v", list(t, img, "log"))
				})
		})
	}
}

func TestWholeCheckpointHasNoSurplus(t *testing.T) {
	t.Parallel()
	l := open(t, Options{SegmentSize: small}).fillSegments(2)
	l.setMeta("m")
	l.checkpoint("copy")
	l.reopen().fill(1).close() // its mark follows the end of a backup beside it
	l.openAgain().backUpBeside("beside")
	l.close()
	cp(t, l.fs, "beside", "log", segment.FrontName)
	for _, dir := range []string{"copy", "beside", "log"} {
		p, err := recovery.Examine(recovery.Config{FS: l.fs, Dir: dir, Full: true})
		require.NoError(t, err)
		require.Empty(t, p.Surplus, dir)
	}
}
