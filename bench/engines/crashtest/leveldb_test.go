package crashtest

import (
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/syndtr/goleveldb/leveldb"
	"github.com/syndtr/goleveldb/leveldb/opt"
	"github.com/syndtr/goleveldb/leveldb/storage"
	"github.com/syndtr/goleveldb/leveldb/util"

	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/waltest"
)

type levelStore struct{ *leveldb.DB }

func openLevelDB(d *waltest.Disk) (store, error) {
	db, err := leveldb.Open(levelDisk{d}, &opt.Options{WriteBuffer: 4 << 10})
	return levelStore{db}, err
}

func (s levelStore) put(key, value []byte, mode syncMode) error {
	return s.Put(key, value, &opt.WriteOptions{Sync: mode == synced})
}

func (s levelStore) compact() error { return s.CompactRange(util.Range{}) }

func (s levelStore) all() (map[string]string, error) {
	it := s.NewIterator(nil, nil)
	defer it.Release()
	found := map[string]string{}
	for it.Next() {
		found[string(it.Key())] = string(it.Value())
	}
	return found, it.Error()
}

// levelDisk is a Disk as goleveldb's storage, since its own storage for files calls package os.
// Like that one, levelDisk syncs the directory only with a manifest and with CURRENT. It lacks the
// fallback to a backup or a temporary copy of CURRENT.
type levelDisk struct{ disk *waltest.Disk }

func (d levelDisk) Lock() (storage.Locker, error) { return d, nil }
func (d levelDisk) Unlock()                       {}
func (d levelDisk) Log(string)                    {}
func (d levelDisk) Close() error                  { return nil }

func (d levelDisk) Open(fd storage.FileDesc) (storage.Reader, error) { return d.disk.Open(fd.String()) }
func (d levelDisk) Remove(fd storage.FileDesc) error                 { return d.disk.Remove(fd.String()) }

func (d levelDisk) Rename(from, to storage.FileDesc) error {
	return d.disk.Rename(from.String(), to.String())
}

func (d levelDisk) Create(fd storage.FileDesc) (storage.Writer, error) {
	f, err := d.disk.Create(fd.String())
	if err != nil || fd.Type != storage.TypeManifest {
		return f, err
	}
	return manifest{f, d.disk}, nil
}

func (d levelDisk) SetMeta(fd storage.FileDesc) error {
	return files.Replace(d.disk, "CURRENT", 0o644, func(w io.Writer) error {
		_, err := fmt.Fprintln(w, fd)
		return err
	})
}

func (d levelDisk) GetMeta() (storage.FileDesc, error) {
	text, err := d.disk.ReadFile("CURRENT")
	if errors.Is(err, fs.ErrNotExist) {
		err = fs.ErrNotExist
	}
	return parseName(string(text)), err
}

func (d levelDisk) List(types storage.FileType) (list []storage.FileDesc, err error) {
	entries, err := d.disk.ReadDir(".")
	for _, e := range entries {
		if fd := parseName(e.Name()); fd.Type&types != 0 {
			list = append(list, fd)
		}
	}
	return list, err
}

// parseName is the inverse of FileDesc.String. It returns zero for other names.
func parseName(name string) storage.FileDesc {
	for format, typ := range map[string]storage.FileType{
		"MANIFEST-%d": storage.TypeManifest, "%d.log": storage.TypeJournal,
		"%d.ldb": storage.TypeTable, "%d.tmp": storage.TypeTemp,
	} {
		fd := storage.FileDesc{Type: typ}
		if _, err := fmt.Sscanf(name, format, &fd.Num); err == nil {
			return fd
		}
	}
	return storage.FileDesc{}
}

type manifest struct {
	files.File
	disk *waltest.Disk
}

func (f manifest) Sync() error {
	if err := f.File.Sync(); err != nil {
		return err
	}
	return f.disk.SyncDir(".")
}
