package wal

import (
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
)

func TestLogStaysInItsDirectoryAfterChdir(t *testing.T) {
	t.Chdir(t.TempDir())
	l := openAt(t, "log", Options{SegmentSize: small}).fill(1)
	v := openAt(t, "log", Options{ReadOnly: true})
	elsewhere := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(elsewhere, "log"), 0o755))
	l.dir, _ = filepath.Abs("log")
	t.Chdir(elsewhere)
	l.fillSegments(4)
	v.want = l.want
	later()
	v.is(1, l.LastLSN())
	l.exact(1, l.LastLSN())
	require.Empty(t, filesOf(t, l.fs, "log"))
}

// TestLogEndsWhenItsDirectoryIsReplaced, moved away or removed: what is there now stays as it
// is, and what the log acknowledged is where its directory is now.
func TestLogEndsWhenItsDirectoryIsReplaced(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("NOT TESTED: Windows moves no directory that has an open file")
	}
	for name, replace := range map[string]func(t *testing.T, dir, old string){
		"moved": func(t *testing.T, dir, old string) {},
		"by a copy": func(t *testing.T, dir, old string) { // so that it has each name that the log may use
			require.NoError(t, os.CopyFS(dir, os.DirFS(old)))
		},
		"by another log": func(t *testing.T, dir, old string) {
			openAt(t, dir, Options{SegmentSize: small}).fillSegments(9).close()
		},
	} {
		t.Run(name, func(t *testing.T) {
			base := t.TempDir()
			dir, old := filepath.Join(base, "log"), filepath.Join(base, "old")
			l := openAt(t, dir, Options{SegmentSize: small}).fillSegments(3).reopen().fillSegments(6)
			l.makeNext() // so that none is made meanwhile
			require.NoError(t, os.Rename(dir, old))
			replace(t, dir, old)
			there := backup{}
			if name != "moved" {
				there = filesOf(t, l.fs, dir)
			}

			l.truncateFront(l.Segments()[4].First)
			var err error
			for n := 0; n < 1000 && err == nil; n++ { // ten segments
				s := text(l.LastLSN()+1, l.life)
				if _, err = l.Append([]byte(s)); err == nil {
					l.want[l.LastLSN()] = s
				}
			}
			require.ErrorIs(t, err, ErrFailed)
			require.ErrorContains(t, err, dir+": the directory was moved or removed")
			first, last := l.FirstLSN(), l.LastLSN()
			require.ErrorIs(t, l.Close(), ErrFailed)

			if name == "moved" {
				require.NoDirExists(t, dir)
			} else {
				require.Equal(t, there, filesOf(t, l.fs, dir))
			}
			l.dir = old
			l.openAgain().is(first, last)
		})
	}
}

// TestReadsGoOnInADirectoryThatWasMoved: they find the log's own files, and not those that have
// their names now.
func TestReadsGoOnInADirectoryThatWasMoved(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("NOT TESTED: Windows moves no directory that has an open file")
	}
	base := t.TempDir()
	dir, old := filepath.Join(base, "log"), filepath.Join(base, "old")
	l := openAt(t, dir, Options{SegmentSize: small}).fillSegments(3).reopen() // so no file of it is open
	require.NoError(t, os.Rename(dir, old))
	openAt(t, dir, Options{SegmentSize: small}).fillSegments(3).close()
	l.is(1, l.LastLSN())
}

// TestCloseLeavesAnotherDirectoryAlone: it removes the segment that was ready where that is.
func TestCloseLeavesAnotherDirectoryAlone(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("NOT TESTED: Windows moves no directory that has an open file")
	}
	base := t.TempDir()
	dir, old := filepath.Join(base, "log"), filepath.Join(base, "old")
	l := openAt(t, dir, Options{SegmentSize: small}).fillSegments(4)
	last := l.LastLSN()
	l.makeNext()
	require.NoError(t, os.Rename(dir, old))
	require.NoError(t, os.CopyFS(dir, os.DirFS(old)))
	there := filesOf(t, l.fs, dir)
	require.Contains(t, there, "0000000000000005.seg")
	l.close()
	require.Equal(t, there, filesOf(t, l.fs, dir))
	l.dir = old
	l.openAgain().is(1, last)
}

func TestRemovedLockFileLetsNobodyIn(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("NOT TESTED: Windows locks the file alone")
	}
	everywhere(t, Options{}, func(t *testing.T, l *testLog) {
		l.fill(1)
		require.NoError(t, l.fs.Remove(filepath.Join(l.dir, segment.LockName)))
		for range 2 {
			require.ErrorIs(t, second(Open(l.dir, &l.opts)), ErrLocked)
		}
		l.fill(1).exact(1, 2)
	})
}

// blind is a file system that may be unable to find a directory.
type blind struct {
	FS
	err error
}

type blindLock struct {
	vfs.LockedDir
	fs *blind
}

func (b *blind) Lock(name string) (vfs.LockedDir, error) {
	l, err := b.FS.Lock(name)
	return &blindLock{l, b}, err
}

func (l *blindLock) Check() error {
	if l.fs.err != nil {
		return &fs.PathError{Op: "find", Path: "log", Err: l.fs.err}
	}
	return l.LockedDir.Check()
}

// TestDirectoryThatCannotBeLookedForEndsNoLog: the next append tries again.
func TestDirectoryThatCannotBeLookedForEndsNoLog(t *testing.T) {
	b := &blind{FS: NewMemFS()}
	l := open(t, Options{FS: b}).fill(3)
	b.err = syscall.EACCES
	_, err := l.Append(make([]byte, 2<<20))
	require.ErrorIs(t, err, ErrNotReady)
	require.ErrorIs(t, err, syscall.EACCES)
	b.err = nil
	l.fill(3).exact(1, 6)
}

// TestBackupByHardLinksStaysAsItWas: as cp -al makes one of a log that was closed.
func TestBackupByHardLinksStaysAsItWas(t *testing.T) {
	everywhere(t, Options{SegmentSize: small}, func(t *testing.T, l *testLog) {
		l.fillSegments(5)
		last := l.LastLSN()
		l.close()
		backup := l.dir + ".backup"
		require.NoError(t, l.fs.Mkdir(backup))
		was := l.files()
		for name := range was {
			require.NoError(t, l.fs.Link(filepath.Join(l.dir, name), filepath.Join(backup, name)))
		}
		l.openAgain().fillSegments(9).truncateFront(last - 1)
		l.truncateBack(last)
		l.fillSegments(4).truncateFront(last + 2)
		l.fill(3).reopen().fill(3).close()
		require.Equal(t, was, filesOf(t, l.fs, backup))
		b := openAt(t, backup, l.opts)
		require.Equal(t, [2]LSN{1, last}, [2]LSN{b.FirstLSN(), b.LastLSN()})
	})
}

// TestLogEndsWhenItsFileIsRemoved: no append is acknowledged that nobody could find.
func TestLogEndsWhenItsFileIsRemoved(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("NOT TESTED: Windows removes no open file")
	}
	everywhere(t, Options{SegmentSize: small}, func(t *testing.T, l *testLog) {
		l.fill(3)
		l.makeNow() // so that no file is made meanwhile
		if l.opts.FS == nil {
			require.NoError(t, os.RemoveAll(l.dir))
		} else {
			require.NoError(t, l.fs.Remove(l.Segments()[0].Path))
		}
		_, err := l.Append([]byte("lost"))
		require.ErrorIs(t, err, ErrFailed)
		require.ErrorIs(t, err, ErrUnknownOutcome)
		require.ErrorIs(t, err, vfs.ErrRemoved)
		require.ErrorIs(t, l.Close(), ErrFailed)
	})
}

// TestLogEndsWhenItsFileIsRemovedWhileThePoolHasItClosed: no later append could find that file.
func TestLogEndsWhenItsFileIsRemovedWhileThePoolHasItClosed(t *testing.T) {
	for name, change := range map[string]func(l *testLog) error{
		"0000000000000001.seg": func(l *testLog) error { _, err := l.Append([]byte("lost")); return err },
		segment.FrontName:      func(l *testLog) error { return l.TruncateFront(2) },
	} {
		t.Run(name, func(t *testing.T) {
			mem := memfs.NewMem()
			pool := vfs.NewPool(mem, 100)
			l := open(t, Options{FS: pool}).fill(3)
			mem.SetOpen(2) // the directory is one
			f, err := pool.Create("other")
			require.NoError(t, err)
			require.NoError(t, f.Close())
			require.NoError(t, mem.Remove(filepath.Join(l.dir, name)))
			require.ErrorIs(t, change(l), ErrFailed)
			require.ErrorIs(t, l.Close(), vfs.ErrRemoved)
		})
	}
}

// TestBackupByHardLinksOfAnOpenLog: it has what was there when it was made, and may have records
// that were appended to the segment that was the active one.
func TestBackupByHardLinksOfAnOpenLog(t *testing.T) {
	everywhere(t, Options{SegmentSize: small}, func(t *testing.T, l *testLog) {
		backup := l.dir + ".backup"
		require.NoError(t, l.fs.Mkdir(backup))
		for round := range 3 {
			l.fillSegments(5)
			last := l.LastLSN()
			l.makeNext()
			l.settleFront()
			l.settle() // so that no file is made or changed meanwhile
			was := l.files()
			active := filepath.Base(l.Segments()[len(l.Segments())-1].Path)
			for name := range was {
				require.NoError(t, l.fs.Link(filepath.Join(l.dir, name), filepath.Join(backup, name)))
			}
			l.fillSegments(9).truncateFront(last - 1)
			l.truncateBack(last)
			l.fillSegments(4).truncateFront(last + 2)
			if round == 1 {
				l.reopen()
			}
			now := filesOf(t, l.fs, backup)
			delete(was, active)
			delete(now, active)
			require.Equal(t, was, now)
			b := openAt(t, backup, l.opts)
			require.GreaterOrEqual(t, b.LastLSN(), last)
			for r, err := range b.Records(b.FirstLSN()) {
				require.NoError(t, err)
				require.NotEmpty(t, r.Data)
			}
			require.NoError(t, b.Close())
			for name := range filesOf(t, l.fs, backup) {
				require.NoError(t, l.fs.Remove(filepath.Join(backup, name)))
			}
		}
	})
}

// TestOpenOfABackupWritesNothingWhereTheLogAppends, though both have the segment by a name of their
// own, and nothing shows that the log was closed.
func TestOpenOfABackupWritesNothingWhereTheLogAppends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memfs.NewMem()
		l := open(t, Options{FS: mem}).fill(3)
		pass(time.Second) // the last group is proved
		backup := l.dir + ".backup"
		require.NoError(t, mem.Mkdir(backup))
		for name := range filesOf(t, mem, l.dir) {
			require.NoError(t, mem.Link(filepath.Join(l.dir, name), filepath.Join(backup, name)))
		}
		var opened atomic.Bool
		b := openAt(t, backup, Options{FS: intercept(mem, func(c vfs.Call) error {
			if !opened.Load() && c.Op == vfs.WriteAt && strings.HasPrefix(c.Name, backup) {
				l.fill(1)
			}
			return nil
		})})
		opened.Store(true)
		require.NoError(t, second(b.Append([]byte("of the backup"))))
		require.Greater(t, l.LastLSN(), LSN(3))
		l.exact(1, l.LastLSN())
		l.dies(mem)
		l.openAgain().exact(1, l.LastLSN())
	})
}
