//go:build !linux && !windows

package vfs

import "syscall"

// linkCount has the memory for a call that counts the names of a file.
type linkCount struct{ stat syscall.Stat_t }

func (c *linkCount) of(fd uintptr) (int, error) {
	err := syscall.Fstat(int(fd), &c.stat)
	for err == syscall.EINTR {
		err = syscall.Fstat(int(fd), &c.stat)
	}
	return int(c.stat.Nlink), err
}
