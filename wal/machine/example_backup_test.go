package machine_test

import (
	"io"
	"path/filepath"

	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/machine"
)

// backUp copies a running bank to the new directory to. The machine with the name N has its store in db/stores/N.
func backUp(m *machine.Machine[*bank, int64], fsys files.FS, to string) error {
	return m.Checkpoint(filepath.Join(to, "log"), func(name string) error {
		return copyFiles(fsys, filepath.Join("db", "stores", name), filepath.Join(to, "stores", name))
	})
}

// copyFiles makes a durable copy of the files in a directory.
func copyFiles(fsys files.FS, from, to string) error {
	list, err := fsys.ReadDir(from)
	if err != nil {
		return err
	}
	if err := fsys.MkdirAll(to, 0o700); err != nil {
		return err
	}
	for _, file := range list {
		if err := copyFile(fsys, filepath.Join(from, file.Name()), filepath.Join(to, file.Name())); err != nil {
			return err
		}
	}
	for dir := to; dir != filepath.Dir(dir); dir = filepath.Dir(dir) { // MkdirAll has made no name durable
		if err := fsys.SyncDir(filepath.Dir(dir)); err != nil {
			return err
		}
	}
	return nil
}

func copyFile(fsys files.FS, from, to string) error {
	f, err := fsys.Open(from)
	if err != nil {
		return err
	}
	defer f.Close()
	return files.Replace(fsys, to, 0o600, func(w io.Writer) error {
		_, err := io.Copy(w, f)
		return err
	})
}
