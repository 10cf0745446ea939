package storage

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal/journal"
)

// restoringFile is durable before all other files of a restore, and is removed after them.
const restoringFile = "restoring"

// restoredNames are the other files and directories that a restore makes.
var restoredNames = []string{LogsDir, metaDir, journal.Dir, identityFile}

// BeginRestore marks an empty or new directory, so that only d opens it.
func (d *Dir) BeginRestore() error {
	names, err := d.List(d.Path)
	if err == nil {
		err = d.checkNotRestoring()
	}
	if err != nil {
		return err
	} else if i := slices.IndexFunc(names, func(name string) bool { return !isOfFileSystem(name) }); i >= 0 {
		return reason.New(reason.Invalid, "%s is not empty: it has %q; a restore needs a new directory", d.Path, names[i])
	}
	if err := d.disk.Files.MkdirAll(d.Path, dirPerm); err != nil {
		return err
	}
	file, err := d.disk.Files.OpenFile(filepath.Join(d.Path, restoringFile), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o640)
	if err != nil {
		return err
	}
	d.restoring = true
	return errors.Join(file.Close(), d.SyncDir(d.Path))
}

// isOfFileSystem reports whether a file system or a file manager makes that name, such as .snapshot.
func isOfFileSystem(name string) bool { return name == "lost+found" || strings.HasPrefix(name, ".") }

// EndRestore makes a closed directory usable, durably.
func (d *Dir) EndRestore() error {
	if err := d.SyncDir(d.Path); err != nil {
		return err
	}
	return errors.Join(d.Remove(filepath.Join(d.Path, restoringFile)), d.SyncDir(d.Path))
}

// UndoRestore removes the files of a closed directory, if BeginRestore has marked it.
func (d *Dir) UndoRestore() error {
	if !d.restoring {
		return nil
	} else if err := errors.Join(d.Touch(filepath.Join(d.Path, restoringFile)), d.SyncDir(d.Path)); err != nil { // EndRestore may have failed
		return err
	}
	for _, name := range restoredNames {
		if err := d.Remove(filepath.Join(d.Path, name)); err != nil {
			return err
		}
	}
	return d.EndRestore()
}

func (d *Dir) checkNotRestoring() error {
	if d.restoring {
		return nil
	}
	_, err := d.Read(filepath.Join(d.Path, restoringFile))
	if err == nil {
		return reason.New(reason.Invalid, "a restore into %s has not ended: if it no longer runs, empty the directory and restore again", d.Path)
	} else if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
