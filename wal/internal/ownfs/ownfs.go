// Package ownfs makes a [vfs.FS] of a [files.FS] that a user has written.
//
// A files.FS tells less than the log would like to know. Each gap gets the answer that is safe on every disk:
//
//	question                    answer          so
//	does it write in place?     no              no file is reused, and a journal puts off no write
//	can it link a file?         no              the log copies, and no file gets a name that it cannot count
//	a file's id                 not known       as on vfat
//	the time of a change        not known       a read-only log looks at the files each time
//	is the space reserved?      no              a write may find the disk full, as on btrfs
//	has the file still a name?  asked at Sync   no record is acknowledged in a removed file
//
// docs/library/filesystem.md has the same for users.
package ownfs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/wal/files"
)

// New returns the file system for a log on on. Idle files are closed, as on the operating system.
func New(on files.FS) vfs.FS {
	if on == nil || on == files.OS() {
		return vfs.OS()
	}
	if t, ok := on.(interface{ logFS(files.FS) vfs.FS }); ok && t.logFS(on) != nil {
		return t.logFS(on)
	}
	return vfs.NewPool(Adapt(on), vfs.IdleDescriptors())
}

// Twin is embedded in a files.FS of this module that is a vfs.FS underneath. [New] returns that one.
type Twin struct {
	Of  files.FS // the value that embeds the Twin
	Log func() vfs.FS
}

// logFS returns nil if on only embeds t.Of. Such a wrapper must see each call.
func (t Twin) logFS(on files.FS) vfs.FS {
	if on != t.Of {
		return nil
	}
	return t.Log()
}

// Adapt returns a file system that makes all its calls through on.
func Adapt(on files.FS) vfs.FS {
	a := &adapter{on: on}
	a.Simulated = vfs.Simulate(a.space, a.hasFile)
	return a
}

// Only the owner may use the log's files. A files.FS may pass on other permissions.
const (
	filePerm = 0o600
	dirPerm  = 0o700
)

// mostFree is more than any disk has, in bytes. The log can add sizes to it without an overflow.
const mostFree = 1 << 60

type adapter struct {
	vfs.Simulated
	on files.FS
}

// Abs does not ask for the working directory of the process, which may mean nothing to a.on.
func (a *adapter) Abs(name string) (string, error) { return filepath.Clean(name), nil }

func (a *adapter) Mkdir(dir string) error { return named("mkdir", dir, a.on.Mkdir(dir, dirPerm)) }

func (a *adapter) List(dir string) ([]string, error) {
	entries, err := a.on.ReadDir(dir)
	if err != nil {
		return nil, named("list", dir, err)
	}
	names := make([]string, len(entries))
	for i, entry := range entries {
		names[i] = entry.Name()
	}
	slices.Sort(names) // recovery relies on the order
	return names, nil
}

func (a *adapter) Create(name string) (vfs.File, error) {
	return a.open("create", name, os.O_RDWR|os.O_CREATE|os.O_EXCL)
}

func (a *adapter) Open(name string, mode vfs.Mode) (vfs.File, error) {
	if mode == vfs.ReadWrite {
		return a.open("open", name, os.O_RDWR)
	}
	return a.open("open", name, os.O_RDONLY)
}

func (a *adapter) open(op, name string, flag int) (vfs.File, error) {
	f, err := a.on.OpenFile(name, flag, filePerm)
	if err != nil {
		return nil, named(op, name, err)
	}
	return &file{on: a.on, file: f, name: name}, nil
}

func (a *adapter) Rename(from, to string) error {
	err := a.on.Rename(from, to)
	if err == nil || errors.As(err, new(*os.LinkError)) {
		return err
	}
	return vfs.LinkError("rename", from, to, err)
}

// RenameNew takes two steps. The lock of the directory keeps other logs from coming between them.
func (a *adapter) RenameNew(from, to string) error {
	_, err := a.on.Stat(to)
	switch {
	case err == nil:
		return vfs.LinkError("rename", from, to, fs.ErrExist)
	case !errors.Is(err, fs.ErrNotExist):
		return vfs.LinkError("rename", from, to, err)
	}
	return a.Rename(from, to)
}

func (a *adapter) Remove(name string) error { return named("remove", name, a.on.Remove(name)) }

func (a *adapter) Link(from, to string) error {
	return vfs.LinkError("link", from, to, errors.ErrUnsupported)
}

func (a *adapter) SyncDir(dir string) error { return named("syncdir", dir, a.on.SyncDir(dir)) }

func (a *adapter) IsRoot(string) bool { return false }

func (a *adapter) MayCreate(string) error { return nil }

func (a *adapter) ListedAt(string) (at time.Time, ok bool) { return at, false }

func (a *adapter) space(dir string) (vfs.Space, error) {
	free, err := a.on.FreeSpace(dir)
	if errors.Is(err, errors.ErrUnsupported) {
		return vfs.Space{}, vfs.ErrSpaceUntold
	}
	if err != nil {
		return vfs.Space{}, named("statfs", dir, err)
	}
	return vfs.Space{Free: min(max(0, free), mostFree), Total: mostFree}, nil
}

// hasFile is false for a pipe or a device too. To open one of these may wait for ever.
func (a *adapter) hasFile(name string) bool {
	info, err := a.on.Stat(name)
	return err == nil && !info.IsDir() && info.Mode().IsRegular()
}

// named returns err with the name of the file, which a files.FS may have left out.
func named(op, name string, err error) error {
	if _, has := err.(*fs.PathError); has || err == nil {
		return err
	}
	return vfs.PathError(op, name, err)
}
