package vfs

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

const allocated = 256 << 10 // bytes

// allocateBy grows a file of four bytes, and returns its content. take stands for the call of macOS.
func allocateBy(t *testing.T, take func(f *osFile, bytes int64) error) ([]byte, error) {
	path := filepath.Join(t.TempDir(), "a")
	file, err := osFS{}.Create(path)
	require.NoError(t, err)
	defer file.Close()
	f := file.(*osFile)
	_, err = f.WriteAt([]byte("head"), 0)
	require.NoError(t, err)
	failure := f.allocateWith(func(bytes int64) error { return take(f, bytes) }, 4, allocated)
	info, err := f.Stat()
	require.NoError(t, err)
	require.False(t, info.Sparse, "the file lacks blocks")
	content, err := os.ReadFile(path)
	require.NoError(t, err)
	return content, failure
}

func TestBlocksThatTheSystemHasTakenGetNoZeros(t *testing.T) {
	content, err := allocateBy(t, func(f *osFile, bytes int64) error {
		_, err := f.WriteAt(append(make([]byte, bytes-4), "tail"...), 4) // zeros would erase this
		return errors.Join(err, f.Sync())
	})
	require.NoError(t, err)
	require.Len(t, content, allocated)
	require.Equal(t, "tail", string(content[allocated-4:]))
}

func TestZerosTakeTheBlocksThatTheSystemHasNot(t *testing.T) {
	for _, answer := range []error{nil, errors.ErrUnsupported, syscall.EINVAL} {
		content, err := allocateBy(t, func(*osFile, int64) error { return answer })
		require.NoError(t, err)
		require.Equal(t, append([]byte("head"), make([]byte, allocated-4)...), content)
	}
}

func TestFullDiskGetsNoZeros(t *testing.T) {
	content, err := allocateBy(t, func(*osFile, int64) error { return syscall.ENOSPC })
	require.True(t, IsNoSpace(err), err)
	require.Equal(t, "head", string(content))
}
