package ownfs

import (
	"errors"
	"io"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/files"
)

type file struct {
	on   files.FS
	file files.File
	name string // the present one
}

// ReadAt keeps the rules of vfs.File, which are stricter than those of io.ReaderAt. A short read without an error is no end
// of the file: recovery would cut the log there.
func (f *file) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.file.ReadAt(p, off)
	switch isEnd := errors.Is(err, io.EOF); {
	case isEnd && n == len(p):
		return n, nil
	case isEnd:
		return n, io.EOF
	case err == nil && n < len(p):
		err = errShortRead
	}
	return n, named("read", f.name, err)
}

var errShortRead = errors.New("short read without an error")

func (f *file) WriteAt(p []byte, off int64) (int, error) {
	n, err := f.file.WriteAt(p, off)
	if err == nil && n < len(p) {
		err = io.ErrShortWrite
	}
	return n, named("write", f.name, err)
}

// Allocate reserves nothing for a segment, since zeros would double the bytes that reach the disk. It writes them only
// to the reserve of a layer, which has no other use than to hold space.
func (f *file) Allocate(size int64) error {
	info, err := f.Stat()
	switch {
	case err != nil || info.Size >= size:
		return err
	case filepath.Base(f.name) != segment.ReserveName:
		return f.Truncate(size)
	}
	zeros := make([]byte, min(piece, size-info.Size))
	for off := info.Size; off < size && err == nil; off += piece {
		_, err = f.WriteAt(zeros[:min(piece, size-off)], off)
	}
	return err
}

// piece is the most bytes that Allocate and Clear pass in one call.
const piece = 256 << 10

// Clear writes only over the bytes that are not zero. The others may be a hole, and the disk may be full. It cannot cut
// the file and grow it again, since a file that a crash leaves short counts as damaged.
func (f *file) Clear(off int64) error {
	buf := make([]byte, piece)
	for ; ; off += piece {
		n, readErr := f.ReadAt(buf, off)
		if readErr != nil && readErr != io.EOF {
			return readErr
		}
		if from := slices.IndexFunc(buf[:n], func(b byte) bool { return b != 0 }); from >= 0 {
			for buf[n-1] == 0 {
				n--
			}
			clear(buf)
			if _, err := f.WriteAt(buf[from:n], off+int64(from)); err != nil {
				return err
			}
		}
		if readErr == io.EOF {
			return nil
		}
	}
}

func (f *file) Truncate(size int64) error { return named("truncate", f.name, f.file.Truncate(size)) }

func (f *file) Sync() error {
	if err := f.file.Sync(); err != nil {
		return named("sync", f.name, err)
	}
	if f.isRemoved() {
		return vfs.PathError("sync", f.name, vfs.ErrRemoved)
	}
	return nil
}

// isRemoved reports whether the file is known to have no name. Without a count of its names, it looks for a file with its own.
func (f *file) isRemoved() bool {
	if info, err := f.file.Stat(); err == nil {
		if links, isCounted := linksOf(info); isCounted {
			return links == 0
		}
	}
	_, err := f.on.Stat(f.name)
	return errors.Is(err, fs.ErrNotExist)
}

func (f *file) Stat() (vfs.Info, error) {
	info, err := f.file.Stat()
	if errors.Is(err, fs.ErrNotExist) { // the Windows drives of WSL cannot describe an open file after its rename
		info, err = f.on.Stat(f.name)
	}
	if err != nil {
		return vfs.Info{}, named("stat", f.name, err)
	}
	links, _ := linksOf(info)
	return vfs.Info{Size: info.Size(), Links: links}, nil
}

func (f *file) Close() error { return named("close", f.name, f.file.Close()) }

func (f *file) Renamed(name string) { f.name = name }

func (f *file) Spare(int64) error               { return errors.ErrUnsupported }
func (f *file) Zero(int64, int64) (bool, error) { return false, nil }
func (f *file) InPlace() bool                   { return false }
func (f *file) Forget(int64, int64)             {}
func (f *file) SyncsFollow()                    {}
func (f *file) WaiveSync()                      {}
func (f *file) Acquire() error                  { return nil }
func (f *file) Release()                        {}
