//go:build darwin || linux

package vfs

import (
	"io/fs"
	"syscall"
)

func isSparse(info fs.FileInfo) bool {
	const block = 512 // bytes, on every file system
	st, ok := info.Sys().(*syscall.Stat_t)
	return ok && st.Blocks*block < info.Size()
}
