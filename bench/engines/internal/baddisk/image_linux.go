package baddisk

import (
	"context"
	"os"
	"slices"
	"sync"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

const imageName = "image"

// directory is the root of the FUSE file system.
type directory struct {
	fs.Inode
	image *image
}

func (d *directory) OnAdd(ctx context.Context) {
	d.AddChild(imageName, d.NewPersistentInode(ctx, d.image, fs.StableAttr{}), false)
}

// image has the bytes of the device. A read fails as a whole if it has a bad sector, as a request to a disk does.
type image struct {
	fs.Inode
	file *os.File

	mu  sync.Mutex
	bad []int64 // offsets
}

func (m *image) spoil(off int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.bad = append(m.bad, off)
}

func (m *image) heal() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.bad = nil
}

func (m *image) isBad(off, end int64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.ContainsFunc(m.bad, func(bad int64) bool { return bad < end && off < bad+SectorSize })
}

// Open turns off the image's own page cache, which would widen a bad sector or hide it.
func (m *image) Open(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return nil, fuse.FOPEN_DIRECT_IO, 0
}

func (m *image) Getattr(_ context.Context, _ fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	out.Mode = 0o600
	out.Size = size
	return 0
}

func (m *image) Read(_ context.Context, _ fs.FileHandle, p []byte, off int64) (fuse.ReadResult, syscall.Errno) {
	if m.isBad(off, off+int64(len(p))) {
		return nil, syscall.EIO
	}
	n, err := m.file.ReadAt(p, off)
	return fuse.ReadResultData(p[:n]), fs.ToErrno(err)
}

func (m *image) Write(_ context.Context, _ fs.FileHandle, p []byte, off int64) (uint32, syscall.Errno) {
	n, err := m.file.WriteAt(p, off)
	return uint32(n), fs.ToErrno(err)
}

// Fsync does nothing, since the image need not survive the test.
func (m *image) Fsync(context.Context, fs.FileHandle, uint32) syscall.Errno { return 0 }
