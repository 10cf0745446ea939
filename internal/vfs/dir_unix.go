//go:build darwin || dragonfly || freebsd || linux || netbsd || openbsd

package vfs

import (
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// This file finds the files of a locked directory by its descriptor, not by its path.

// at calls fn with the descriptor, which stays open meanwhile, and again if a signal interrupts it.
func (d *osDir) at(fn func(fd int) error) error {
	raw, err := d.dir.SyscallConn()
	if err != nil {
		return fs.ErrClosed
	}
	if raw.Control(func(fd uintptr) { err = retry(func() error { return fn(int(fd)) }) }) != nil {
		return fs.ErrClosed // the only reason for which fn is not called
	}
	return err
}

// Create implements [FS].
func (d *osDir) Create(name string) (File, error) {
	return d.open(name, os.O_RDWR|os.O_CREATE|os.O_EXCL, d.osFS.Create)
}

// Open implements [FS].
func (d *osDir) Open(name string, mode Mode) (File, error) {
	return d.open(name, mode.flag(), func(name string) (File, error) { return d.osFS.Open(name, mode) })
}

func (d *osDir) open(name string, flag int, elsewhere func(name string) (File, error)) (File, error) {
	if !d.has(name) {
		return elsewhere(name)
	}
	file, perm := 0, uint32(0)
	if flag&os.O_CREATE != 0 {
		perm = uint32(d.permIn(d.dir) &^ d.denied)
	}
	err := d.at(func(fd int) (err error) {
		file, err = unix.Openat(fd, filepath.Base(name), flag|unix.O_CLOEXEC, perm)
		return err
	})
	if err != nil {
		return nil, PathError("open", name, err)
	}
	if d.perm == 0 && perm&^filePerm != 0 { // the umask may have removed rights
		_ = unix.Fchmod(file, perm) // some file systems have no modes
	}
	f := os.NewFile(uintptr(file), name)
	if flag&os.O_CREATE != 0 {
		osGive(f, d.dir)
	}
	return newOSFile(f, &d.kind, nil)
}

// Rename implements [FS].
func (d *osDir) Rename(from, to string) error {
	if !d.has(from) || !d.has(to) {
		return d.osFS.Rename(from, to)
	}
	return d.rename(from, to, func(fd int, from, to string) error { return unix.Renameat(fd, from, fd, to) })
}

// RenameNew implements [FS].
func (d *osDir) RenameNew(from, to string) error {
	if !d.has(from) || !d.has(to) {
		return d.osFS.RenameNew(from, to)
	}
	return d.rename(from, to, osRenameNewAt)
}

func (d *osDir) rename(from, to string, rename func(fd int, from, to string) error) error {
	err := d.at(func(fd int) error { return rename(fd, filepath.Base(from), filepath.Base(to)) })
	if err != nil {
		return LinkError("rename", from, to, err)
	}
	return nil
}

func osRenameNew(from, to string) error {
	if err := retry(func() error { return osRenameNewAt(unix.AT_FDCWD, from, to) }); err != nil {
		return LinkError("rename", from, to, err)
	}
	return nil
}

// renameLookingAt first checks that the name is free, and then renames.
func renameLookingAt(fd int, from, to string) error {
	var st unix.Stat_t
	switch err := unix.Fstatat(fd, to, &st, unix.AT_SYMLINK_NOFOLLOW); err {
	case nil:
		return unix.EEXIST
	case unix.ENOENT:
		return unix.Renameat(fd, from, fd, to)
	default:
		return err
	}
}

// Link implements [FS].
func (d *osDir) Link(from, to string) error {
	if !d.has(from) && !d.has(to) {
		return d.osFS.Link(from, to)
	}
	err := d.at(func(fd int) error {
		fromDir, fromName := d.locate(fd, from)
		toDir, toName := d.locate(fd, to)
		return unix.Linkat(fromDir, fromName, toDir, toName, 0)
	})
	if err != nil {
		return LinkError("link", from, to, err)
	}
	return nil
}

// locate returns name as the pair of arguments that calls such as linkat take. fd is d.dir.
func (d *osDir) locate(fd int, name string) (dir int, path string) {
	if d.has(name) {
		return fd, filepath.Base(name)
	}
	return unix.AT_FDCWD, name
}

// Remove implements [FS].
func (d *osDir) Remove(name string) error {
	if !d.has(name) {
		return d.osFS.Remove(name)
	}
	if err := d.at(func(fd int) error { return unix.Unlinkat(fd, filepath.Base(name), 0) }); err != nil {
		return PathError("remove", name, err)
	}
	return nil
}

// List implements [FS].
func (d *osDir) List(dir string) ([]string, error) {
	if filepath.Clean(dir) != d.path {
		return d.osFS.List(dir)
	}
	d.listing.Lock()
	defer d.listing.Unlock()
	if _, err := d.dir.Seek(0, io.SeekStart); err != nil {
		return nil, err
	}
	names, err := d.dir.Readdirnames(0)
	if err != nil {
		return nil, err
	}
	slices.Sort(names)
	return names, nil
}

// SyncDir implements [FS].
func (d *osDir) SyncDir(dir string) error {
	if filepath.Clean(dir) != d.path {
		return d.osFS.SyncDir(dir)
	}
	return d.dir.Sync()
}

// ListedAt implements [FS].
func (d *osDir) ListedAt(dir string) (at time.Time, ok bool) {
	if filepath.Clean(dir) != d.path {
		return d.osFS.ListedAt(dir)
	}
	info, err := d.dir.Stat()
	if err != nil {
		return at, false
	}
	return info.ModTime(), true
}

// openPlain is os.OpenFile for a regular file or a directory. It does not offer the file to Go's
// poller, which takes five system calls and fails. They were a third of the calls that open a log.
func openPlain(name string, flag int, perm fs.FileMode) (*os.File, error) {
	fd := 0
	err := retry(func() (err error) {
		fd, err = unix.Open(name, flag|unix.O_CLOEXEC, uint32(perm))
		return err
	})
	if err != nil {
		return nil, PathError("open", name, err)
	}
	return os.NewFile(uintptr(fd), name), nil
}

// retry calls fn again as long as a signal interrupts it.
func retry(fn func() error) error {
	for {
		if err := fn(); err != unix.EINTR {
			return err
		}
	}
}
