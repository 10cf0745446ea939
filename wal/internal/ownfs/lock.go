package ownfs

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/tidemark/tidemark/internal/vfs"
)

func (a *adapter) Lock(name string) (vfs.LockedDir, error) {
	lock, err := a.on.Lock(name)
	if err != nil {
		return nil, named("lock", name, err)
	}
	path := filepath.Dir(name)
	info, err := a.on.Stat(path)
	if err != nil {
		_ = lock.Close() // err is the cause
		return nil, named("stat", path, err)
	}
	return &lockedDir{adapter: a, lock: lock, path: path, info: info}, nil
}

// lockedDir cannot follow its directory to another path. Instead it refuses each change in the directory once that has
// moved, since another log may be at the path by then.
type lockedDir struct {
	*adapter
	lock io.Closer
	path string
	info fs.FileInfo // of the directory, when it was locked
}

// Check tells the directory from another one only if its FileInfo comes from package os.
func (d *lockedDir) Check() error {
	now, err := d.on.Stat(d.path)
	isKnown := os.SameFile(d.info, d.info)
	if errors.Is(err, fs.ErrNotExist) || err == nil && isKnown && !os.SameFile(d.info, now) {
		return vfs.PathError("find", d.path, vfs.ErrMoved)
	}
	return named("stat", d.path, err)
}

// checkFor is Check, if name is in the directory.
func (d *lockedDir) checkFor(name string) error {
	if filepath.Dir(name) != d.path {
		return nil
	}
	return d.Check()
}

func (d *lockedDir) Create(name string) (vfs.File, error) {
	if err := d.checkFor(name); err != nil {
		return nil, err
	}
	return d.adapter.Create(name)
}

// Open lets a reader pass. It knows the files of another log by their header.
func (d *lockedDir) Open(name string, mode vfs.Mode) (vfs.File, error) {
	if mode == vfs.ReadWrite {
		if err := d.checkFor(name); err != nil {
			return nil, err
		}
	}
	return d.adapter.Open(name, mode)
}

func (d *lockedDir) Rename(from, to string) error {
	if err := d.checkFor(to); err != nil {
		return err
	}
	return d.adapter.Rename(from, to)
}

func (d *lockedDir) RenameNew(from, to string) error {
	if err := d.checkFor(to); err != nil {
		return err
	}
	return d.adapter.RenameNew(from, to)
}

func (d *lockedDir) Remove(name string) error {
	if err := d.checkFor(name); err != nil {
		return err
	}
	return d.adapter.Remove(name)
}

// LimitPerm has nothing to do: no file gets more than filePerm.
func (d *lockedDir) LimitPerm(fs.FileMode) {}

func (d *lockedDir) Close() error { return named("unlock", d.path, d.lock.Close()) }
