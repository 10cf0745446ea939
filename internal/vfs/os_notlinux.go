//go:build !linux

package vfs

import (
	"errors"
	"io/fs"
	"sync"
)

// allocate takes the space from other files. A later write is certain to get it only if the file system
// writes in place: not on APFS and ZFS.
func (f *osFile) allocate(info fs.FileInfo, size int64) error {
	return f.allocateWith(f.preallocate, info.Size(), size)
}

// Zero does nothing. Either allocate has written zeros, or no measurement says that they help.
func (f *osFile) Zero(int64, int64) (bool, error) { return false, nil }

// Clear implements [File]. It frees no space.
func (f *osFile) Clear(off int64) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	return f.writeZeros(off, info.Size)
}

// Spare is not supported: there is no such call. So on APFS and ZFS a truncation on a full disk may
// fail.
func (f *osFile) Spare(int64) error { return errors.ErrUnsupported }

// Forget does nothing: there is no such call.
func (f *osFile) Forget(int64, int64) {}

// splitCache does nothing: there is no such call.
func (f *osFile) splitCache(int64, int64) {}

// InPlace is false: APFS does not write in place, and the others were not measured.
func (f *osFile) InPlace() bool { return false }

// born is 0: APFS does not reuse inode numbers, and of the others this is not known.
func (f *osFile) born() (at uint64, lasts bool, err error) { return 0, true, nil }

// everySync has memory for the call that follows every sync, so that it allocates nothing. The
// function is made once, and sets err.
type everySync struct {
	mu    sync.Mutex
	named func(fd uintptr)
	err   error
	links linkCount
}

// Sync implements [File].
func (f *osFile) Sync() error {
	if err := f.File.Sync(); err != nil {
		return f.named(err)
	}
	s := &f.every
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.named == nil {
		s.named = func(fd uintptr) {
			var n int
			if n, s.err = s.links.of(fd); s.err == nil && n == 0 {
				s.err = ErrRemoved
			}
		}
	}
	if f.raw.Control(s.named) != nil {
		s.err = fs.ErrClosed // the only reason why it is not called
	}
	if s.err != nil {
		return PathError("sync", f.name, s.err)
	}
	return nil
}

// WriteAt implements [File].
func (f *osFile) WriteAt(p []byte, off int64) (int, error) {
	n, err := f.File.WriteAt(p, off)
	return n, f.named(err)
}

func hasNoLinks(string) bool { return false }
