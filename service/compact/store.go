package compact

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
)

// store is the directory with the manifest and the runs.
type store interface {
	load() (Manifest, error)
	create() error
	save(Manifest) error // durably; after an error a crash may leave the old manifest or the new one
	runs() ([]string, error)
	newRun(name string) (wal.FS, error)        // makes its directory; wal.Open syncs the name
	removeRun(name string, pause func()) error // pauses after each file
}

type disk struct {
	files files.FS
	logs  wal.FS
	dir   string
}

func (d disk) load() (Manifest, error) {
	m, err := ReadManifest(d.files, d.dir)
	if err != nil {
		return m, err
	}
	// The last process may have died before it synced the name of the manifest.
	return m, d.files.SyncDir(d.dir)
}

func (d disk) create() error {
	if err := d.files.Mkdir(d.dir, 0o750); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return d.files.SyncDir(filepath.Dir(d.dir))
}

func (d disk) save(m Manifest) error {
	path, data := filepath.Join(d.dir, manifestFile), m.encode()
	err := files.Replace(d.files, path, 0o640, func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	})
	// Replace first removes its temporary file. So a trim finds that space on a full disk.
	if spare, err := d.files.OpenFile(path+files.TempSuffix, os.O_WRONLY|os.O_CREATE, 0o640); err == nil {
		spare.Write(make([]byte, len(data)+512))
		spare.Close()
	}
	return err
}

func (d disk) runs() (names []string, err error) {
	entries, err := d.files.ReadDir(d.dir)
	for _, e := range entries {
		if runName.MatchString(e.Name()) {
			names = append(names, e.Name())
		}
	}
	return names, err
}

func (d disk) newRun(name string) (wal.FS, error) {
	return d.logs, d.files.Mkdir(filepath.Join(d.dir, name), 0o750)
}

func (d disk) removeRun(name string, pause func()) error {
	dir := filepath.Join(d.dir, name)
	entries, _ := d.files.ReadDir(dir) // RemoveAll reports what is left
	for _, e := range entries {
		d.files.Remove(filepath.Join(dir, e.Name()))
		pause()
	}
	return d.files.RemoveAll(dir)
}

// memory keeps each run in a file system of its own, which is freed with the run.
type memory struct{}

func (memory) load() (Manifest, error)        { return Manifest{}, fs.ErrNotExist }
func (memory) create() error                  { return nil }
func (memory) save(Manifest) error            { return nil }
func (memory) runs() ([]string, error)        { return nil, nil }
func (memory) newRun(string) (wal.FS, error)  { return wal.NewMemFS(), nil }
func (memory) removeRun(string, func()) error { return nil }
