package waltest

import (
	"errors"
	"io"
	"io/fs"
	"math"
	"path/filepath"
	"sync/atomic"
	"syscall"

	"github.com/tidemark/tidemark/internal/vfs"
)

// ReadDir works like os.ReadDir. It returns the entries of the directory, sorted by name.
func (d *Disk) ReadDir(dir string) ([]fs.DirEntry, error) {
	names, err := d.fs.List(dir)
	if err != nil {
		return nil, err
	}
	entries := make([]fs.DirEntry, len(names))
	for i, name := range names {
		path := filepath.Join(dir, name)
		_, err := d.core.List(path)
		entries[i] = dirEntry{d: d, path: path, dir: err == nil}
	}
	return entries, nil
}

// Mkdir works like os.Mkdir. It ignores perm.
func (d *Disk) Mkdir(dir string, perm fs.FileMode) error { return d.fs.Mkdir(dir) }

// MkdirAll works like os.MkdirAll. It ignores perm.
func (d *Disk) MkdirAll(dir string, perm fs.FileMode) error {
	if _, err := d.fs.List(dir); err == nil {
		return nil
	}
	err := d.fs.Mkdir(dir)
	if parent := filepath.Dir(dir); errors.Is(err, fs.ErrNotExist) && parent != dir {
		if err = d.MkdirAll(parent, perm); err == nil {
			err = d.fs.Mkdir(dir)
		}
	}
	if errors.Is(err, fs.ErrExist) {
		if _, notDir := d.fs.List(dir); notDir == nil { // a concurrent call has made it
			return nil
		}
	}
	return err
}

// Stat works like os.Stat. It takes three calls: it opens the file, and closes it again. The time is
// zero.
func (d *Disk) Stat(name string) (fs.FileInfo, error) {
	f, err := d.Open(name)
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	return info, err
}

// Rename works like os.Rename. It does not move a directory into another one.
func (d *Disk) Rename(from, to string) error { return d.fs.Rename(from, to) }

// Link works like os.Link.
func (d *Disk) Link(from, to string) error { return d.fs.Link(from, to) }

// Remove works like os.Remove.
func (d *Disk) Remove(name string) error { return d.fs.Remove(name) }

// RemoveAll works like os.RemoveAll. Each file and directory is a call of its own, so the power may
// fail between them.
func (d *Disk) RemoveAll(name string) error {
	names, err := d.fs.List(name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // it does not exist, or is a file
		return err
	}
	for _, below := range names {
		if err := d.RemoveAll(filepath.Join(name, below)); err != nil {
			return err
		}
	}
	if err := d.fs.Remove(name); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// SyncDir makes the names in the directory durable, like Sync of an open directory on Unix. It
// returns when they are. The name of the directory itself is in its parent: sync that too.
func (d *Disk) SyncDir(dir string) error { return d.fs.SyncDir(dir) }

// FreeSpace returns the rest of the limit in bytes: see [Disk.SetLimit]. Without a limit it returns math.MaxInt64.
func (d *Disk) FreeSpace(dir string) (int64, error) {
	space, err := vfs.SpaceOf(d.fs, dir)
	if errors.Is(err, errors.ErrUnsupported) {
		return math.MaxInt64, nil
	}
	return space.Free, err
}

// Lock locks the directory of name, as [files.FS] says. The lock ends with the process: see
// [Disk.Kill].
func (d *Disk) Lock(name string) (io.Closer, error) {
	lock, err := d.fs.Lock(name)
	if err != nil {
		return nil, err
	}
	return lock, nil
}

// dir is an open directory.
type dir struct {
	d      *Disk
	name   string
	closed atomic.Bool
}

func (f *dir) Name() string { return f.name }

func (f *dir) Sync() error {
	if f.closed.Load() {
		return f.refuse("sync", fs.ErrClosed)
	}
	return f.d.fs.SyncDir(f.name)
}

func (f *dir) Stat() (fs.FileInfo, error) {
	if f.closed.Load() {
		return nil, f.refuse("stat", fs.ErrClosed)
	}
	return fileInfo{name: filepath.Base(f.name), mode: fs.ModeDir | 0o755}, nil
}

func (f *dir) Close() error {
	if f.closed.Swap(true) {
		return f.refuse("close", fs.ErrClosed)
	}
	return nil
}

func (f *dir) Read([]byte) (int, error)           { return 0, f.refuse("read", syscall.EISDIR) }
func (f *dir) ReadAt([]byte, int64) (int, error)  { return 0, f.refuse("read", syscall.EISDIR) }
func (f *dir) Write([]byte) (int, error)          { return 0, f.refuse("write", syscall.EBADF) }
func (f *dir) WriteAt([]byte, int64) (int, error) { return 0, f.refuse("write", syscall.EBADF) }
func (f *dir) Seek(int64, int) (int64, error)     { return 0, f.refuse("seek", syscall.EISDIR) }
func (f *dir) Truncate(int64) error               { return f.refuse("truncate", syscall.EINVAL) }

func (f *dir) refuse(op string, err error) error {
	return &fs.PathError{Op: op, Path: f.name, Err: err}
}

// dirEntry implements fs.DirEntry. Its calls go to the core, so they are neither traced nor
// failed.
type dirEntry struct {
	d    *Disk
	path string
	dir  bool
}

func (e dirEntry) Name() string      { return filepath.Base(e.path) }
func (e dirEntry) IsDir() bool       { return e.dir }
func (e dirEntry) String() string    { return fs.FormatDirEntry(e) }
func (e dirEntry) Type() fs.FileMode { return e.mode().Type() }

func (e dirEntry) mode() fs.FileMode {
	if e.dir {
		return fs.ModeDir | 0o755
	}
	return 0o644
}

func (e dirEntry) Info() (fs.FileInfo, error) {
	info := fileInfo{name: e.Name(), mode: e.mode()}
	if e.dir {
		return info, nil
	}
	f, err := e.d.core.Open(e.path, vfs.ReadOnly)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	stat, err := f.Stat()
	info.size = stat.Size
	return info, err
}
