//go:build unix

package server

import "syscall"

// maxDescriptors returns the number of files that the process may have open, or 2^20 if that is less.
func maxDescriptors() int64 {
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) != nil {
		return 1 << 20
	}
	return int64(min(limit.Cur, 1<<20))
}
