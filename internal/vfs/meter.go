package vfs

import (
	"errors"
	"io/fs"
	"path/filepath"
	"sync"
	"sync/atomic"
)

// Metered is a locked directory that keeps the sum of the sizes of some of its files. It makes no call of its own. It learns
// the names from the first List, the size of an old file from a Stat, and all changes from the calls that make them.
type Metered struct {
	LockedDir
	path   string
	counts func(base string) bool

	mu      sync.Mutex
	files   map[string]*fileSize // by base name; nil: before the first List
	sum     int64                // of the known sizes in files
	unknown int                  // sizes in files
}

// fileSize is the size of one file. It changes only under Metered.mu.
type fileSize struct {
	bytes   atomic.Int64 // negative: not known
	isNamed bool         // it is in Metered.files
}

// Meter returns dir, which is at path, with a meter for the files whose base names count. The caller lists dir before it
// changes any of them.
func Meter(dir LockedDir, path string, counts func(base string) bool) *Metered {
	return &Metered{LockedDir: dir, path: filepath.Clean(path), counts: counts}
}

// Bytes returns the sum, or -1 while the size of a file is not known. It waits for no call.
func (m *Metered) Bytes() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.files == nil || m.unknown > 0 {
		return -1
	}
	return m.sum
}

// List implements [FS].
func (m *Metered) List(dir string) ([]string, error) {
	names, err := m.LockedDir.List(dir)
	m.mu.Lock()
	defer m.mu.Unlock()
	if err != nil || m.files != nil || filepath.Clean(dir) != m.path {
		return names, err
	}
	m.files = make(map[string]*fileSize, len(names))
	sizes := make([]fileSize, len(names))
	for i, base := range names {
		sizes[i].bytes.Store(-1)
		m.put(base, &sizes[i])
	}
	return names, nil
}

// Create implements [FS].
func (m *Metered) Create(name string) (File, error) {
	f, err := m.LockedDir.Create(name)
	if err != nil {
		return nil, err
	}
	size := new(fileSize)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.put(m.base(name), size)
	return &meteredFile{f, m, size}, nil
}

// Open implements [FS].
func (m *Metered) Open(name string, mode Mode) (File, error) {
	f, err := m.LockedDir.Open(name, mode)
	m.mu.Lock()
	defer m.mu.Unlock()
	size := m.files[m.base(name)]
	if err != nil || size == nil || mode == ReadOnly && size.bytes.Load() >= 0 {
		return f, err
	}
	return &meteredFile{f, m, size}, nil
}

// Rename implements [FS].
func (m *Metered) Rename(from, to string) error {
	return m.moved(from, to, m.LockedDir.Rename(from, to))
}

// RenameNew implements [FS].
func (m *Metered) RenameNew(from, to string) error {
	return m.moved(from, to, m.LockedDir.RenameNew(from, to))
}

// Remove implements [FS].
func (m *Metered) Remove(name string) error { return m.moved(name, "", m.LockedDir.Remove(name)) }

// moved notes the end of a rename or, if to is "", of a removal. It returns err, the result of that call.
func (m *Metered) moved(from, to string, err error) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	size := m.take(m.base(from))
	if size != nil && err == nil {
		m.put(m.base(to), size)
	}
	return err
}

// base returns the base name of a file in the directory, and "" for any other.
func (m *Metered) base(name string) string {
	if name == "" || filepath.Dir(name) != m.path {
		return ""
	}
	return filepath.Base(name)
}

// put gives a file that base name, if that counts. Requires mu.
func (m *Metered) put(base string, size *fileSize) {
	if m.files == nil || !m.counts(base) {
		return
	}
	m.take(base)
	m.files[base] = size
	size.isNamed = true
	m.add(size, 1)
}

// take removes a base name, and returns the size of its file, or nil. Requires mu.
func (m *Metered) take(base string) *fileSize {
	size := m.files[base]
	if size != nil {
		m.add(size, -1)
		size.isNamed = false
		delete(m.files, base)
	}
	return size
}

// add counts size n more times. Requires mu.
func (m *Metered) add(size *fileSize, n int) {
	switch bytes := size.bytes.Load(); {
	case !size.isNamed:
	case bytes < 0:
		m.unknown += n
	default:
		m.sum += int64(n) * bytes
	}
}

// meteredFile is an open file of a Metered.
type meteredFile struct {
	File
	m    *Metered
	size *fileSize
}

// resize sets the size to next(the size so far).
func (f *meteredFile) resize(next func(was int64) int64) {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	f.m.add(f.size, -1)
	f.size.bytes.Store(next(f.size.bytes.Load()))
	f.m.add(f.size, 1)
}

// reach notes that the file has at least end bytes. Most writes are within the file, and take no lock here.
func (f *meteredFile) reach(end int64) {
	if was := f.size.bytes.Load(); 0 <= was && was < end {
		f.resize(func(was int64) int64 { return max(was, end) })
	}
}

func (f *meteredFile) WriteAt(p []byte, off int64) (int, error) {
	n, err := f.File.WriteAt(p, off)
	if n > 0 {
		f.reach(off + int64(n))
	}
	return n, err
}

func (f *meteredFile) Allocate(size int64) error {
	err := f.File.Allocate(size)
	if err == nil {
		f.reach(size)
	}
	return err
}

func (f *meteredFile) Truncate(size int64) error {
	err := f.File.Truncate(size)
	if err == nil {
		f.resize(func(int64) int64 { return size })
	}
	return err
}

func (f *meteredFile) Stat() (Info, error) {
	info, err := f.File.Stat()
	if err != nil || f.size.bytes.Load() >= 0 {
		return info, err
	}
	f.resize(func(was int64) int64 {
		if was >= 0 { // a Truncate has overtaken this call
			return was
		}
		return info.Size
	})
	return info, nil
}
