package vfs_test

import (
	"errors"
	"io/fs"
	"math"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

func TestSpaceInBlocks(t *testing.T) {
	space, err := vfs.SpaceInBlocks(-5, math.MaxUint64/2, 4096)
	require.NoError(t, err)
	require.Equal(t, vfs.Space{Free: 0, Total: math.MaxInt64}, space)
	_, err = vfs.SpaceInBlocks(0, 0, 4096)
	require.ErrorIs(t, err, errors.ErrUnsupported, "a disk without blocks is not full")
}

func TestSpaceOfASimulatedDisk(t *testing.T) {
	disk := memfs.NewCrash(512)
	dir, err := vfs.NewPool(memfs.NewTrace(memfs.NewFaulty(disk)), 4).Lock("LOCK")
	require.NoError(t, err)
	defer dir.Close()
	_, err = vfs.SpaceOf(dir, ".")
	require.ErrorIs(t, err, errors.ErrUnsupported)

	file, err := dir.Create("file")
	require.NoError(t, err)
	defer file.Close()
	require.NoError(t, file.Allocate(300))
	for limit, free := range map[int64]int64{1000: 700, 200: 0} {
		disk.SetLimit(limit)
		space, err := vfs.SpaceOf(vfs.Watch(dir, "."), ".")
		require.NoError(t, err)
		require.Equal(t, vfs.Space{Free: free, Total: limit}, space)
	}
}

func TestSpaceOfTheRealDisk(t *testing.T) {
	path := t.TempDir()
	dir, err := vfs.OS().Lock(filepath.Join(path, "LOCK"))
	require.NoError(t, err)
	defer dir.Close()
	for _, fsys := range []vfs.FS{vfs.OS(), dir} {
		space, err := vfs.SpaceOf(fsys, path)
		require.NoError(t, err)
		require.Positive(t, space.Free)
		require.GreaterOrEqual(t, space.Total, space.Free)
		_, err = vfs.SpaceOf(fsys, filepath.Join(path, "none"))
		require.ErrorIs(t, err, fs.ErrNotExist)
	}
}
