package vfs

import (
	"errors"
	"fmt"
	"math"
	"math/bits"
)

// Space is the size of a file system, in bytes.
type Space struct {
	Free  int64 // that a user without privileges may still take
	Total int64
}

// SpaceOf returns the space of the file system that has dir. If the system cannot tell it, or a
// simulated disk has no limit, the error is errors.ErrUnsupported. It is no method of [FS], since a
// type that embeds an FS may have its own method of that name.
func SpaceOf(fsys FS, dir string) (Space, error) { return fsys.space(dir) }

// ErrSpaceUntold is the error of [SpaceOf] on a user's file system that may fill up, and does not tell its free space.
var ErrSpaceUntold error = spaceUntold{}

type spaceUntold struct{}

func (spaceUntold) Error() string { return "the file system does not report its free space" }
func (spaceUntold) Unwrap() error { return errors.ErrUnsupported }

// CheckKeepFree returns an error if a user has asked to keep so many bytes free in dir, and fsys cannot do that. fsys may be nil.
func CheckKeepFree(fsys FS, dir string, bytes int64) error {
	if fsys == nil || bytes <= 0 {
		return nil
	}
	if _, err := SpaceOf(fsys, dir); errors.Is(err, ErrSpaceUntold) {
		return fmt.Errorf("the option KeepFree is %d, but %w: implement its method FreeSpace, or set KeepFree to 0", bytes, err)
	}
	return nil
}

func (osFS) space(dir string) (Space, error) { return osSpace(dir) }

func (w *wrapFS) space(dir string) (Space, error) { return w.base.space(dir) }

// spaceInBlocks returns the space of a file system that counts blocks of size bytes. free is
// negative on BSD once root has taken its share. A FUSE file system without statfs has no blocks.
func spaceInBlocks(free int64, total, size uint64) (Space, error) {
	if total == 0 || size == 0 {
		return Space{}, errors.ErrUnsupported
	}
	bytes := func(blocks uint64) int64 {
		if high, low := bits.Mul64(blocks, size); high == 0 && low <= math.MaxInt64 {
			return int64(low)
		}
		return math.MaxInt64
	}
	return Space{Free: bytes(uint64(max(0, free))), Total: bytes(total)}, nil
}
