//go:build !(darwin || dragonfly || freebsd || linux || netbsd || openbsd || windows)

package vfs

import (
	"errors"
	"io/fs"
	"os"
)

// osRenameNew first checks that the name is free, and then renames.
func osRenameNew(from, to string) error {
	_, err := os.Lstat(to)
	switch {
	case err == nil:
		return LinkError("rename", from, to, fs.ErrExist)
	case !errors.Is(err, fs.ErrNotExist):
		return err
	}
	return os.Rename(from, to)
}

var openPlain = os.OpenFile
