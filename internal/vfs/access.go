package vfs

import (
	"errors"
	"io/fs"
	"os"
	"runtime"
)

// CopyAccess gives the new file or directory to the mode of from. If this process is root, it gives it the owner too.
func CopyAccess(fsys FS, from, to string) error { return fsys.copyAccess(from, to) }

func (Sealed) copyAccess(_, _ string) error { return nil }

func (w *wrapFS) copyAccess(from, to string) error { return w.base.copyAccess(from, to) }

func (osFS) copyAccess(from, to string) error {
	old, err := OpenFile(from, os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer old.Close() // it was not even read
	model, err := old.Stat()
	if err != nil {
		return err
	}
	mode := os.O_RDWR
	if model.IsDir() {
		mode = os.O_RDONLY
	}
	file, err := openOwn(to, mode)
	if err != nil {
		return err
	}
	defer file.Close() // the caller syncs it
	osGive(file, old)
	_ = file.Chmod(model.Mode().Perm()) // some file systems have no modes
	return nil
}

// openOwn opens a file for a change of its access. It refuses a symbolic link, which may lead to any file.
func openOwn(name string, mode int) (*os.File, error) {
	file, err := OpenFile(name, mode, 0)
	if err != nil {
		return nil, err
	}
	opened, openedErr := file.Stat()
	named, namedErr := os.Lstat(name)
	err = errors.Join(openedErr, namedErr)
	if err == nil && !os.SameFile(opened, named) {
		err = PathError("chmod", name, ErrRemoved)
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// Private is the limit for the files of a copy: see [LockedDir.LimitPerm]. The directory of a copy may be any mount
// point, so its permissions do not say who may read the log.
const Private fs.FileMode = filePerm

// PermOf returns the permissions of a file or a directory. It returns 0 if they are not known, or mean nothing on this system.
func PermOf(fsys FS, name string) fs.FileMode { return fsys.permOf(name) }

// IsShared reports whether a file or a directory gives any right to others than its owner.
func IsShared(fsys FS, name string) bool { return fsys.permOf(name)&^dirPerm != 0 }

func (Sealed) permOf(string) fs.FileMode { return 0 }

func (w *wrapFS) permOf(name string) fs.FileMode { return w.base.permOf(name) }

func (osFS) permOf(name string) fs.FileMode {
	info, err := os.Stat(name)
	if err != nil || runtime.GOOS == "windows" {
		return 0
	}
	return info.Mode().Perm()
}
