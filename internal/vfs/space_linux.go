package vfs

import (
	"cmp"

	"golang.org/x/sys/unix"
)

// countedBlock returns the size in bytes of the blocks that st counts. On Linux f_bsize is only the
// best size of a write: virtiofs has 1 MiB there, and counts blocks of 4 KiB.
func countedBlock(st *unix.Statfs_t) uint64 { return uint64(cmp.Or(st.Frsize, st.Bsize)) }
