//go:build !linux

package main

import "github.com/tidemark/tidemark/wal"

func oneThread(wal.FS) (wal.FS, int) { panic("there is no strace on this system") }
