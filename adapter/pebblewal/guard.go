package pebblewal

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A guard is an empty file that makes pebble.Open refuse its directory, and change nothing. Pebble takes the file for a
// malformed marker, and its error has the name.
const (
	// tablesGuard is in dir/pebble while the log may have batches that the tables lack.
	tablesGuard = "marker.pebblewal-has-newer-batches--call-its-Detach-first"

	// placeGuard is in dir until Detach. That is often the old place of the database, where plain Pebble would begin an empty one.
	placeGuard = "marker.pebblewal-has-moved-the-database--call-its-Detach-first"
)

// guardAll keeps plain Pebble out of both directories of the database in dir.
func guardAll(on vfs.FS, dir string) error {
	if err := guard(on, dir, placeGuard); err != nil {
		return err
	}
	return guard(on, filepath.Join(dir, pebbleName), tablesGuard)
}

// guard durably puts the guard with that name into dir.
func guard(on vfs.FS, dir, name string) error {
	path := filepath.Join(dir, name)
	if _, err := on.Stat(path); err != nil { // Create would first remove it
		f, err := on.Create(path, vfs.WriteCategoryUnspecified)
		if err != nil {
			return err
		}
		if err := f.Close(); err != nil {
			return err
		}
	}
	return syncDir(on, dir)
}

// unguard durably removes the guard with that name from dir, if it is there.
func unguard(on vfs.FS, dir, name string) error {
	if err := on.Remove(filepath.Join(dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return syncDir(on, dir)
}

func syncDir(on vfs.FS, dir string) error {
	f, err := on.OpenDir(dir)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// pastGuard is a file system on which Pebble does not see the guard of its tables.
type pastGuard struct{ vfs.FS }

func (p pastGuard) Unwrap() vfs.FS { return p.FS }

func (p pastGuard) List(dir string) ([]string, error) {
	names, err := p.FS.List(dir)
	return slices.DeleteFunc(names, func(name string) bool { return name == tablesGuard }), err
}
