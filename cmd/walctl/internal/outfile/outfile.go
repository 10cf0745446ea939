// Package outfile writes a new file that gets its name only when it is complete and durable.
package outfile

import (
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/tidemark/tidemark/internal/vfs"
)

// File is a file that is being written.
type File struct {
	fsys vfs.FS
	path string
	temp string
	file vfs.File
	off  int64
}

// partExt ends the name of a file that is not complete yet.
const partExt = ".part"

// Create begins to write the file at path. The error is fs.ErrExist if it is there already.
func Create(fsys vfs.FS, path string) (*File, error) {
	if file, err := fsys.Open(path, vfs.ReadOnly); err == nil {
		_ = file.Close() // nothing was read
		return nil, &fs.PathError{Op: "create", Path: path, Err: fs.ErrExist}
	}
	o := &File{fsys: fsys, path: path, temp: path + partExt}
	var err error
	o.file, err = fsys.Create(o.temp)
	if errors.Is(err, fs.ErrExist) { // an earlier run was killed
		err = fsys.Remove(o.temp)
		if err == nil {
			o.file, err = fsys.Create(o.temp)
		}
	}
	return o, err
}

// Write appends p to the file.
func (o *File) Write(p []byte) (int, error) {
	n, err := o.file.WriteAt(p, o.off)
	o.off += int64(n)
	return n, err
}

// Finish makes the file durable and gives it its name if err is nil. Otherwise it removes the file
// and returns err.
func (o *File) Finish(err error) error {
	if err == nil {
		err = o.file.Sync()
	}
	if cerr := o.file.Close(); err == nil {
		err = cerr
	}
	if err == nil {
		err = o.fsys.RenameNew(o.temp, o.path)
	}
	if err != nil {
		_ = o.fsys.Remove(o.temp) // err is the cause
		return err
	}
	err = o.fsys.SyncDir(filepath.Dir(o.path))
	if vfs.NoDirSync(err) {
		return nil
	}
	return err
}
