//go:build linux || darwin || freebsd

package storage

import "golang.org/x/sys/unix"

func diskInodes(dir string) (free, total int64, err error) {
	var s unix.Statfs_t
	err = unix.Statfs(dir, &s)
	return int64(s.Ffree), int64(s.Files), err
}
