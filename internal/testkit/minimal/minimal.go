// Package minimal has the least [files.FS] on which a log runs, for tests. It has no hard links, no identity or count of names
// of a file, no times, and no figure for its free space. A method that the log must not call panics.
package minimal

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
)

// On returns a minimal file system that keeps its files in base.
func On(base vfs.FS) files.FS { return &minimal{base: base} }

// Log returns the file system of a log that runs on On(base). It lacks the timer that closes idle files, so a
// script makes the same calls each time.
func Log(base vfs.FS) vfs.FS { return wal.NewFS(On(base)).(*vfs.Pool).FS }

type minimal struct {
	files.FS // nil
	base     vfs.FS
}

func (m *minimal) OpenFile(name string, flag int, _ fs.FileMode) (files.File, error) {
	f, err := m.open(name, flag)
	if err != nil {
		return nil, err
	}
	return &file{base: f, name: name}, nil
}

func (m *minimal) open(name string, flag int) (vfs.File, error) {
	switch flag {
	case os.O_RDONLY:
		return m.base.Open(name, vfs.ReadOnly)
	case os.O_RDWR:
		return m.base.Open(name, vfs.ReadWrite)
	case os.O_RDWR | os.O_CREATE | os.O_EXCL:
		return m.base.Create(name)
	}
	panic("minimal: flags that the manual does not list")
}

func (m *minimal) ReadDir(dir string) ([]fs.DirEntry, error) {
	names, err := m.base.List(dir)
	var entries []fs.DirEntry
	for _, name := range names {
		entries = append(entries, entry{name: name})
	}
	return entries, err
}

// Stat opens no file, so the FileInfo has no size.
func (m *minimal) Stat(name string) (fs.FileInfo, error) {
	if vfs.HasFile(m.base, name) {
		return info{name: name}, nil
	}
	if _, err := m.base.List(name); err != nil {
		return nil, err
	}
	return info{name: name, mode: fs.ModeDir}, nil
}

func (m *minimal) Mkdir(dir string, _ fs.FileMode) error { return m.base.Mkdir(dir) }
func (m *minimal) Rename(from, to string) error          { return m.base.Rename(from, to) }
func (m *minimal) Remove(name string) error              { return m.base.Remove(name) }
func (m *minimal) SyncDir(dir string) error              { return m.base.SyncDir(dir) }
func (m *minimal) FreeSpace(string) (int64, error)       { return 0, errors.ErrUnsupported }
func (m *minimal) Lock(name string) (io.Closer, error)   { return m.base.Lock(name) }

type file struct {
	files.File // nil
	base       vfs.File
	name       string
}

func (f *file) ReadAt(p []byte, off int64) (int, error)  { return f.base.ReadAt(p, off) }
func (f *file) WriteAt(p []byte, off int64) (int, error) { return f.base.WriteAt(p, off) }
func (f *file) Truncate(size int64) error                { return f.base.Truncate(size) }
func (f *file) Close() error                             { return f.base.Close() }

// Sync does not tell that the file was removed, as that of an *os.File does not.
func (f *file) Sync() error {
	if err := f.base.Sync(); !errors.Is(err, vfs.ErrRemoved) {
		return err
	}
	return nil
}

func (f *file) Stat() (fs.FileInfo, error) {
	got, err := f.base.Stat()
	return info{name: f.name, size: got.Size}, err
}

type entry struct {
	fs.DirEntry // nil
	name        string
}

func (e entry) Name() string { return e.name }

type info struct {
	name string
	size int64
	mode fs.FileMode
}

func (i info) Name() string       { return filepath.Base(i.name) }
func (i info) Size() int64        { return i.size }
func (i info) Mode() fs.FileMode  { return i.mode }
func (i info) ModTime() time.Time { return time.Time{} }
func (i info) IsDir() bool        { return i.mode.IsDir() }
func (i info) Sys() any           { return nil }
