package segment

import (
	"errors"
	"path/filepath"

	"github.com/tidemark/tidemark/index"
	"github.com/tidemark/tidemark/internal/vfs"
)

// This file makes the files of segments, new or reused.

// Create makes a file for the segment with the header h, and returns its writer. The file and its
// name are durable then. It has size bytes reserved, which h.Size then says. The calls, in order:
//
//	create 0000000000000001.tmp
//	allocate, write 0+8192, sync
//	rename 0000000000000001.tmp 0000000000000001.seg
//	syncdir
//
// If zeros is not nil, Create writes zeros before the sync, in pieces of [ZeroPiece] bytes. After
// each piece it asks zeros(written, of) whether to go on. A sync of groups that are written over
// these zeros does not wait for the file system's journal.
//
// After a [SyncError] the state of the file is unknown. After any other error, call Create again
// when the cause is gone.
func Create(fsys vfs.FS, dir string, h Header, size int64, zeros func(written, of int64) bool) (*Writer, error) {
	path := Path(dir, h.ID)
	temp := TempPath(path)
	file, err := fsys.Create(temp)
	if err != nil {
		return nil, err
	}
	h.Size = max(size, HeaderSize)
	err = file.Allocate(h.Size)
	if err == nil {
		_, err = file.WriteAt(firstBytes(file, h), 0)
	}
	if err == nil && zeros != nil {
		err = zero(file, HeaderSize, h.Size, zeros)
	}
	return ready(fsys, temp, path, file, h, err)
}

// firstBytes returns the header of a new file. A page of zeros follows if that makes the first sync faster.
func firstBytes(file vfs.File, h Header) []byte {
	if !file.InPlace() {
		return h.Encode()
	}
	return append(h.Encode(), zeros[:min(restPage, h.Size-HeaderSize)]...)
}

// Reserved returns the size of the file, in bytes.
func (w *Writer) Reserved() int64 { return w.size }

// TempPath returns the path that a segment's file has while it is made or waits to be reused.
func TempPath(path string) string { return path[:len(path)-len(Ext)] + TempExt }

// ready syncs a file that was made under a temporary name, renames it, and returns its writer. If
// err is not nil, making the file has failed: ready removes it and returns err.
func ready(fsys vfs.FS, temp, path string, file vfs.File, h Header, err error) (*Writer, error) {
	if err == nil {
		err = syncError(file.Sync())
	}
	if err == nil {
		err = fsys.RenameNew(temp, path)
	}
	if err == nil {
		file.Renamed(path)
		err = syncError(fsys.SyncDir(filepath.Dir(path)))
	}
	if err != nil {
		_ = file.Close() // err is the cause
		_ = fsys.Remove(temp)
		return nil, err
	}
	return newWriter(file, path, h), nil
}

// newWriter returns the writer of a durable file that has only the header h.
func newWriter(file vfs.File, path string, h Header) *Writer {
	return &Writer{file: file, path: path, head: h, index: new(index.Index), outline: new(Outline), off: HeaderSize, size: h.Size, synced: HeaderSize}
}

// SetAside renames the file of a segment that the log has dropped and nobody reads, so that [Reuse]
// can make a new segment of it. It returns the new path. It leaves the file alone and returns "" in
// these cases: the file has another name, as in a backup made of hard links; it has fewer than
// least bytes or more than most; it has holes; or its file system does not write in place. After
// an error the file may be gone.
func SetAside(fsys vfs.FS, path string, least, most int64) (spare string, err error) {
	file, err := fsys.Open(path, vfs.ReadOnly)
	if err != nil {
		return "", err
	}
	info, err := file.Stat()
	inPlace := file.InPlace()
	if cerr := file.Close(); err == nil {
		err = cerr
	}
	if err != nil || info.Links != 1 || info.Size < least || info.Size > most || info.Sparse || !inPlace {
		return "", err
	}
	spare = TempPath(path)
	if err := fsys.Rename(path, spare); err != nil {
		_ = fsys.Remove(spare) // the rename may have taken effect
		return "", err
	}
	return spare, nil
}

// Reuse does what [Create] does, but makes the segment of the file spare, which [SetAside] has
// renamed. A write over the old bytes waits neither for space nor for the file system's journal.
// The calls, in order:
//
//	syncdir                                           the old name is gone
//	write 0000000000000001.tmp 0+8192                 the header, and the rest after it
//	sync 0000000000000001.tmp
//	rename 0000000000000001.tmp 0000000000000002.seg
//	syncdir
//
// Before the write, Reuse cuts the file to size, or reserves what it lacks and writes zeros there,
// as Create does. If there is no space for that, the segment is as large as the file. Reuse fails
// if the file has got another name meanwhile. After any error Reuse removes the file,
// if it can. After a [SyncError] nothing is known of the file.
func Reuse(fsys vfs.FS, dir, spare string, h Header, size int64, zeros func(written, of int64) bool) (*Writer, error) {
	file, err := fsys.Open(spare, vfs.ReadWrite)
	if err != nil {
		_ = fsys.Remove(spare)
		return nil, err
	}
	h.Compat |= CompatReused
	err = syncError(fsys.SyncDir(dir))
	if err == nil {
		h.Size, err = resize(file, size, zeros)
	}
	if err == nil {
		_, err = file.WriteAt(append(h.Encode(), make([]byte, h.restEnd(HeaderSize, h.Size)-HeaderSize)...), 0)
	}
	w, err := ready(fsys, spare, Path(dir, h.ID), file, h, err)
	if err == nil {
		w.rest = h.restEnd(HeaderSize, h.Size)
	}
	return w, err
}

// errLinked is the error of [Reuse], [Adopt], [Writer.Seal] and [Writer.Trim] for a file that has another
// name, as in a backup made of hard links.
var errLinked = errors.New("segment: the file has another name")

// resize makes file as large as size, or leaves it smaller if there is no space. It returns the
// size.
func resize(file vfs.File, size int64, zeros func(written, of int64) bool) (int64, error) {
	info, err := file.Stat()
	switch {
	case err != nil:
		return 0, err
	case info.Links != 1:
		return 0, errLinked
	case info.Size > size:
		return size, file.Truncate(size)
	case info.Size == size:
		return size, nil
	}
	if err = file.Allocate(size); vfs.IsNoSpace(err) {
		return info.Size, file.Truncate(info.Size)
	}
	if err == nil && zeros != nil {
		err = zero(file, info.Size, size, zeros)
	}
	return size, err
}

// ZeroPiece is how many bytes of zeros Create and Reuse write at once.
const ZeroPiece = 256 << 10

func zero(file vfs.File, off, size int64, wanted func(written, of int64) bool) error {
	for {
		end := min(off+ZeroPiece, size)
		if use, err := file.Zero(off, end); err != nil || !use {
			return err
		}
		if off = end; off >= size || !wanted(off, size) {
			return nil
		}
	}
}
