package vfs

import (
	"errors"
	"os"
	"runtime"
	"slices"
	"sync/atomic"
	"syscall"

	"golang.org/x/sys/unix"
)

// WithBursts returns fsys for many logs below root, which may all make or recover their files at once. A burst of their
// syncs then shares one syncfs. Files with [File.SyncsFollow], and those of a [LockedDir], take no part.
//
// It has an effect only on [OS], and only on ext4 and XFS. Elsewhere, as with FUSE, syncfs may do less than fsync.
func WithBursts(fsys FS, root string) FS {
	pool, isPool := fsys.(*Pool)
	if !isPool || runtime.GOOS == "android" { // it may kill a process for a rare call
		return fsys
	}
	base, isOS := pool.FS.(osFS)
	if !isOS {
		return fsys
	}
	dir, err := base.Open(root, ReadOnly)
	if err != nil {
		return fsys
	}
	defer dir.Close() // it was not even read
	info, err := dir.Stat()
	if err != nil || !dir.(*osFile).marksExtents() {
		return fsys
	}
	b := &burstFS{osFS: base, root: root, device: info.ID[0]}
	b.bursts.syncAll = b.syncAll
	return &Pool{b, pool.descriptors}
}

type burstFS struct {
	osFS
	root   string
	device uint64 // of root
	bursts bursts
}

func (b *burstFS) Open(name string, mode Mode) (File, error) {
	f, err := b.osFS.Open(name, mode)
	if err != nil {
		return nil, err
	}
	return &burstFile{osFile: f.(*osFile), fs: b}, nil
}

func (b *burstFS) SyncDir(dir string) error {
	own := func() error { return osSyncDir(dir) }
	if !b.holds(os.Stat(dir)) {
		return own()
	}
	return b.bursts.sync(own, func() error { return nil })
}

// holds reports whether a file is on the file system of root. A link or a mount may lead elsewhere.
func (b *burstFS) holds(info os.FileInfo, err error) bool {
	return err == nil && uint64(info.Sys().(*syscall.Stat_t).Dev) == b.device
}

// syncAll ends with an ordinary sync, for two reasons. Before Linux 5.17, syncfs hides a failure of the file
// system's journal. And without a journal, ext4 writes its last blocks after it has flushed the disk's cache.
func (b *burstFS) syncAll() error {
	dir, err := openDir(b.root)
	if err != nil {
		return err
	}
	defer dir.Close() // after the sync, its error means nothing
	if !b.holds(dir.Stat()) {
		return ErrMoved
	}
	if err := unix.Syncfs(int(dir.Fd())); err != nil {
		return err
	}
	return dir.Sync()
}

type burstFile struct {
	*osFile
	fs      *burstFS
	follows atomic.Bool // a Pool may call Sync during SyncsFollow
}

func (f *burstFile) SyncsFollow() {
	f.follows.Store(true)
	f.osFile.SyncsFollow()
}

func (f *burstFile) Sync() error {
	if f.follows.Load() || !f.fs.holds(f.File.Stat()) {
		return f.osFile.Sync()
	}
	return f.fs.bursts.sync(f.osFile.Sync, f.check)
}

// check returns the errors that Sync would. Only a file's own descriptor is sure to report that its bytes were lost.
func (f *burstFile) check() error {
	err := f.control("sync", func(fd uintptr) error {
		return retry(func() error { return unix.SyncFileRange(int(fd), 0, 0, unix.SYNC_FILE_RANGE_WRITE_AND_WAIT) })
	})
	if slices.ContainsFunc(noWriteBack, func(errno error) bool { return errors.Is(err, errno) }) {
		return f.osFile.Sync()
	}
	if err != nil {
		return err
	}
	f.every.mu.Lock()
	defer f.every.mu.Unlock()
	return f.checkNamed()
}
