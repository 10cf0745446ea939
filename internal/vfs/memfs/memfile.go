package memfs

import (
	"errors"
	"io"
	"io/fs"
	"math"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/tidemark/tidemark/internal/vfs"
)

// maxFileSize is more than any log needs, and fits a slice.
const maxFileSize = min(math.MaxInt, 1<<38)

var errNegative = errors.New("negative offset or size")

// inode is a file of a Mem. It may have several names or none.
type inode struct {
	// Set at creation, then read-only.
	disk *disk
	id   uint64 // unique in the process, except that a file keeps it in a clone and after a crash

	// Under Mem.mu.
	links, handles int

	mu     sync.RWMutex
	data   []byte // len is the size of the file; zeros from there to the capacity
	pages  pages  // takes the place of data if the disk is paged
	blocks blocks
	shared bool   // clones use data too: copy it before the first write
	sum    uint64 // hash of data, if summed
	summed bool
}

var inodes atomic.Uint64 // how many were made

func newInode(d *disk) *inode { return &inode{disk: d, id: inodes.Add(1)} }

func (ino *inode) size() int64 {
	ino.mu.RLock()
	defer ino.mu.RUnlock()
	return ino.length()
}

// memFile is an open file of a Mem.
type memFile struct {
	fs   *Mem
	ino  *inode
	name string // for errors
	mode vfs.Mode

	closed bool // under ino.mu
}

// ReadAt implements [vfs.File].
func (f *memFile) ReadAt(p []byte, off int64) (int, error) {
	f.ino.mu.RLock()
	defer f.ino.mu.RUnlock()
	if f.closed {
		return 0, vfs.PathError("read", f.name, fs.ErrClosed)
	}
	if off < 0 {
		return 0, vfs.PathError("read", f.name, errNegative)
	}
	if off >= f.ino.length() {
		if len(p) == 0 {
			return 0, nil
		}
		return 0, io.EOF
	}
	n := int(min(int64(len(p)), f.ino.length()-off))
	f.ino.read(p[:n], off)
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

// WriteAt implements [vfs.File].
func (f *memFile) WriteAt(p []byte, off int64) (int, error) {
	f.ino.mu.Lock()
	defer f.ino.mu.Unlock()
	if err := f.writable("write", off); err != nil {
		return 0, err
	}
	if len(p) == 0 {
		return 0, nil
	}
	if off > maxFileSize-int64(len(p)) {
		return 0, vfs.PathError("write", f.name, syscall.EFBIG)
	}
	end := f.ino.space(off, off+int64(len(p)))
	if end <= off {
		return 0, vfs.PathError("write", f.name, syscall.ENOSPC)
	}
	n := int(end - off)
	f.ino.write(p[:n], off)
	if n < len(p) {
		return n, vfs.PathError("write", f.name, syscall.ENOSPC)
	}
	return n, nil
}

// Allocate implements [vfs.File].
func (f *memFile) Allocate(size int64) error {
	f.ino.mu.Lock()
	defer f.ino.mu.Unlock()
	if err := f.writable("allocate", size); err != nil {
		return err
	}
	if size > maxFileSize {
		return vfs.PathError("allocate", f.name, syscall.EFBIG)
	}
	if f.ino.disk.copies == always {
		f.ino.grow(size)
	} else if f.ino.extend(0, size) < size {
		return vfs.PathError("allocate", f.name, syscall.ENOSPC)
	}
	return nil
}

// Zero implements [vfs.File]. It does nothing without [Mem.UseZeros].
func (f *memFile) Zero(off, end int64) (bool, error) {
	if !f.fs.zeros {
		return false, nil
	}
	_, err := f.WriteAt(make([]byte, end-off), off)
	return true, err
}

// Spare implements [vfs.File].
func (f *memFile) Spare(size int64) error {
	f.ino.mu.Lock()
	defer f.ino.mu.Unlock()
	if err := f.ino.keepSpare(size); err != nil {
		return vfs.PathError("allocate", f.name, err)
	}
	return nil
}

// Forget implements [vfs.File].
func (f *memFile) Forget(off, end int64) {}

// InPlace implements [vfs.File].
func (f *memFile) InPlace() bool { return true }

func (f *memFile) Renamed(name string) { f.name = name }

// SyncsFollow implements [vfs.File].
func (f *memFile) SyncsFollow() {}

func (f *memFile) WaiveSync() {}

// Clear implements [vfs.File].
func (f *memFile) Clear(off int64) error {
	f.ino.mu.Lock()
	defer f.ino.mu.Unlock()
	if err := f.writable("clear", off); err != nil {
		return err
	}
	if off < f.ino.length() {
		f.ino.disk.release(f.ino.free(off))
		f.ino.clearFrom(off)
	}
	return nil
}

// Truncate implements [vfs.File].
func (f *memFile) Truncate(size int64) error {
	f.ino.mu.Lock()
	defer f.ino.mu.Unlock()
	if err := f.writable("truncate", size); err != nil {
		return err
	}
	if size > maxFileSize {
		return vfs.PathError("truncate", f.name, syscall.EFBIG)
	}
	if size < f.ino.length() {
		f.ino.cut(size)
	} else if f.ino.extend(size-1, size) < size {
		return vfs.PathError("truncate", f.name, syscall.ENOSPC)
	}
	return nil
}

// Sync implements [vfs.File].
func (f *memFile) Sync() error {
	f.fs.mu.RLock()
	defer f.fs.mu.RUnlock()
	f.ino.mu.RLock()
	defer f.ino.mu.RUnlock()
	switch {
	case f.closed:
		return vfs.PathError("sync", f.name, fs.ErrClosed)
	case f.ino.links == 0:
		return vfs.PathError("sync", f.name, vfs.ErrRemoved)
	}
	return nil
}

// Stat implements [vfs.File].
func (f *memFile) Stat() (vfs.Info, error) {
	f.fs.mu.RLock()
	defer f.fs.mu.RUnlock()
	f.ino.mu.RLock()
	defer f.ino.mu.RUnlock()
	if f.closed {
		return vfs.Info{}, vfs.PathError("stat", f.name, fs.ErrClosed)
	}
	return vfs.Info{Size: f.ino.length(), Links: f.ino.links, ID: vfs.FileID{1: f.ino.id}}, nil
}

// Acquire implements [vfs.File].
func (f *memFile) Acquire() error { return nil }

// Release implements [vfs.File].
func (f *memFile) Release() {}

// Close implements [vfs.File].
func (f *memFile) Close() error {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	return f.close()
}

// close is Close. Requires fs.mu.
func (f *memFile) close() error {
	f.ino.mu.Lock()
	closed := f.closed
	f.closed = true
	f.ino.mu.Unlock()
	if closed {
		return vfs.PathError("close", f.name, fs.ErrClosed)
	}
	delete(f.fs.open, f)
	f.ino.handles--
	f.fs.reap(f.ino)
	return nil
}

// writable returns an error if op may not change the file at off. Otherwise it prepares the data
// for a change. Requires ino.mu.
func (f *memFile) writable(op string, off int64) error {
	switch {
	case f.closed:
		return vfs.PathError(op, f.name, fs.ErrClosed)
	case f.mode != vfs.ReadWrite:
		return vfs.PathError(op, f.name, syscall.EBADF)
	case off < 0:
		return vfs.PathError(op, f.name, errNegative)
	}
	f.ino.own()
	return nil
}

// own stops sharing the data, before a change. Requires mu.
func (ino *inode) own() {
	ino.summed = false
	if ino.shared {
		own := make([]byte, len(ino.data)) // unlike append, make leaves zeros up to the capacity
		copy(own, ino.data)
		ino.data, ino.shared = own, false
	}
}
