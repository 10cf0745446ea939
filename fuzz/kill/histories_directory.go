package main

import (
	"fmt"
	"os"
	"runtime"
)

// directory is the place of the log. Where possible its path is a symbolic link, so a restore replaces
// the log in one step.
type directory struct {
	path    string
	version int // the link points to this version; 0: there is no link, and no backup can be restored
}

// backupVersion is the version that holds the backup.
const backupVersion = 0

func newDirectory(path string) (*directory, error) {
	d := &directory{path: path}
	if err := os.Mkdir(d.pathOf(1), 0o700); err != nil {
		return nil, err
	}
	if runtime.GOOS != "windows" { // it cannot replace a link to a directory
		_ = d.linkToNext() // fails where there are no symbolic links
	}
	return d, nil
}

func (d *directory) canRestore() bool { return d.version > 0 }

// backUp copies the closed log.
func (d *directory) backUp() error {
	if err := os.RemoveAll(d.pathOf(backupVersion)); err != nil {
		return err
	}
	return os.CopyFS(d.pathOf(backupVersion), os.DirFS(d.path))
}

// restore puts a copy of the backup in the place of the closed log.
func (d *directory) restore() error {
	if err := os.CopyFS(d.pathOf(d.version+1), os.DirFS(d.pathOf(backupVersion))); err != nil {
		return err
	}
	if err := d.linkToNext(); err != nil {
		return err
	}
	return os.RemoveAll(d.pathOf(d.version - 1))
}

func (d *directory) linkToNext() error {
	if err := os.Symlink(d.pathOf(d.version+1), d.path+".new"); err != nil {
		return err
	}
	d.version++
	return os.Rename(d.path+".new", d.path)
}

func (d *directory) pathOf(version int) string { return fmt.Sprintf("%s.%d", d.path, version) }
