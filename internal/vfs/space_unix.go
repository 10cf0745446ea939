//go:build darwin || dragonfly || freebsd || linux

package vfs

import (
	"path/filepath"

	"golang.org/x/sys/unix"
)

func osSpace(dir string) (Space, error) {
	var st unix.Statfs_t
	if err := retry(func() error { return unix.Statfs(dir, &st) }); err != nil {
		return Space{}, PathError("statfs", dir, err)
	}
	return statSpace(&st)
}

// space asks by the descriptor, since the path leads elsewhere after a chroot.
func (d *osDir) space(dir string) (Space, error) {
	if filepath.Clean(dir) != d.path {
		return osSpace(dir)
	}
	var st unix.Statfs_t
	if err := d.at(func(fd int) error { return unix.Fstatfs(fd, &st) }); err != nil {
		return Space{}, PathError("statfs", dir, err)
	}
	return statSpace(&st)
}

func statSpace(st *unix.Statfs_t) (Space, error) {
	return spaceInBlocks(int64(st.Bavail), uint64(st.Blocks), countedBlock(st))
}
