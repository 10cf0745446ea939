//go:build !darwin && !linux

package vfs

import (
	"errors"
	"io/fs"
)

func (f *osFile) preallocate(int64) error { return errors.ErrUnsupported }

func isSparse(fs.FileInfo) bool { return false }
