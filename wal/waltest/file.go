package waltest

import (
	"errors"
	"io"
	"io/fs"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/wal/files"
)

// Create works like os.Create. It creates the file, or truncates an existing one, and opens it
// for reading and writing.
func (d *Disk) Create(name string) (files.File, error) {
	return d.OpenFile(name, syscall.O_RDWR|syscall.O_CREAT|syscall.O_TRUNC, 0o666)
}

// Open works like os.Open. The file is open for reading only. Open also opens a directory, for
// Sync, Stat and Close. Such a file knows the directory by its path: do not rename the directory
// meanwhile.
func (d *Disk) Open(name string) (files.File, error) {
	return d.OpenFile(name, syscall.O_RDONLY, 0)
}

// OpenFile works like os.OpenFile. It ignores perm, and all flags but O_RDONLY, O_WRONLY,
// O_RDWR, O_APPEND, O_CREATE, O_EXCL and O_TRUNC. A file opened with O_WRONLY can also be read.
//
// O_CREATE without O_EXCL, and O_TRUNC, take two calls: the power may fail between looking for
// the file and creating it, and between opening it and truncating it.
func (d *Disk) OpenFile(name string, flag int, perm fs.FileMode) (files.File, error) {
	f, err := d.openFile(name, flag)
	if errors.Is(err, syscall.EISDIR) && flag == syscall.O_RDONLY {
		return &dir{d: d, name: name}, nil
	}
	if err != nil {
		return nil, err
	}
	return &file{d: d, file: f, name: name, append: flag&syscall.O_APPEND != 0}, nil
}

func (d *Disk) openFile(name string, flag int) (vfs.File, error) {
	mode := vfs.ReadOnly
	if flag&(syscall.O_WRONLY|syscall.O_RDWR) != 0 {
		mode = vfs.ReadWrite
	}
	if flag&syscall.O_CREAT != 0 && flag&syscall.O_EXCL != 0 {
		return d.fs.Create(name)
	}
	f, err := d.fs.Open(name, mode)
	if errors.Is(err, fs.ErrNotExist) && flag&syscall.O_CREAT != 0 {
		return d.fs.Create(name)
	}
	if err != nil || flag&syscall.O_TRUNC == 0 {
		return f, err
	}
	if err := f.Truncate(0); err != nil {
		_ = f.Close() // the error of Truncate counts
		return nil, err
	}
	return f, nil
}

// ReadFile works like os.ReadFile.
func (d *Disk) ReadFile(name string) ([]byte, error) {
	f, err := d.Open(name)
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(f)
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	return data, err
}

// file is an open file.
type file struct {
	d      *Disk
	file   vfs.File
	name   string
	append bool

	mu  sync.Mutex
	pos int64 // where the next Read or Write starts
}

func (f *file) Name() string { return f.name }

func (f *file) Read(p []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	n, err := f.file.ReadAt(p, f.pos)
	f.pos += int64(n)
	if n > 0 && err == io.EOF {
		err = nil
	}
	return n, err
}

func (f *file) ReadAt(p []byte, off int64) (int, error) { return f.file.ReadAt(p, off) }

func (f *file) Write(p []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.append {
		f.d.appending.Lock()
		defer f.d.appending.Unlock()
		info, err := f.file.Stat()
		if err != nil {
			return 0, err
		}
		f.pos = info.Size
	}
	n, err := f.file.WriteAt(p, f.pos)
	f.pos += int64(n)
	return n, err
}

func (f *file) WriteAt(p []byte, off int64) (int, error) { return f.file.WriteAt(p, off) }

func (f *file) Seek(off int64, whence int) (int64, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch whence {
	case io.SeekCurrent:
		off += f.pos
	case io.SeekEnd:
		info, err := f.file.Stat()
		if err != nil {
			return 0, err
		}
		off += info.Size
	}
	if off < 0 || whence < io.SeekStart || whence > io.SeekEnd {
		return 0, &fs.PathError{Op: "seek", Path: f.name, Err: fs.ErrInvalid}
	}
	f.pos = off
	return off, nil
}

func (f *file) Truncate(size int64) error { return f.file.Truncate(size) }
func (f *file) Close() error              { return f.file.Close() }

func (f *file) Sync() error {
	err := f.file.Sync()
	if errors.Is(err, vfs.ErrRemoved) { // the log wants to know that, but an *os.File does not tell
		return nil
	}
	return err
}

func (f *file) Stat() (fs.FileInfo, error) {
	info, err := f.file.Stat()
	if err != nil {
		return nil, err
	}
	return fileInfo{name: filepath.Base(f.name), size: info.Size, mode: 0o644}, nil
}

type fileInfo struct {
	name string
	size int64
	mode fs.FileMode
}

func (i fileInfo) Name() string       { return i.name }
func (i fileInfo) Size() int64        { return i.size }
func (i fileInfo) Mode() fs.FileMode  { return i.mode }
func (i fileInfo) ModTime() time.Time { return time.Time{} }
func (i fileInfo) IsDir() bool        { return i.mode.IsDir() }
func (i fileInfo) Sys() any           { return nil }
