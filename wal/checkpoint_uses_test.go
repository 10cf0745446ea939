package wal

import (
	"io/fs"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/view"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/viewer"
)

// filesIn returns the content of each file in dir.
func filesIn(t testing.TB, fsys FS, dir string) map[string]string {
	t.Helper()
	names, err := fsys.List(dir)
	require.NoError(t, err)
	files := map[string]string{}
	for _, name := range names {
		file, err := fsys.Open(filepath.Join(dir, name), vfs.ReadOnly)
		require.NoError(t, err)
		info, err := file.Stat()
		require.NoError(t, err)
		data := make([]byte, info.Size)
		if info.Size > 0 {
			require.NoError(t, second(file.ReadAt(data, 0)))
		}
		require.NoError(t, file.Close())
		files[name] = string(data)
	}
	return files
}

// duringCheckpoint calls do while a Checkpoint is about to get its first segment, and then lets it
// go on.
func duringCheckpoint(t *testing.T, o Options, do func(l *testLog, mem *memfs.Mem)) {
	for name, wrap := range how {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mem := memfs.NewMem()
				g := newGate(wrap(mem))
				o.FS, o.SegmentSize = g, small
				l := open(t, o).fillSegments(6)
				l.setMeta("m")
				want, err := viewOf(l.Log)
				require.NoError(t, err)
				g.shut(t, func(c vfs.Call) bool { return c.Op == vfs.Link }, nil)
				done := begin(func() error { return second(l.Checkpoint("copy")) })
				require.Empty(t, done)
				do(l, mem)
				synctest.Wait()
				require.Empty(t, done)
				g.open()
				require.NoError(t, <-done)
				l.isCheckpoint("copy", want)
			})
		})
	}
}

func TestTruncateFrontDoesNotWaitForACheckpoint(t *testing.T) {
	duringCheckpoint(t, Options{}, func(l *testLog, mem *memfs.Mem) {
		before := mem.Used()
		l.truncateFront(l.LastLSN())
		l.is(l.LastLSN(), l.LastLSN())
		synctest.Wait()
		require.GreaterOrEqual(t, mem.Used(), before, "the files are still there")
		l.fill(200).is(l.FirstLSN(), l.LastLSN())
	})
}

func TestCheckpointBesideTruncateBackAndReset(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncAlways, SyncNone} {
		duringCheckpoint(t, Options{Sync: policy}, func(l *testLog, _ *memfs.Mem) {
			last := l.LastLSN()
			l.truncateBack(last - 3)
			l.fill(10)
			l.truncateBack(20)
			l.fill(100)
			l.reset(5)
			l.fill(100).is(5, 104)
		})
	}
}

func TestCloseEndsACheckpoint(t *testing.T) {
	for _, op := range []vfs.Op{vfs.Link, vfs.WriteAt, vfs.Sync} {
		synctest.Test(t, func(t *testing.T) {
			g := newGate(withoutLinks(memfs.NewMem()))
			l := open(t, Options{FS: g, SegmentSize: small}).fillSegments(6)
			old := l.checkpoint("copy")
			l.fillSegments(12)
			g.shut(t, func(c vfs.Call) bool {
				return c.Op == op && (op == vfs.Link || filepath.Base(filepath.Dir(c.Name)) == "copy")
			}, nil)
			done := begin(func() error { return second(l.Checkpoint("copy")) })
			require.Empty(t, done)
			closed := begin(l.Close)
			require.Empty(t, closed)
			g.open()
			require.ErrorIs(t, <-done, ErrClosed)
			require.NoError(t, <-closed)
			require.ErrorIs(t, second(l.Checkpoint("copy")), ErrClosed)
			l.isOneOf("copy", old)
		})
	}
}

func TestCheckpointsAtTheSameTime(t *testing.T) {
	everywhere(t, Options{SegmentSize: small}, func(t *testing.T, l *testLog) {
		want := l.fillSegments(5).checkpoint(filepath.Join(filepath.Dir(l.dir), "copy 0"))
		results := make(chan error)
		for i := range 8 {
			go func() {
				results <- second(l.Checkpoint(filepath.Join(filepath.Dir(l.dir), "copy "+string(rune('0'+i/2)))))
			}()
		}
		for range 8 {
			require.NoError(t, <-results)
		}
		for i := range 4 {
			l.isCheckpoint(filepath.Join(filepath.Dir(l.dir), "copy "+string(rune('0'+i))), want)
		}
	})
}

// A checkpoint shares files with the log, which may then do anything: they stay as they are.
func TestLogNeverChangesTheFilesOfACheckpoint(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncAlways, SyncNone} {
		mem := memfs.NewMem()
		l := open(t, Options{FS: mem, SegmentSize: small, Sync: policy}).fillSegments(5)
		l.checkpoint("copy")
		was := filesIn(t, mem, "copy")
		same := func() {
			t.Helper()
			l.settle()
			require.Equal(t, was, filesIn(t, mem, "copy"))
		}
		l.fillSegments(8)
		same()
		l.truncateBack(30)
		l.fill(10)
		same()
		l.reopen().fill(100)
		same()
		l.truncateFront(l.LastLSN())
		l.fillSegments(5)
		same()
		l.reset(1)
		l.fillSegments(4).reopen().fill(10)
		same()
	}
	mem := memfs.NewMem() // a log that was just opened has no active segment
	l := open(t, Options{FS: mem, SegmentSize: small}).fill(20).reopen()
	l.isCheckpoint("copy", l.checkpoint("copy"))
	was := filesIn(t, mem, "copy")
	l.fill(1).settle()
	l.reopen().fill(1).settle()
	require.Equal(t, was, filesIn(t, mem, "copy"))
}

// The newest segment can be the only one that has the meta, or the end of a truncation.
func TestCheckpointOfALogWithFewRecords(t *testing.T) {
	t.Parallel()
	for _, policy := range sample(t, 2, []SyncPolicy{SyncNone, SyncAlways}) {
		everywhere(t, Options{SegmentSize: small, FirstLSN: 7, Sync: policy}, func(t *testing.T, l *testLog) {
			copied := filepath.Join(filepath.Dir(l.dir), "copy")
			for i, change := range []func(){
				func() {},
				func() { l.setMeta("only a meta") },
				func() { l.fill(100) },
				func() { l.truncateFront(l.LastLSN() + 1) },
				func() { l.fill(3) },
				func() { l.setMeta("2"); l.truncateBack(l.LastLSN() - 1) },
				func() { l.reopen() },
				func() { l.setMeta("3"); l.reset(50) },
				func() { l.reopen() },
				func() { l.fill(1) },
				func() { l.truncateBack(49) },
			} {
				change()
				for range 2 { // the second one has nothing new
					l.isCheckpoint(copied, l.checkpoint(copied))
				}
				again := filepath.Join(filepath.Dir(l.dir), "new copy "+string(rune('a'+i)))
				want := l.checkpoint(again)
				l.isCheckpoint(again, want)
				for range 2 {
					require.Equal(t, want, viewAt(t, l.fs, again, Options{SegmentSize: small}))
				}
			}
		})
	}
}

func TestCheckpointOfACheckpoint(t *testing.T) {
	everywhere(t, Options{SegmentSize: small}, func(t *testing.T, l *testLog) {
		dir := filepath.Dir(l.dir)
		copied, second := filepath.Join(dir, "copy"), filepath.Join(dir, "copy of the copy")
		want := l.fillSegments(4).checkpoint(copied)
		restored := openAt(t, copied, Options{FS: l.fs, SegmentSize: small})
		restored.want = l.want
		restored.isCheckpoint(second, restored.checkpoint(second))
		restored.isCheckpoint(second, want)
		restored.fillSegments(8)
		restored.isCheckpoint(second, restored.checkpoint(second))
		restored.exact(want.First, restored.LastLSN())
	})
}

// A read-only log shows the earlier checkpoint until the new one counts.
func TestReadOnlyLogFollowsCheckpoints(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGate(memfs.NewMem())
		l := open(t, Options{FS: g, SegmentSize: small}).fillSegments(3)
		old := l.checkpoint("copy")
		reader, err := Open("copy", &Options{FS: g, ReadOnly: true})
		require.NoError(t, err)
		defer reader.Close()
		for range 3 {
			l.fill(5)
			g.shut(t, onFile(vfs.Rename, "copy/FRONT.tmp"), nil)
			done := begin(func() error { return second(l.Checkpoint("copy")) })
			require.Empty(t, done, "the segments are there, and FRONT is not")
			for _, d := range []time.Duration{viewer.LookEvery, viewer.ExamineEvery, time.Second} {
				pass(d)
				require.Equal(t, old.Last(), reader.LastLSN())
			}
			g.open()
			require.NoError(t, <-done)
			pass(viewer.LookEvery)
			now, err := viewOf(reader)
			require.NoError(t, err)
			require.Equal(t, l.LastLSN(), now.Last())
			old = now
		}
	})
}

func TestCheckpointRefusesOtherDirectories(t *testing.T) {
	t.Run("by the writer", func(t *testing.T) { refusesOtherDirectories(t, func(l *testLog) *testLog { return l }) })
	t.Run("beside it", func(t *testing.T) { refusesOtherDirectories(t, (*testLog).view) })
}

// refusesOtherDirectories lets the log that by returns make the checkpoints.
func refusesOtherDirectories(t *testing.T, by func(*testLog) *testLog) {
	mem := memfs.NewMem()
	l := open(t, Options{FS: mem, SegmentSize: small}).fillSegments(3)
	other := openAt(t, "other", Options{FS: mem, SegmentSize: small}).fill(3)
	other.checkpoint("checkpoint of another log")
	l.checkpoint("opened")
	openAt(t, "opened", Options{FS: mem, SegmentSize: small}).fill(1).close()
	openAt(t, "in use", Options{FS: mem, SegmentSize: small})
	create := func(name string) {
		if err := mem.Mkdir(filepath.Dir(name)); err != nil {
			require.ErrorIs(t, err, fs.ErrExist)
		}
		file, err := mem.Create(name)
		require.NoError(t, err)
		require.NoError(t, file.Close())
	}
	create("with files/readme.txt")
	l.checkpoint("went its own way")
	gone := openAt(t, "went its own way", Options{FS: mem, SegmentSize: small}).fillSegments(6)
	gone.checkpoint("of a restored log")
	gone.close()
	l.fillSegments(6)
	for _, name := range []string{"FRONT", "LOCK"} {
		require.NoError(t, mem.Remove(filepath.Join("went its own way", name)))
	}
	l.settle()
	for dir, c := range map[string]struct {
		want error
		says string
	}{
		"checkpoint of another log": {fs.ErrExist, "has the log " + other.Recovery().Log},
		"opened":                    {fs.ErrExist, "opened for writing"},
		"in use":                    {ErrLocked, "in use"},
		"log":                       {ErrLocked, "log"},
		"with files":                {fs.ErrExist, "readme.txt"},
		"went its own way":          {fs.ErrExist, ".seg"},
		"of a restored log":         {fs.ErrExist, "newer than the log"},
	} {
		t.Run(dir, func(t *testing.T) {
			was := filesIn(t, mem, dir)
			_, err := by(l).Checkpoint(dir)
			require.ErrorContains(t, err, c.says)
			require.ErrorIs(t, err, c.want)
			now := filesIn(t, mem, dir)
			delete(now, segment.LockName)
			delete(was, segment.LockName)
			if dir != "log" { // it has rotated
				require.Equal(t, was, now)
			}
		})
	}
}

// Damage to a checkpoint is never taken for an earlier end.
func TestDamagedCheckpointIsRefused(t *testing.T) {
	mem := memfs.NewMem()
	var want view.View
	bubble(t, Options{FS: withoutLinks(mem), SegmentSize: small}, func(_ *testing.T, l *testLog) { // marks would move the records
		want = l.fillSegments(4).fill(20).checkpoint("copy")
	})
	last := "copy/" + lastSegment(t, mem, "copy")
	for name, damage := range map[string]func(m *memfs.Mem, f vfs.File) error{
		"cut":     func(_ *memfs.Mem, f vfs.File) error { return f.Truncate(5000) },
		"zeros":   func(_ *memfs.Mem, f vfs.File) error { return f.Clear(5000) },
		"flipped": func(_ *memfs.Mem, f vfs.File) error { return second(f.WriteAt([]byte("X"), 5000)) },
		"missing": func(m *memfs.Mem, _ vfs.File) error { return m.Remove(last) },
	} {
		t.Run(name, func(t *testing.T) {
			m := mem.Clone()
			file, err := m.Open(last, vfs.ReadWrite)
			require.NoError(t, err)
			require.NoError(t, damage(m, file))
			require.NoError(t, file.Close())
			for _, readOnly := range []bool{false, true} {
				_, err := Open("copy", &Options{FS: m, ReadOnly: readOnly})
				require.ErrorIs(t, err, ErrCorrupt)
			}
			o := Options{FS: m, Recovery: PointInTime, ReuseLSNs: true, SegmentSize: small}
			kept := viewAt(t, m, "copy", o)
			require.Less(t, kept.Last(), want.Last())
			require.Equal(t, want.TruncateBack(kept.Last()), kept)
			o.Recovery = Strict
			require.Equal(t, kept, viewAt(t, m, "copy", o))
		})
	}
	require.Equal(t, want, viewAt(t, mem.Clone(), "copy", Options{Recovery: PointInTime, ReuseLSNs: true}))
	p, err := recovery.Examine(recovery.Config{FS: mem, Dir: "copy", Mode: recovery.Paranoid})
	require.NoError(t, err)
	require.NoError(t, p.Refusal())
}

// Linux lets a user link only files that the user may write.
func TestCheckpointCopiesWhatItMayNotLink(t *testing.T) {
	for _, errno := range []syscall.Errno{syscall.EPERM, syscall.EMLINK, syscall.EOPNOTSUPP} {
		fsys := memfs.NewFaulty(memfs.NewMem())
		fsys.Set(memfs.Fault{Match: func(c vfs.Call) bool { return c.Op == vfs.Link }, Sticky: true, Err: errno})
		l := open(t, Options{FS: fsys, SegmentSize: small}).fillSegments(4)
		l.isCheckpoint("copy", l.checkpoint("copy"))
	}
}

func TestCheckpointTakesARelativePath(t *testing.T) {
	t.Chdir(t.TempDir())
	l := openAt(t, "log", Options{SegmentSize: small}).fillSegments(3)
	want := l.checkpoint("./a copy/of log")
	t.Chdir("a copy")
	l.isCheckpoint("of log", want)
}
