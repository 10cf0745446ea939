package pebblewal_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/waltest"
)

// diskFS is a waltest.Disk as Pebble's file system. Once the disk has ended the process, changes
// seem to succeed and have no effect. After errors Pebble would exit or never close.
type diskFS struct{ *waltest.Disk }

func (d diskFS) mute(err error) error {
	if err != nil && d.Killed() {
		return nil
	}
	return err
}

func (d diskFS) file(f files.File, err error) (vfs.File, error) {
	if err != nil && d.Killed() {
		return vfs.NewMem().Create("lost", vfs.WriteCategoryUnspecified)
	}
	if err != nil {
		return nil, err
	}
	return diskFile{f, d}, nil
}

func (d diskFS) Create(name string, _ vfs.DiskWriteCategory) (vfs.File, error) {
	if err := d.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	f, err := d.Disk.Create(name)
	// Pebble creates a manifest, creates its marker and removes the old marker, with no SyncDir in
	// between. It relies on the file system to keep that order, and a Disk does not.
	if err == nil && (strings.Contains(name, "MANIFEST-") || strings.Contains(name, "marker.")) {
		err = d.SyncDir(filepath.Dir(name))
	}
	return d.file(f, err)
}

func (d diskFS) Open(name string, _ ...vfs.OpenOption) (vfs.File, error) {
	f, err := d.Disk.Open(name)
	if err != nil {
		return nil, err
	}
	return diskFile{f, d}, nil
}

func (d diskFS) OpenReadWrite(name string, _ vfs.DiskWriteCategory, _ ...vfs.OpenOption) (vfs.File, error) {
	return d.file(d.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o666))
}

func (d diskFS) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if err := d.Rename(from, to); err != nil {
		return nil, err
	}
	return d.OpenReadWrite(to, c)
}

func (d diskFS) List(dir string) (names []string, err error) {
	entries, err := d.ReadDir(dir)
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names, err
}

func (d diskFS) OpenDir(name string) (vfs.File, error)    { return d.file(d.Disk.Open(name)) }
func (d diskFS) Remove(name string) error                 { return d.mute(d.Disk.Remove(name)) }
func (d diskFS) Rename(from, to string) error             { return d.mute(d.Disk.Rename(from, to)) }
func (d diskFS) Stat(name string) (vfs.FileInfo, error)   { return info(d.Disk.Stat(name)) }
func (diskFS) PathBase(path string) string                { return filepath.Base(path) }
func (diskFS) PathJoin(elem ...string) string             { return filepath.Join(elem...) }
func (diskFS) PathDir(path string) string                 { return filepath.Dir(path) }
func (diskFS) GetDiskUsage(string) (vfs.DiskUsage, error) { return vfs.DiskUsage{}, vfs.ErrUnsupported }
func (diskFS) Unwrap() vfs.FS                             { return nil }

type diskFile struct {
	files.File
	on diskFS
}

func (f diskFile) Write(p []byte) (int, error) {
	if n, err := f.File.Write(p); f.on.mute(err) != nil {
		return n, err
	}
	return len(p), nil
}

func (f diskFile) Close() error                 { return f.on.mute(f.File.Close()) }
func (f diskFile) Sync() error                  { return f.on.mute(f.File.Sync()) }
func (f diskFile) SyncData() error              { return f.Sync() }
func (f diskFile) Stat() (vfs.FileInfo, error)  { return info(f.File.Stat()) }
func (diskFile) SyncTo(int64) (bool, error)     { return false, nil }
func (diskFile) Preallocate(int64, int64) error { return nil }
func (diskFile) Prefetch(int64, int64) error    { return nil }
func (diskFile) Fd() uintptr                    { return vfs.InvalidFd }

type fileInfo struct{ fs.FileInfo }

func (fileInfo) DeviceID() vfs.DeviceID { return vfs.DeviceID{} }

func info(i fs.FileInfo, err error) (vfs.FileInfo, error) { return fileInfo{i}, err }
