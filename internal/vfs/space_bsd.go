//go:build darwin || dragonfly || freebsd

package vfs

import "golang.org/x/sys/unix"

// countedBlock returns the size in bytes of the blocks that st counts.
func countedBlock(st *unix.Statfs_t) uint64 { return uint64(st.Bsize) }
