package main

import (
	"errors"
	"math/rand/v2"
	"path/filepath"
	"sync/atomic"
	"syscall"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// scarce is a disk that can be full. Then calls that need space fail, and so do some writes to
// segments, after a part of the bytes.
type scarce struct{ full, opening atomic.Bool }

func (d *scarce) handle(c vfs.Call, do func(int) (int, error)) (int, error) {
	if !d.full.Load() {
		return do(int(c.Size))
	}
	switch {
	case c.Op == vfs.Allocate, c.Op == vfs.Create:
		return 0, syscall.ENOSPC
	case c.Op == vfs.WriteAt && !d.opening.Load() && filepath.Ext(c.Name) == segment.Ext && rand.IntN(4) == 0:
		n, err := do(rand.IntN(int(c.Size)))
		return n, errors.Join(err, syscall.ENOSPC)
	}
	return do(int(c.Size))
}
