package vfs

import (
	"errors"
	"os"
)

// CopyAccess gives the new file to the mode of the file from. If this process is root, it gives it the owner too.
func CopyAccess(fsys FS, from, to string) error { return fsys.copyAccess(from, to) }

func (Sealed) copyAccess(_, _ string) error { return nil }

func (w *wrapFS) copyAccess(from, to string) error { return w.base.copyAccess(from, to) }

func (osFS) copyAccess(from, to string) error {
	old, err := OpenFile(from, os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer old.Close() // it was not even read
	file, err := OpenFile(to, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer file.Close() // the caller syncs it
	model, modelErr := old.Stat()
	opened, openedErr := file.Stat()
	named, namedErr := os.Lstat(to)
	if err := errors.Join(modelErr, openedErr, namedErr); err != nil {
		return err
	}
	if !os.SameFile(opened, named) { // a symbolic link may lead to any file
		return PathError("chmod", to, ErrRemoved)
	}
	osGive(file, old)
	_ = file.Chmod(model.Mode().Perm()) // some file systems have no modes
	return nil
}
