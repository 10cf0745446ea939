package ownfs_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/minimal"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/internal/ownfs"
	"github.com/tidemark/tidemark/wal/waltest"
)

// wrapper is a user's file system around another one. It counts the open files and the written bytes.
type wrapper struct {
	files.FS
	open, written atomic.Int64
	around        func(files.File) files.File // may be nil
}

func (w *wrapper) OpenFile(name string, flag int, perm fs.FileMode) (files.File, error) {
	f, err := w.FS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	w.open.Add(1)
	if w.around != nil {
		f = w.around(f)
	}
	return wrapped{f, w}, nil
}

type wrapped struct {
	files.File
	of *wrapper
}

func (f wrapped) WriteAt(p []byte, off int64) (int, error) {
	f.of.written.Add(int64(len(p)))
	return f.File.WriteAt(p, off)
}

func (f wrapped) Close() error {
	f.of.open.Add(-1)
	return f.File.Close()
}

func options(on files.FS) *wal.Options {
	return &wal.Options{FS: wal.NewFS(on), SegmentSize: wal.MinSegmentSize, Logger: slog.New(slog.DiscardHandler)}
}

func open(t *testing.T, dir string, o *wal.Options) *wal.Log {
	t.Helper()
	l, err := wal.Open(dir, o)
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() }) // a test that cares has closed it
	return l
}

func record(lsn wal.LSN) []byte { return fmt.Appendf(nil, "%1000d", lsn) }

func add(t *testing.T, l *wal.Log, n int) {
	t.Helper()
	for range n {
		_, err := l.Append(record(l.LastLSN() + 1))
		require.NoError(t, err)
	}
}

func requireRecords(t *testing.T, l *wal.Log, first, last wal.LSN) {
	t.Helper()
	require.Equal(t, []wal.LSN{first, last}, []wal.LSN{l.FirstLSN(), l.LastLSN()})
	for lsn := first; lsn <= last; lsn++ {
		got, err := l.Read(lsn, nil)
		require.NoError(t, err)
		require.Equal(t, record(lsn), got)
	}
}

func needsUnix(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows counts no names in a FileInfo, and moves no directory with open files")
	}
}

func TestOurOwnFileSystemsKeepTheirFastPaths(t *testing.T) {
	disk := waltest.New(512)
	require.Same(t, vfs.OS(), wal.NewFS(nil))
	require.Same(t, vfs.OS(), wal.NewFS(files.OS()))
	require.Same(t, disk.FS(), wal.NewFS(disk))
	require.NotSame(t, disk.FS(), wal.NewFS(struct{ *waltest.Disk }{disk}))
}

// The wrapper hides the operating system, so a call that passed it by would leave a file there.
func TestLogMakesNoCallBesideTheFileSystem(t *testing.T) {
	dir := t.TempDir()
	disk := waltest.New(512)
	l := open(t, filepath.Join(dir, "log"), options(&wrapper{FS: disk}))
	add(t, l, 20)
	require.NoError(t, l.TruncateFront(5))
	_, err := l.Checkpoint(filepath.Join(dir, "copy"))
	require.NoError(t, err)
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, left)
	requireRecords(t, open(t, filepath.Join(dir, "copy"), options(disk.State().Oldest().Disk())), 5, 20)
}

func TestLogMovesBetweenAWrapperAndTheOperatingSystem(t *testing.T) {
	dir, w := t.TempDir(), &wrapper{FS: files.OS()}
	for i, on := range []files.FS{w, files.OS(), w} {
		l := open(t, dir, options(on))
		add(t, l, 10)
		requireRecords(t, l, 1, wal.LSN(10*i+10))
		require.NoError(t, l.Close())
	}
	require.Zero(t, w.open.Load())
}

func TestLogWritesNoZerosAhead(t *testing.T) {
	w := &wrapper{FS: waltest.New(512)}
	l := open(t, "log", &wal.Options{FS: wal.NewFS(w)})
	add(t, l, 1000)
	require.NoError(t, l.Close())
	require.InDelta(t, 1_100_000, w.written.Load(), 100_000)
}

// A dropped segment may have a name in a backup, and a user's file system may not tell.
func TestLogReusesNoFile(t *testing.T) {
	reuses := func(t *testing.T, wrap func(*waltest.Disk) files.FS) bool {
		disk := waltest.New(512)
		o := options(wrap(disk))
		o.SegmentSize = 32 << 10
		l := open(t, "log", o)
		for range 4 {
			add(t, l, 100)
			synctest.Wait()
			require.NoError(t, l.TruncateFront(l.LastLSN()))
			synctest.Wait()
		}
		require.NoError(t, l.Close())
		return regexp.MustCompile(`rename \w+\.seg \w+\.tmp`).MatchString(disk.Trace())
	}
	synctest.Test(t, func(t *testing.T) {
		require.False(t, reuses(t, func(d *waltest.Disk) files.FS { return &wrapper{FS: d} }))
		require.True(t, reuses(t, func(d *waltest.Disk) files.FS { return d }))
	})
}

func TestCopyByHardLinksStaysAsItIs(t *testing.T) {
	needsUnix(t)
	dir, backup := t.TempDir(), t.TempDir()
	o := options(&wrapper{FS: files.OS()})
	l := open(t, dir, o)
	add(t, l, 10)
	require.NoError(t, l.Close())
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	for _, e := range entries {
		require.NoError(t, os.Link(filepath.Join(dir, e.Name()), filepath.Join(backup, e.Name())))
	}
	l = open(t, dir, o)
	add(t, l, 3)
	require.NoError(t, l.TruncateFront(12))
	require.NoError(t, l.Close())
	requireRecords(t, open(t, backup, o), 1, 10)
}

func TestAppendToARemovedFileFails(t *testing.T) {
	disk := waltest.New(512)
	check := func(on, below files.FS, dir string) {
		l := open(t, dir, options(on))
		add(t, l, 1)
		require.NoError(t, below.Remove(l.Segments()[0].Path))
		_, err := l.Append(record(2))
		require.ErrorIs(t, err, wal.ErrFailed)
		require.ErrorIs(t, err, vfs.ErrRemoved)
	}
	check(minimal.On(disk.FS()), disk, "log")
	if runtime.GOOS != "windows" { // there a removed file may keep its name while it is open
		check(&wrapper{FS: files.OS()}, files.OS(), t.TempDir())
	}
}

func TestMovedLogSparesTheLogInItsPlace(t *testing.T) {
	needsUnix(t)
	dir := filepath.Join(t.TempDir(), "log")
	moved := open(t, dir, options(&wrapper{FS: files.OS()}))
	add(t, moved, 20)
	require.NoError(t, os.Rename(dir, dir+".old"))
	other := open(t, dir, options(nil))
	add(t, other, 20)
	require.NoError(t, other.Close())

	_ = moved.TruncateFront(20) // its segments have the names of the other log's
	require.ErrorIs(t, errors.Join(moved.Rotate(), moved.Rotate(), moved.Close()), vfs.ErrMoved)
	requireRecords(t, open(t, dir, options(nil)), 1, 20)
}

func TestSecondWriterIsRefused(t *testing.T) {
	o := options(minimal.On(wal.NewMemFS()))
	open(t, "log", o)
	_, err := wal.Open("log", o)
	require.ErrorIs(t, err, wal.ErrLocked)
}

func TestReadOnlyLogFollowsTheWriter(t *testing.T) {
	on := minimal.On(wal.NewMemFS())
	l := open(t, "log", options(on))
	o := options(on)
	o.ReadOnly = true
	reader := open(t, "log", o)
	add(t, l, 30)
	require.NoError(t, l.Close())
	for r, err := range reader.Follow(t.Context(), 1) {
		require.NoError(t, err)
		require.Equal(t, record(r.LSN), r.Data)
		if r.LSN == 30 {
			break
		}
	}
}

func TestIdleFilesAreClosed(t *testing.T) {
	w := &wrapper{FS: minimal.On(wal.NewMemFS())}
	l := open(t, "log", options(w))
	most := vfs.IdleDescriptors()
	for range most + 20 {
		add(t, l, 1)
		require.NoError(t, l.Rotate())
	}
	requireRecords(t, l, 1, l.LastLSN())
	require.LessOrEqual(t, w.open.Load(), int64(most+4)) // a few are in use
}

// short is a file that does a half of each read and write, and reports no error.
type short struct{ files.File }

func (f short) ReadAt(p []byte, off int64) (int, error)  { return f.File.ReadAt(p[:len(p)/2], off) }
func (f short) WriteAt(p []byte, off int64) (int, error) { return f.File.WriteAt(p[:len(p)/2], off) }

func TestShortCallsWithoutAnErrorLoseNothing(t *testing.T) {
	disk := waltest.New(512)
	o := options(&wrapper{FS: disk, around: func(f files.File) files.File { return short{f} }})
	_, err := wal.Open("log", o)
	require.ErrorIs(t, err, io.ErrShortWrite)

	l := open(t, "log", options(disk))
	add(t, l, 3)
	require.NoError(t, l.Close())
	_, err = wal.Open("log", o)
	require.ErrorContains(t, err, "short read without an error")
	requireRecords(t, open(t, "log", options(disk)), 1, 3)
}

// eager is a file that returns io.EOF together with its last byte, as io.ReaderAt allows.
type eager struct{ files.File }

func (f eager) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(p, off)
	if _, next := f.File.ReadAt(make([]byte, 1), off+int64(n)); err == nil {
		err = next
	}
	return n, err
}

func TestEndOfAFileMayComeWithItsLastByte(t *testing.T) {
	require.NoError(t, waltest.CheckFS(&wrapper{FS: waltest.New(512), around: func(f files.File) files.File { return eager{f} }}, "."))
}

func TestClearWritesNothingIntoAHole(t *testing.T) {
	w := &wrapper{FS: waltest.New(512)}
	f, err := ownfs.Adapt(w).Create("f")
	require.NoError(t, err)
	require.NoError(t, f.Allocate(1<<20))
	_, err = f.WriteAt([]byte("kept, torn"), 1000)
	require.NoError(t, err)
	w.written.Store(0)
	require.NoError(t, f.Clear(1004))
	require.EqualValues(t, len(", torn"), w.written.Load())
}

func TestReserveOfALayerTakesItsSpace(t *testing.T) {
	w := &wrapper{FS: waltest.New(512)}
	f, err := ownfs.Adapt(w).Create(segment.ReserveName)
	require.NoError(t, err)
	require.NoError(t, errors.Join(f.Allocate(100), f.Allocate(600_000)))
	require.EqualValues(t, 600_000, w.written.Load())
}

// filling is a file on a disk that reserves nothing, and has so many bytes left for records.
type filling struct {
	files.File
	left *atomic.Int64
}

func (f filling) WriteAt(p []byte, off int64) (int, error) {
	old := make([]byte, len(p))
	_, _ = f.File.ReadAt(old, off) // bytes after the end stay zero
	isNew := bytes.Equal(old, make([]byte, len(p)))
	if left := f.left.Load(); isNew && int64(len(p)) > left {
		n, _ := f.File.WriteAt(p[:left], off)
		return n, syscall.ENOSPC
	}
	return f.File.WriteAt(p, off)
}

func TestAppendThatFindsTheDiskFullIsCertainlyLost(t *testing.T) {
	disk := waltest.New(512)
	var left atomic.Int64
	left.Store(1 << 30)
	l := open(t, "log", options(&wrapper{FS: disk, around: func(f files.File) files.File { return filling{f, &left} }}))
	add(t, l, 2)
	left.Store(500)
	_, err := l.Append(record(3))
	require.ErrorIs(t, err, wal.ErrNoSpace)
	require.NotErrorIs(t, err, wal.ErrUnknownOutcome)
	require.NoError(t, l.TruncateFront(2))
	requireRecords(t, open(t, "log", options(disk.State().Newest().Disk())), 2, 2)
	left.Store(1 << 30)
	add(t, l, 2)
	requireRecords(t, open(t, "log", options(disk.State().Oldest().Disk())), 2, 4)
}
