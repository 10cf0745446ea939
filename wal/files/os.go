package files

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"syscall"

	"github.com/tidemark/tidemark/internal/vfs"
)

// OS returns the file system of the operating system. Its files are of type *os.File.
//
// SyncDir does nothing on file systems that cannot sync directories. There the file system decides
// when a name is durable, and a power loss may undo a [Replace] that has returned nil.
//
// On Windows, its open files can be replaced and removed, unless they have os.O_APPEND or os.O_SYNC.
// Files of os.Open cannot: Rename and Remove wait for those for up to two seconds, and then fail.
// FAT and network shares replace an open file in steps, and the name is missing between them. This
// FS then finds the new file, also after a crash. Other programs may find none.
//
// Lock locks the open directory on Unix, and the file on Windows. On other systems it fails with
// errors.ErrUnsupported.
func OS() FS { return osFS{} }

type osFS struct{}

func (o osFS) Create(name string) (File, error) {
	return o.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o666)
}

func (o osFS) Open(name string) (File, error) { return o.OpenFile(name, os.O_RDONLY, 0) }

func (osFS) OpenFile(name string, flag int, perm fs.FileMode) (File, error) {
	f, err := vfs.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err // a nil File, not one with a nil *os.File
	}
	return f, nil
}

func (osFS) ReadFile(name string) ([]byte, error)        { return vfs.ReadFile(name) }
func (osFS) ReadDir(dir string) ([]fs.DirEntry, error)   { return vfs.ReadDir(dir) }
func (osFS) Stat(name string) (fs.FileInfo, error)       { return vfs.StatName(name) }
func (osFS) Mkdir(dir string, perm fs.FileMode) error    { return os.Mkdir(dir, perm) }
func (osFS) MkdirAll(dir string, perm fs.FileMode) error { return os.MkdirAll(dir, perm) }
func (osFS) Rename(from, to string) error                { return vfs.OS().Rename(from, to) }
func (osFS) Link(from, to string) error                  { return os.Link(from, to) }
func (osFS) Remove(name string) error                    { return vfs.OS().Remove(name) }
func (osFS) RemoveAll(name string) error                 { return os.RemoveAll(name) }

func (osFS) SyncDir(dir string) error {
	if err := vfs.OS().SyncDir(dir); !syncsNoDir(err) {
		return err
	}
	return nil
}

// syncsNoDir reports whether SyncDir has returned err because the file system cannot sync
// directories. EROFS does not say so: a file system that syncs directories returns it when it has
// become read-only after an error, and then the names may be lost.
func syncsNoDir(err error) bool {
	return errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported)
}

func (osFS) FreeSpace(dir string) (int64, error) {
	space, err := vfs.SpaceOf(vfs.OS(), dir)
	return space.Free, err
}

func (osFS) Lock(name string) (io.Closer, error) {
	lock, err := vfs.OS().Lock(name)
	if err != nil {
		return nil, err
	}
	return lock, nil
}
