// Package reserve holds disk space for the owner of a log, which needs some in order to free more.
package reserve

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/inner"
)

// File is a file without data in the log's directory. Unlike the space of KeepFree, no other program can take its space.
// It is for one goroutine at a time, except for Size.
type File struct {
	log  *inner.Log
	path string

	renewed bool // this process has allocated the file. An older one may share its blocks with a copy
	inPlace bool // the file system is known not to copy on write
	size    atomic.Int64
}

const (
	appendRoom   = 32 << 10         // bytes that the file leaves to appends when it grows
	commitWithin = 35 * time.Second // btrfs commits every 30 s by default
	pollEvery    = 20 * time.Millisecond
)

// New returns the reserve of a log. It changes nothing.
func New(log *inner.Log) *File {
	r := &File{log: log, path: filepath.Join(log.Dir, segment.ReserveName)}
	if f, err := r.log.FS.Open(r.path, vfs.ReadOnly); err == nil {
		defer f.Close()     // it has no data
		info, _ := f.Stat() // without a size, the owner makes the file anew
		r.inPlace = f.InPlace()
		if !info.Sparse { // a copy may have the size, and no blocks
			r.size.Store(info.Size)
		}
	}
	return r
}

// Size returns the bytes that the file holds.
func (r *File) Size() int64 { return r.size.Load() }

// Lacks reports whether the disk is known to have fewer bytes free.
func (r *File) Lacks(bytes int64) bool {
	space, err := vfs.SpaceOf(r.log.FS, r.log.Dir)
	return err == nil && space.Free < bytes
}

// Fill makes the file hold that size. It keeps the file of an earlier process only if the disk has no room for a new one.
func (r *File) Fill(size int64) error {
	if r.size.Load() >= size && (r.renewed || r.Lacks(size+r.log.KeepFreeAt(size)+appendRoom)) {
		return nil
	}
	return r.Resize(size)
}

// Empty gives up the space. btrfs frees it only with its next commit, so Empty waits for that. Otherwise each write would
// come too early, and the reserve would take the space back before the next one.
func (r *File) Empty() {
	had := r.size.Load()
	err := r.Take(0)
	if err != nil || r.inPlace { // the next write reports a disk that is still full
		return
	}
	for began := time.Now(); time.Since(began) < commitWithin; time.Sleep(pollEvery) {
		if space, err := vfs.SpaceOf(r.log.FS, r.log.Dir); err != nil || space.Free >= had/2 {
			return
		}
	}
}

// Take is Resize, but on a full disk it also takes the space that the log can spare.
func (r *File) Take(size int64) error {
	err := r.Resize(size)
	if vfs.IsNoSpace(err) {
		_ = r.log.WithRoom(func() error { // an append reports a log that has failed
			err = r.Resize(size)
			return err
		})
	}
	return err
}

// TakeAllBut gives the file the largest size up to most that leaves room for an append of so many bytes.
func (r *File) TakeAllBut(bytes, most int64) {
	var size int64
	if space, err := vfs.SpaceOf(r.log.FS, r.log.Dir); err == nil {
		all := r.size.Load() + space.Free
		size = all - r.log.KeepFreeAt(all) - appendRoom - bytes
	}
	size = min(max(0, size), most)
	if size < r.size.Load() && !r.inPlace {
		size = cutBelow(size)
	}
	_ = r.Resize(size) // the next relief tries again
}

// Resize gives the file that size, if that leaves room for appends. If the file shrinks, it may keep the rest of a piece: see pieces.go.
// The errors are those of the file system.
func (r *File) Resize(size int64) error {
	if had := r.size.Load(); r.renewed && size < had && !r.inPlace {
		size = min(cutAbove(size), had)
	}
	if r.renewed && size == r.size.Load() {
		return nil
	}
	if err := r.log.Ended(); errors.Is(err, wal.ErrClosed) {
		return err // the directory may have another writer by now
	}
	f, err := r.log.FS.Open(r.path, vfs.ReadWrite)
	if errors.Is(err, fs.ErrNotExist) {
		r.size.Store(0)
		if size == 0 {
			return nil
		}
		f, err = r.log.FS.Create(r.path)
	}
	if err != nil {
		return err
	}
	defer f.Close() // it has no data
	r.inPlace = f.InPlace()
	if !r.renewed || size < r.size.Load() {
		kept := size
		if !r.renewed {
			kept = 0
		}
		if err := f.Truncate(kept); err != nil {
			return err
		}
		r.renewed = true
		r.size.Store(kept)
	}
	return r.grow(f, size)
}

func (r *File) grow(f vfs.File, size int64) error {
	had := r.size.Load()
	if size == had {
		return nil
	}
	space, err := vfs.SpaceOf(r.log.FS, r.log.Dir)
	want := size - had + r.log.KeepFreeAt(max(0, space.Free-size+had)) + appendRoom
	if err == nil && space.Free < want {
		return fmt.Errorf("%s: the disk has %d bytes free, want %d: %w", r.path, space.Free, want, syscall.ENOSPC)
	}
	for at := had; at < size; {
		end := size
		if !r.inPlace {
			end = min(size, cutAbove(at+1))
		}
		if err := extend(f, at, end); err != nil {
			return errors.Join(err, f.Truncate(had))
		}
		at = end
	}
	r.size.Store(size)
	return nil
}

// extend gives f the blocks from had to size. Allocate alone would take none on btrfs.
func extend(f vfs.File, had, size int64) error {
	err := f.Spare(size - had)
	if errors.Is(err, errors.ErrUnsupported) {
		return f.Allocate(size)
	}
	if err != nil {
		return err
	}
	return f.Truncate(size)
}

// HeldNote is that of the log.
func (r *File) HeldNote() string { return r.log.HeldNote() }
