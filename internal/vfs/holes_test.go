package vfs_test

import (
	"bytes"
	"io"
	"math/rand/v2"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
)

// badDisk fails each read that touches [from, to).
type badDisk struct {
	data     []byte
	from, to int64
	err      error
	failures int
}

func (d *badDisk) ReadAt(p []byte, off int64) (int, error) {
	if off < d.to && off+int64(len(p)) > d.from {
		d.failures++
		return 0, d.err
	}
	return bytes.NewReader(d.data).ReadAt(p, off)
}

func TestReadAroundLosesOnlyTheBadBytes(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	data := bytes.Repeat([]byte{1}, 5*4096)
	for range 2000 {
		size := int64(512) << r.IntN(5)
		from := r.Int64N(int64(len(data))/size) * size
		d := &badDisk{data: data, from: from, to: from + size, err: syscall.EIO}
		off := r.Int64N(int64(len(data)))
		end := off + 1 + r.Int64N(int64(len(data))-off)

		want := bytes.Clone(data)
		clear(want[d.from:d.to])
		var wantHoles []vfs.Hole
		readable := end - off
		if off < d.to && end > d.from {
			wantHoles = []vfs.Hole{{Off: max(off, d.from), End: min(end, d.to), Err: syscall.EIO}}
			readable = wantHoles[0].Off - off
		}
		got := bytes.Repeat([]byte{2}, int(end-off))
		n, holes, err := vfs.ReadAround(d, got, off)
		require.NoError(t, err)
		require.Equal(t, wantHoles, holes)
		require.True(t, bytes.Equal(want[off:end], got[:n]))

		n, err = vfs.ReadUpToHole(d, got, off)
		require.EqualValues(t, readable, n)
		require.Equal(t, wantHoles != nil, vfs.IsUnreadable(err))
	}
}

func TestReadAroundTriesABadPageFourTimes(t *testing.T) {
	d := &badDisk{data: make([]byte, 1<<20), from: 8192, to: 12288, err: syscall.EIO}
	_, _, err := vfs.ReadAround(d, make([]byte, 1<<20), 0)
	require.NoError(t, err)
	require.Equal(t, 4, d.failures)
}

func TestReadAroundReturnsOtherErrors(t *testing.T) {
	d := &badDisk{data: make([]byte, 10000), from: 512, to: 1024, err: syscall.EIO}
	n, holes, err := vfs.ReadAround(d, make([]byte, 20000), 0)
	require.Equal(t, 10000, n)
	require.Len(t, holes, 1)
	require.Equal(t, io.EOF, err)

	d.err = syscall.EBADF
	_, holes, err = vfs.ReadAround(d, make([]byte, 20000), 0)
	require.Empty(t, holes)
	require.Equal(t, syscall.EBADF, err)
}
