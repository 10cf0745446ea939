// Package restoremark has the files that mark a log as restored. A restore writes them, and so does a repair that gives up
// records. wal.Open and walctl look for them.
package restoremark

import (
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/tidemark/tidemark/internal/vfs"
)

// Files in the directory of a log.
const (
	Restoring = "RESTORING"  // exists while a restore runs, and after one that was interrupted
	Restored  = ".restored"  // says where a restored log came from
	GivingUp  = ".giving-up" // marks a log as restored while its FRONT cannot, until a program opens it
)

// BeginGivingUp durably marks the log in dir as restored. It comes before the step that loses records.
func BeginGivingUp(fsys vfs.FS, dir string) error {
	file, err := fsys.Create(filepath.Join(dir, GivingUp))
	if err == nil {
		err = errors.Join(file.Sync(), file.Close())
	}
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return fsys.SyncDir(dir)
}

// EndGivingUp durably removes the mark of [BeginGivingUp], if it is there.
func EndGivingUp(fsys vfs.FS, dir string) error {
	err := fsys.Remove(filepath.Join(dir, GivingUp))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return fsys.SyncDir(dir)
}
