package wal

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

func TestDirectoryThatIsNotOurs(t *testing.T) {
	for _, name := range []string{"photo.jpg", "FRONT2", "0000000000000001.log", "lost+found.txt"} {
		mem := memfs.NewMem()
		require.NoError(t, mem.Mkdir("log"))
		put(t, mem, filepath.Join("log", name), "of somebody else")
		refused(t, mem, Options{}, nil, "log", name)
		require.Equal(t, []string{name}, list(t, mem, "log"), "not even a lock")
	}
}

func TestRootOfAVolumeMayHoldALog(t *testing.T) {
	mem := memfs.NewMem()
	require.NoError(t, mem.Mkdir("log"))
	others := []string{".DS_Store", ".snapshot", "lost+found"}
	for _, name := range others {
		require.NoError(t, mem.Mkdir(filepath.Join("log", name)))
	}
	l := open(t, Options{FS: mem}).fill(3).reopen().is(1, 3)
	require.Equal(t, others, l.Recovery().Strays)
	require.Subset(t, list(t, mem, "log"), others)
}

func TestDirectoryThatIsAFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "log")
	require.NoError(t, os.WriteFile(path, []byte("x"), 0o600))
	failsWith(t, second(Open(path, nil)), syscall.ENOTDIR, path)
	require.ErrorIs(t, second(Open(filepath.Join(path, "below"), nil)), syscall.ENOTDIR)
	require.Error(t, second(Open("", nil)))
}

func TestStrayFilesAreLeftAloneAndReported(t *testing.T) {
	everywhere(t, Options{SegmentSize: small}, func(t *testing.T, l *testLog) {
		l.fill(100)
		l.close()
		strays := []string{".DS_Store", "._0000000000000001.seg", "._0000000000000001.tmp", "0000000000000003.index", "0000000000000003.segment",
			"0000000000000003.tmp~", "17", "17.store", "README", "core"}
		for _, name := range strays {
			put(t, l.fs, filepath.Join(l.dir, name), "stray")
		}
		require.NoError(t, l.fs.Mkdir(filepath.Join(l.dir, "subdir")))
		l.openAgain().is(1, 100)
		require.Equal(t, append(strays, "subdir"), l.Recovery().Strays)
		l.fill(100)
		l.truncateFront(150)
		l.exact(150, 200)
		names := list(t, l.fs, l.dir)
		for _, name := range strays {
			require.Contains(t, names, name)
		}
	})
}

func TestMalformedSegmentNamesAreRefused(t *testing.T) {
	for _, name := range []string{"1.seg", "000000000000000A.seg", "0000000000000000.seg", "00000000000000001.seg", "x.seg"} {
		l := open(t, Options{}).fill(3)
		l.close()
		put(t, l.fs, "log/"+name, "")
		refused(t, l.memory(), Options{}, nil, filepath.Join("log", name))
		refused(t, l.memory(), Options{ReadOnly: true}, nil, filepath.Join("log", name))
		require.NoError(t, l.fs.Remove("log/"+name))
		l.openAgain().is(1, 3)
	}
}

func TestReadOnlyDirectory(t *testing.T) {
	t.Run("os", func(t *testing.T) {
		dir := t.TempDir() + "/log"
		l := openAt(t, dir, Options{}).fill(3)
		l.close()
		require.NoError(t, os.Chmod(dir, 0o500))
		t.Cleanup(func() { _ = os.Chmod(dir, 0o700) })
		if f, err := os.Create(filepath.Join(dir, "probe")); err == nil {
			_ = f.Close()
			require.NoError(t, os.Remove(filepath.Join(dir, "probe")))
			t.Skip("SKIPPED: this user (root?) writes to read-only directories: only the simulated one is tested")
		}
		require.ErrorIs(t, second(Open(dir, nil)), fs.ErrPermission)
		l.view().is(1, 3)
	})
	for _, errno := range []syscall.Errno{syscall.EROFS, syscall.EACCES} {
		t.Run(errno.Error(), func(t *testing.T) {
			l, f := faultyLog(t, Options{})
			l.fill(3)
			l.close()
			f.Set(memfs.Fault{Sticky: true, Err: errno, Match: func(c vfs.Call) bool { return c.Op.Mutates() || c.Op == vfs.Lock }})
			_, err := Open("log", &l.opts)
			require.ErrorIs(t, err, errno)
			require.ErrorContains(t, err, filepath.Join("log", "LOCK"))
			failsWith(t, second(Open("new", &l.opts)), errno, "new")
			l.view().is(1, 3)
			f.Clear()
			l.openAgain().fill(1).is(1, 4)
		})
	}
}

// TestDirectoryThatCannotBeMadeDurableIsNotUsed: its parent may be written to, and not
// read. The second Open does not take it for an old one.
func TestDirectoryThatCannotBeMadeDurableIsNotUsed(t *testing.T) {
	faulty := memfs.NewFaulty(memfs.NewMem())
	faulty.Set(memfs.Fault{Sticky: true, Err: syscall.EACCES, Match: onFile(vfs.SyncDir, ".")})
	for range 2 {
		require.ErrorIs(t, second(Open("log", &Options{FS: faulty})), fs.ErrPermission)
	}
	faulty.Clear()
	l := open(t, Options{FS: faulty}).fill(1)
	faulty.Set(memfs.Fault{Sticky: true, Err: syscall.EACCES, Match: onFile(vfs.SyncDir, ".")})
	l.reopen().is(1, 1)
}

// Open makes the names above a new log durable as far as that can be done, and as far as it
// may have made them.
func TestNewLogBelowDirectoriesThatCannotBeSynced(t *testing.T) {
	const dir = "/image/mount/a/log"
	for name, c := range map[string]struct {
		mount string // what is above it is of another file system
		fails string // a directory that cannot be synced
		err   error
		want  error // of Open
	}{
		"read-only image above the mount":            {"/image/mount", "/image", syscall.EINVAL, nil},
		"anything above the mount":                   {"/image/mount", "/image", syscall.EIO, nil},
		"read-only directory":                        {"", "/image", syscall.EROFS, nil},
		"directory that knows no sync":               {"", "/image", syscall.EINVAL, nil},
		"directory for which sync is not supported":  {"", "/", syscall.EOPNOTSUPP, nil},
		"directory whose sync is not there":          {"", "/", syscall.ENOTSUP, nil},
		"directory that may not be read":             {"", "/", fs.ErrPermission, nil},
		"directory that fails":                       {"", "/image", syscall.EIO, syscall.EIO},
		"mount that fails":                           {"/image/mount", "/image/mount", syscall.EIO, syscall.EIO},
		"directory below the mount, made by an Open": {"/image/mount", "/image/mount/a", syscall.EIO, syscall.EIO},
	} {
		t.Run(name, func(t *testing.T) {
			mem := memfs.NewMem()
			if c.mount != "" {
				mem.Mount(c.mount)
			}
			require.NoError(t, vfs.MakeDir(mem, dir))
			synced := map[string]bool{}
			l, err := Open(dir, &Options{FS: intercept(mem, func(call vfs.Call) error {
				if call.Op == vfs.SyncDir {
					synced[filepath.ToSlash(call.Name)] = true
					if filepath.ToSlash(call.Name) == c.fails {
						return &fs.PathError{Op: "sync", Path: call.Name, Err: c.err}
					}
				}
				return nil
			})})
			require.ErrorIs(t, err, c.want)
			if err == nil {
				require.NoError(t, l.Close())
				require.True(t, synced["/image/mount/a"] && synced["/image/mount"], "%v", synced)
				require.Equal(t, c.mount == "", synced["/image"] && synced["/"], "%v", synced)
			}
		})
	}
}

func TestRootOfAMountedFileSystem(t *testing.T) {
	fsys := vfs.OS()
	dir := t.TempDir()
	require.False(t, fsys.IsRoot(dir))
	require.False(t, fsys.IsRoot(filepath.Join(dir, "none")))
	require.False(t, fsys.IsRoot("/"))
}

func TestOpenAmongTheFilesOfAnEngineNamesASubdirectoryThatWorks(t *testing.T) {
	for _, names := range [][]string{{"FLOCK"}, {"000001.ldb", "LOCK", "wal"}} {
		opts := Options{FS: NewMemFS()}
		require.NoError(t, opts.FS.Mkdir("db"))
		for _, name := range names {
			put(t, opts.FS, filepath.Join("db", name), "the engine's")
		}
		_, err := Open("db", &opts)
		failsWith(t, err, err, names[0], "subdirectory")
		require.Equal(t, names, list(t, opts.FS, "db"), "Open has changed nothing")

		_, advised, _ := strings.Cut(err.Error(), "such as ")
		openAt(t, advised, opts).fill(3).reopen().is(1, 3)
		_, err = Open("db", &opts)
		require.True(t, strings.HasSuffix(err.Error(), advised), "the advice leads to the same log again: %v", err)
	}
}
