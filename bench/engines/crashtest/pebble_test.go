package crashtest

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/waltest"
)

type pebbleStore struct{ *pebble.DB }

func openPebble(d *waltest.Disk) (store, error) {
	db, err := pebble.Open("db", &pebble.Options{
		FS: pebbleDisk{d}, Logger: quiet{}, MemTableSize: 64 << 10, FormatMajorVersion: pebble.FormatNewest,
	})
	return pebbleStore{db}, err
}

func (s pebbleStore) put(key, value []byte, mode syncMode) error {
	return s.Set(key, value, &pebble.WriteOptions{Sync: mode == synced})
}

func (s pebbleStore) compact() error {
	return s.Compact(context.Background(), []byte{0}, []byte{0xff}, false)
}

func (s pebbleStore) all() (map[string]string, error) {
	it, err := s.NewIter(nil)
	if err != nil {
		return nil, err
	}
	found := map[string]string{}
	for it.First(); it.Valid(); it.Next() {
		found[string(it.Key())] = string(it.Value())
	}
	return found, errors.Join(it.Error(), it.Close())
}

// pebbleDisk is a Disk as Pebble's file system. It adds no sync.
type pebbleDisk struct{ *waltest.Disk }

func file(f files.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return pebbleFile{f}, nil
}

func (d pebbleDisk) Create(name string, _ vfs.DiskWriteCategory) (vfs.File, error) {
	return file(d.Disk.Create(name))
}

func (d pebbleDisk) OpenReadWrite(name string, _ vfs.DiskWriteCategory, _ ...vfs.OpenOption) (vfs.File, error) {
	return file(d.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o666))
}

func (d pebbleDisk) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if err := d.Rename(from, to); err != nil {
		return nil, err
	}
	return d.OpenReadWrite(to, c)
}

func (d pebbleDisk) List(dir string) (names []string, err error) {
	entries, err := d.ReadDir(dir)
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names, err
}

func (d pebbleDisk) Open(name string, _ ...vfs.OpenOption) (vfs.File, error) {
	return file(d.Disk.Open(name))
}

func (d pebbleDisk) OpenDir(name string) (vfs.File, error)  { return file(d.Disk.Open(name)) }
func (d pebbleDisk) Stat(name string) (vfs.FileInfo, error) { return info(d.Disk.Stat(name)) }
func (pebbleDisk) PathBase(path string) string              { return filepath.Base(path) }
func (pebbleDisk) PathJoin(elem ...string) string           { return filepath.Join(elem...) }
func (pebbleDisk) PathDir(path string) string               { return filepath.Dir(path) }
func (pebbleDisk) Unwrap() vfs.FS                           { return nil }
func (pebbleDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{}, vfs.ErrUnsupported
}

// pebbleFile is an open file. SyncTo promises no durability, as on Linux.
type pebbleFile struct{ files.File }

func (f pebbleFile) SyncData() error              { return f.Sync() }
func (f pebbleFile) Stat() (vfs.FileInfo, error)  { return info(f.File.Stat()) }
func (pebbleFile) SyncTo(int64) (bool, error)     { return false, nil }
func (pebbleFile) Preallocate(int64, int64) error { return nil }
func (pebbleFile) Prefetch(int64, int64) error    { return nil }
func (pebbleFile) Fd() uintptr                    { return vfs.InvalidFd }

type fileInfo struct{ fs.FileInfo }

func (fileInfo) DeviceID() vfs.DeviceID { return vfs.DeviceID{} }

func info(i fs.FileInfo, err error) (vfs.FileInfo, error) { return fileInfo{i}, err }

// quiet is Pebble's logger.
type quiet struct{}

func (quiet) Infof(string, ...any)         {}
func (quiet) Errorf(string, ...any)        {}
func (quiet) Fatalf(f string, args ...any) { panic(fmt.Sprintf(f, args...)) }
