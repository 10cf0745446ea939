package storage

import (
	"cmp"

	"golang.org/x/sys/unix"
)

func diskSpace(dir string) (free, total int64, err error) {
	var s unix.Statfs_t
	err = unix.Statfs(dir, &s)
	free, total = spaceOf(&s)
	return free, total, err
}

// spaceOf counts as the log does for its option KeepFree: in blocks of f_frsize. f_bsize is only
// the best size of a write, and is 256 times larger on virtiofs.
func spaceOf(s *unix.Statfs_t) (free, total int64) {
	block := int64(cmp.Or(s.Frsize, s.Bsize))
	return int64(s.Bavail) * block, int64(s.Blocks) * block
}
