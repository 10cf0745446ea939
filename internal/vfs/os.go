package vfs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// Permissions of new files and directories, before the umask of the process. In a [LockedDir],
// users who may read or write the directory may also read or write its files.
const (
	filePerm = 0o600
	dirPerm  = 0o700
)

// OS returns the operating system's file system.
//
// On Linux, Sync is fdatasync, and Allocate is fallocate. If the file system has no fallocate,
// Allocate writes zeros. Zero has an effect on ext4 and XFS.
//
// On other systems, Sync is os.File.Sync: F_FULLFSYNC on Darwin, FlushFileBuffers on Windows.
// Allocate is F_PREALLOCATE on Darwin. Elsewhere, and where that takes no blocks, it writes zeros.
//
// Lock is flock of the directory on Unix, and LockFileEx of the file on Windows. On other systems
// it fails with errors.ErrUnsupported. SyncDir is fsync or FlushFileBuffers of the directory.
//
// On Windows, renames write through to the disk, and open files can be replaced and removed. If
// another program forbids that, Rename and Remove wait for it for up to two seconds.
//
// All logs of the process share one [Pool] of descriptors. Idle files keep at most a quarter of the
// descriptors that the process may have.
func OS() FS { return system }

var system = newSharedPool(osFS{}, sync.OnceValue(func() int { return min(max(16, osDescriptors()/4), 512) }))

// OSWithPerm is like [OS], but new files in a [LockedDir] get the permissions perm, before the umask.
// Their owner may always read and write them. If perm is 0, it returns OS().
func OSWithPerm(perm fs.FileMode) FS {
	if perm == 0 {
		return system
	}
	return &Pool{osFS{perm: filePerm | perm.Perm()}, system.descriptors}
}

type osFS struct {
	Sealed
	perm fs.FileMode // of new files in a locked directory; 0: those of the directory
}

// Abs implements [FS]. It returns the cleaned name if the user may not search a directory above the
// working directory, since the absolute path would not work.
func (osFS) Abs(name string) (string, error) {
	abs, err := filepath.Abs(name)
	if filepath.IsAbs(name) {
		return abs, err
	}
	if _, above := os.Stat(filepath.Dir(abs)); err == nil && errors.Is(above, fs.ErrPermission) {
		if _, here := os.Stat(filepath.Dir(name)); here == nil {
			return filepath.Clean(name), nil
		}
	}
	return abs, err
}

func (osFS) Mkdir(dir string) error { return os.Mkdir(dir, dirPerm) }

func (osFS) List(dir string) ([]string, error) { return osList(dir) }

func (osFS) Create(name string) (File, error) {
	f, err := openPlain(name, os.O_RDWR|os.O_CREATE|os.O_EXCL, filePerm)
	return newOSFile(f, new(atomic.Uint64), err)
}

func (osFS) Open(name string, mode Mode) (File, error) {
	f, err := openPlain(name, mode.flag(), 0)
	return newOSFile(f, new(atomic.Uint64), err)
}

// flag returns the mode for [os.OpenFile].
func (m Mode) flag() int {
	if m == ReadWrite {
		return os.O_RDWR
	}
	return os.O_RDONLY
}

func (osFS) Rename(from, to string) error    { return osRename(from, to) }
func (osFS) RenameNew(from, to string) error { return osRenameNew(from, to) }
func (osFS) Remove(name string) error        { return osRemove(name) }
func (osFS) Link(from, to string) error      { return os.Link(from, to) }
func (osFS) SyncDir(dir string) error        { return osSyncDir(dir) }
func (osFS) IsRoot(dir string) bool          { return osIsRoot(dir) }

// MayCreate implements [FS].
func (osFS) MayCreate(dir string) error {
	if err := osMayCreate(dir); err != nil {
		return &fs.PathError{Op: "create a file in", Path: dir, Err: err}
	}
	return nil
}

// ListedAt implements [FS].
func (osFS) ListedAt(dir string) (at time.Time, ok bool) {
	info, err := os.Stat(dir)
	if err != nil {
		return at, false
	}
	return info.ModTime(), true
}

// Lock implements [FS].
func (o osFS) Lock(name string) (LockedDir, error) {
	path := filepath.Dir(name)
	dir, err := openDir(path)
	if err != nil {
		return nil, err
	}
	perm := o.permIn(dir)
	file, err := openPlain(name, os.O_RDWR|os.O_CREATE|os.O_EXCL, perm)
	isNew := err == nil
	if isNew { // another one may be a link to any file
		osGive(file, dir)
		if o.perm == 0 && perm != filePerm {
			_ = file.Chmod(perm) // despite the umask; some file systems have no modes
		}
	} else if file, err = openPlain(name, os.O_RDWR|os.O_CREATE, perm); err != nil {
		dir.Close()
		return nil, err
	}
	d, what, spare := &osDir{osFS: o, path: path, real: path, dir: dir, locked: dir}, path, file
	if isNew {
		d.newFile = name
	}
	if real, err := evalSymlinks(path); err == nil {
		d.real = real
	}
	d.root, _ = os.Stat(rootOf(path))
	if err = osLock(dir); err != nil && osLocksNoDir(err) {
		d.locked, what, spare = file, name, nil
		err = osLock(file)
	}
	if spare != nil {
		spare.Close() // it is needed only where directories cannot be locked
	}
	if err != nil {
		d.Close()
		return nil, &fs.PathError{Op: "lock", Path: what, Err: err}
	}
	return d, nil
}

// osDir is a locked directory.
type osDir struct {
	osFS
	path   string      // cleaned
	real   string      // path without symbolic links
	root   fs.FileInfo // the root directory of path; nil: not known
	dir    *os.File    // the directory
	locked *os.File    // dir, or the file that is locked instead

	newFile string      // the file that Lock has made; "": it was there
	denied  fs.FileMode // the permissions that no new file gets

	kind    atomic.Uint64 // see osFile
	listing sync.Mutex    // held while dir is read, since dir has one offset
}

// has reports whether name is in the directory.
func (d *osDir) has(name string) bool { return filepath.Dir(name) == d.path }

// LimitPerm implements [LockedDir].
func (d *osDir) LimitPerm(perm fs.FileMode) {
	d.denied = fs.ModePerm &^ (filePerm | perm)
	if d.newFile == "" || d.permOf(d.newFile)&d.denied == 0 {
		return
	}
	if file, err := openOwn(d.newFile, os.O_RDWR); err == nil { // it is empty, so a failure shows nothing
		_ = file.Chmod(d.permOf(d.newFile) &^ d.denied)
		_ = file.Close()
	}
}

// permIn returns the permissions of new files in dir. By default, users who may read dir may read
// its files.
func (o osFS) permIn(dir *os.File) fs.FileMode {
	if o.perm != 0 {
		return o.perm
	}
	info, err := dir.Stat()
	if err != nil {
		return filePerm
	}
	return filePerm | info.Mode().Perm()&0o666
}

func rootOf(path string) string { return filepath.VolumeName(path) + string(filepath.Separator) }

// Check implements [LockedDir]. After a chroot, the path does not lead to the directory any more.
// Then Check returns nil.
func (d *osDir) Check() error {
	if root, err := os.Stat(rootOf(d.path)); err == nil && d.root != nil && !os.SameFile(root, d.root) {
		return nil
	}
	open, err := d.dir.Stat()
	if errors.Is(err, fs.ErrNotExist) { // see staler
		return PathError("find", d.path, ErrMoved)
	}
	if err != nil {
		return err
	}
	now, err := os.Stat(d.real)
	if errors.Is(err, fs.ErrNotExist) || err == nil && !os.SameFile(open, now) {
		return PathError("find", d.path, ErrMoved)
	}
	return err
}

// Close implements [LockedDir].
func (d *osDir) Close() error {
	osUnlock(d.locked)
	err := d.dir.Close()
	if d.locked != d.dir {
		err = errors.Join(err, d.locked.Close())
	}
	return err
}

// osFile is an os.File with the other calls of [File].
type osFile struct {
	*os.File
	raw   syscall.RawConn // keeps the descriptor from being closed under a call
	every everySync

	name   string // for errors; File has the name by which it was opened
	zeroed bool   // Allocate had to write zeros

	syncsFollow bool // see SyncsFollow

	// The last results of system and born; 0: not known yet. The files of an osDir share kind.
	kind  *atomic.Uint64
	birth atomic.Uint64
}

func newOSFile(f *os.File, kind *atomic.Uint64, err error) (File, error) {
	if err != nil {
		return nil, err
	}
	raw, err := f.SyscallConn()
	if err != nil {
		f.Close()
		return nil, err
	}
	return &osFile{File: f, raw: raw, name: f.Name(), kind: kind}, nil
}

// Renamed implements [File].
func (f *osFile) Renamed(name string) { f.name = name }

// isStale implements staler.
func (f *osFile) isStale() bool {
	_, err := f.File.Stat()
	return errors.Is(err, fs.ErrNotExist)
}

// errNameless is the error of a file that the system looks for by a name, and does not find.
var errNameless = fmt.Errorf("%w: %w", ErrRemoved, fs.ErrNotExist)

// Name returns the present name.
func (f *osFile) Name() string { return f.name }

// named returns err, an error of the os.File, with the present name of the file.
func (f *osFile) named(err error) error {
	if at, ok := err.(*fs.PathError); ok && at.Path != f.name {
		return &fs.PathError{Op: at.Op, Path: f.name, Err: at.Err}
	}
	return err
}

// ReadAt implements [File]. After an error of the disk it tries once more, so that a bad sector fails only its own page.
func (f *osFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(p, off)
	if err != nil && IsUnreadable(err) {
		f.splitCache(off+int64(n), off+int64(len(p)))
		var more int
		more, err = f.File.ReadAt(p[n:], off+int64(n))
		n += more
	}
	return n, f.named(err)
}

// Truncate implements [File].
func (f *osFile) Truncate(size int64) error { return f.named(f.File.Truncate(size)) }

func (f *osFile) Stat() (Info, error) {
	fi, err := f.File.Stat()
	if errors.Is(err, fs.ErrNotExist) { // see staler
		return Info{}, PathError("stat", f.name, errNameless)
	}
	if err != nil {
		return Info{}, f.named(err)
	}
	links, id, err := f.identity(fi)
	return Info{Size: fi.Size(), Links: links, ID: id, Written: fi.ModTime(), Sparse: isSparse(fi)}, err
}

// Acquire implements [File].
func (f *osFile) Acquire() error { return nil }

// Release implements [File].
func (f *osFile) Release() {}

// WaiveSync implements [File].
func (f *osFile) WaiveSync() {}

// SyncsFollow implements [File].
func (f *osFile) SyncsFollow() { f.syncsFollow = true }

// Close implements [File].
func (f *osFile) Close() error { return f.named(f.File.Close()) }

func (f *osFile) Allocate(size int64) error {
	fi, err := f.File.Stat()
	if err != nil {
		return f.named(err)
	}
	if fi.Size() >= size {
		return nil
	}
	return f.allocate(fi, size)
}

// allocateWith grows the file from one size to another. take asks the system for so many bytes past the end of the file.
// If it cannot, or if the file lacks the blocks afterwards, zeros take them.
func (f *osFile) allocateWith(take func(bytes int64) error, from, size int64) error {
	err := take(size - from)
	if IsNoSpace(err) {
		return err
	}
	if err != nil {
		return f.writeZeros(from, size)
	}
	if err := f.Truncate(size); err != nil {
		return err
	}
	info, err := f.File.Stat()
	if err != nil || !isSparse(info) {
		return f.named(err)
	}
	return f.writeZeros(from, size)
}

// control calls fn with the descriptor and wraps its error.
func (f *osFile) control(op string, fn func(fd uintptr) error) error {
	var err error
	if f.raw.Control(func(fd uintptr) { err = fn(fd) }) != nil {
		err = fs.ErrClosed // the only reason why fn is not called
	}
	if err != nil {
		return &fs.PathError{Op: op, Path: f.Name(), Err: err}
	}
	return nil
}

// zeros is never written to. On Linux its size is also that of the folios in the page cache. Larger ones slow down
// small syncs, and smaller ones slow down large syncs.
var zeros [64 << 10]byte

func (f *osFile) writeZeros(off, end int64) error {
	for off < end {
		n, err := f.WriteAt(zeros[:min(end-off, int64(len(zeros)))], off)
		if err != nil {
			return err
		}
		off += int64(n)
	}
	return nil
}
