//go:build unix

package ownfs

import (
	"io/fs"
	"syscall"
)

// linksOf returns how many names a file has. If info has no count, it returns 1 and false.
func linksOf(info fs.FileInfo) (links int, isCounted bool) {
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return int(st.Nlink), true
	}
	return 1, false
}
