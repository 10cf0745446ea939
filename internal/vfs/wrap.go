package vfs

import (
	"io/fs"
	"path/filepath"
	"sync"
	"time"
)

// Op is a method of [FS] or [File].
type Op uint8

// The operations, in the order of the interfaces.
const (
	Mkdir Op = iota
	List
	Create
	Open
	Rename
	Remove
	Link
	SyncDir
	Lock
	ReadAt
	WriteAt
	Allocate
	Zero
	Clear
	Truncate
	Sync
	Stat
	Close

	OpCount // the number of operations
)

var opNames = [OpCount]string{
	"mkdir", "list", "create", "open", "rename", "remove", "link", "syncdir", "lock",
	"read", "write", "allocate", "zero", "clear", "truncate", "sync", "stat", "close",
}

// String returns the name in lower case. ReadAt and WriteAt are "read" and "write".
func (op Op) String() string {
	if op < OpCount {
		return opNames[op]
	}
	return "unknown"
}

// Mutates reports whether the operation changes content or names, or makes them durable. It is
// false for Lock, although that may create a file, and for Zero, which changes no byte that can be
// read.
func (op Op) Mutates() bool {
	switch op {
	case Mkdir, Create, Rename, Remove, Link, SyncDir, WriteAt, Allocate, Clear, Truncate, Sync:
		return true
	}
	return false
}

// Call is one call of a method.
type Call struct {
	Op   Op
	Name string // the path; for a File the present one, if this FS has renamed it
	To   string // the new path of Rename and Link
	Off  int64  // for ReadAt, WriteAt, Zero and Clear
	Size int64  // bytes to read, write or zero, or the new size for Allocate and Truncate
}

// Handler is called instead of a method, and its error is that of the method. It may call do once,
// to make the real call. ReadAt and WriteAt then read or write the first n bytes, and both ints are
// the number of bytes done. For other calls n has no effect, and the ints are 0.
//
// For Create, Open, List, Lock and Stat, a Handler must call do or return an error. If it returns
// an error after do has opened or locked a file, Wrap closes that. Handlers may run concurrently.
type Handler func(c Call, do func(n int) (int, error)) (int, error)

// Wrap returns a file system that passes every call through h to base, also the calls of files and
// locks. The Close of a lock is a Close call. If h is nil, it makes every call.
func Wrap(base FS, h Handler) FS {
	if h == nil {
		h = func(c Call, do func(int) (int, error)) (int, error) { return do(int(c.Size)) }
	}
	return &wrapFS{base: base, h: h, wrapOpen: &wrapOpen{files: map[*wrapFile]bool{}}}
}

type wrapFS struct {
	Sealed
	*wrapOpen

	base FS
	h    Handler
}

// wrapOpen is shared by a wrapFS and its locked directories.
type wrapOpen struct {
	mu    sync.Mutex
	files map[*wrapFile]bool // the open files that still have their name
}

// call passes a call through the handler that reads and writes no bytes.
func (w *wrapFS) call(c Call, fn func() error) error {
	_, err := w.h(c, func(int) (int, error) { return 0, fn() })
	return err
}

func (w *wrapFS) Abs(name string) (string, error) { return w.base.Abs(name) }

func (w *wrapFS) Mkdir(dir string) error {
	return w.call(Call{Op: Mkdir, Name: dir}, func() error { return w.base.Mkdir(dir) })
}

func (w *wrapFS) List(dir string) (names []string, err error) {
	err = w.call(Call{Op: List, Name: dir}, func() (err error) {
		names, err = w.base.List(dir)
		return err
	})
	if err != nil {
		return nil, err
	}
	return names, nil
}

func (w *wrapFS) Create(name string) (File, error) {
	return w.file(Call{Op: Create, Name: name}, func() (File, error) { return w.base.Create(name) })
}

func (w *wrapFS) Open(name string, mode Mode) (File, error) {
	return w.file(Call{Op: Open, Name: name}, func() (File, error) { return w.base.Open(name, mode) })
}

// file passes a call that opens a file through the handler.
func (w *wrapFS) file(c Call, fn func() (File, error)) (File, error) {
	var base File
	err := w.call(c, func() (err error) {
		base, err = fn()
		return err
	})
	if err != nil {
		if base != nil {
			base.Close()
		}
		return nil, err
	}
	if base == nil {
		panic("vfs: handler of " + c.Op.String() + " returned no error without calling do")
	}
	f := &wrapFile{w: w, base: base, name: c.Name}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.files[f] = true
	return f, nil
}

func (w *wrapFS) Rename(from, to string) error { return w.rename(from, to, w.base.Rename) }

// RenameNew is a Rename call for the handler.
func (w *wrapFS) RenameNew(from, to string) error { return w.rename(from, to, w.base.RenameNew) }

func (w *wrapFS) rename(from, to string, rename func(from, to string) error) error {
	return w.call(Call{Op: Rename, Name: from, To: to}, func() error {
		err := rename(from, to)
		if err == nil && filepath.Clean(from) != filepath.Clean(to) {
			w.forget(to) // the replaced file
			w.follow(from, to)
		}
		return err
	})
}

func (w *wrapFS) Remove(name string) error {
	return w.call(Call{Op: Remove, Name: name}, func() error {
		err := w.base.Remove(name)
		if err == nil {
			w.forget(name)
		}
		return err
	})
}

func (w *wrapFS) Link(from, to string) error {
	return w.call(Call{Op: Link, Name: from, To: to}, func() error { return w.base.Link(from, to) })
}

func (w *wrapFS) SyncDir(dir string) error {
	return w.call(Call{Op: SyncDir, Name: dir}, func() error { return w.base.SyncDir(dir) })
}

func (w *wrapFS) IsRoot(dir string) bool { return w.base.IsRoot(dir) }

func (w *wrapFS) MayCreate(dir string) error { return w.base.MayCreate(dir) }

func (w *wrapFS) ListedAt(dir string) (time.Time, bool) { return w.base.ListedAt(dir) }

func (w *wrapFS) Lock(name string) (LockedDir, error) {
	var base LockedDir
	err := w.call(Call{Op: Lock, Name: name}, func() (err error) {
		base, err = w.base.Lock(name)
		return err
	})
	if err != nil {
		if base != nil {
			base.Close()
		}
		return nil, err
	}
	if base == nil {
		panic("vfs: handler of lock returned no error without calling do")
	}
	return &wrapLock{wrapFS: wrapFS{base: base, h: w.h, wrapOpen: w.wrapOpen}, lock: base, name: name}, nil
}

// follow gives the open files with the name from, or below it, their new names.
func (w *wrapFS) follow(from, to string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	from, to = filepath.Clean(from), filepath.Clean(to)
	for f := range w.files {
		was := filepath.Clean(f.name)
		if now := MovedPath(was, from, to); now != was {
			f.name = now
		}
	}
}

// forget makes open files keep the name in their calls, although it is not theirs any more.
func (w *wrapFS) forget(name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	name = filepath.Clean(name)
	for f := range w.files {
		if filepath.Clean(f.name) == name {
			delete(w.files, f)
		}
	}
}

type wrapLock struct {
	wrapFS
	lock LockedDir
	name string
}

// Check does not call the handler: like IsRoot and MayCreate, it changes nothing.
func (l *wrapLock) Check() error { return l.lock.Check() }

func (l *wrapLock) LimitPerm(perm fs.FileMode) { l.lock.LimitPerm(perm) }

func (l *wrapLock) Close() error {
	return l.call(Call{Op: Close, Name: l.name}, l.lock.Close)
}

type wrapFile struct {
	w    *wrapFS
	base File
	name string // under w.mu
}

// about returns a Call that names the file.
func (f *wrapFile) about(op Op, off, size int64) Call {
	f.w.mu.Lock()
	defer f.w.mu.Unlock()
	return Call{Op: op, Name: f.name, Off: off, Size: size}
}

func (f *wrapFile) ReadAt(p []byte, off int64) (int, error) {
	return f.w.h(f.about(ReadAt, off, int64(len(p))), func(n int) (int, error) {
		return f.base.ReadAt(p[:n], off)
	})
}

func (f *wrapFile) WriteAt(p []byte, off int64) (int, error) {
	return f.w.h(f.about(WriteAt, off, int64(len(p))), func(n int) (int, error) {
		return f.base.WriteAt(p[:n], off)
	})
}

func (f *wrapFile) Allocate(size int64) error {
	return f.w.call(f.about(Allocate, 0, size), func() error { return f.base.Allocate(size) })
}

func (f *wrapFile) Zero(off, end int64) (use bool, err error) {
	err = f.w.call(f.about(Zero, off, end-off), func() (err error) {
		use, err = f.base.Zero(off, end)
		return err
	})
	return use, err
}

func (f *wrapFile) SyncsFollow() { f.base.SyncsFollow() }

func (f *wrapFile) WaiveSync() { f.base.WaiveSync() }

func (f *wrapFile) Acquire() error { return f.base.Acquire() }

func (f *wrapFile) Release() { f.base.Release() }

func (f *wrapFile) Spare(size int64) error { return f.base.Spare(size) }

func (f *wrapFile) Forget(off, end int64) { f.base.Forget(off, end) }

func (f *wrapFile) InPlace() bool { return f.base.InPlace() }

func (f *wrapFile) Renamed(name string) { f.base.Renamed(name) }

func (f *wrapFile) Clear(off int64) error {
	return f.w.call(f.about(Clear, off, 0), func() error { return f.base.Clear(off) })
}

func (f *wrapFile) Truncate(size int64) error {
	return f.w.call(f.about(Truncate, 0, size), func() error { return f.base.Truncate(size) })
}

func (f *wrapFile) Sync() error {
	return f.w.call(f.about(Sync, 0, 0), f.base.Sync)
}

func (f *wrapFile) Stat() (info Info, err error) {
	err = f.w.call(f.about(Stat, 0, 0), func() (err error) {
		info, err = f.base.Stat()
		return err
	})
	if err != nil {
		return Info{}, err
	}
	return info, nil
}

func (f *wrapFile) Close() error {
	return f.w.call(f.about(Close, 0, 0), func() error {
		err := f.base.Close()
		f.w.mu.Lock()
		defer f.w.mu.Unlock()
		delete(f.w.files, f)
		return err
	})
}
