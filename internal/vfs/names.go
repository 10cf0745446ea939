package vfs

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// PathError returns the error of a call that takes one name.
func PathError(op, name string, err error) error {
	return &fs.PathError{Op: op, Path: name, Err: err}
}

// LinkError returns the error of a call that takes two names. It wraps err, or its cause if it is an *fs.PathError.
func LinkError(op, from, to string, err error) error {
	if p, ok := err.(*fs.PathError); ok {
		err = p.Err
	}
	return &os.LinkError{Op: op, Old: from, New: to, Err: err}
}

// MovedPath returns the path of a file after the directory from, which may be above it, got the path to.
func MovedPath(path, from, to string) string {
	if rest, ok := strings.CutPrefix(path, from); ok && (rest == "" || rest[0] == filepath.Separator) {
		return to + rest
	}
	return path
}
