package vfs

import (
	"errors"
	"io/fs"
	"math"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSpaceInBlocks(t *testing.T) {
	space, err := spaceInBlocks(-5, math.MaxUint64/2, 4096)
	require.NoError(t, err)
	require.Equal(t, Space{Free: 0, Total: math.MaxInt64}, space)
	_, err = spaceInBlocks(0, 0, 4096)
	require.ErrorIs(t, err, errors.ErrUnsupported, "a disk without blocks is not full")
}

func TestSpaceOfASimulatedDisk(t *testing.T) {
	disk := NewCrash(512)
	dir, err := NewPool(NewTrace(NewFaulty(disk)), 4).Lock("LOCK")
	require.NoError(t, err)
	defer dir.Close()
	_, err = SpaceOf(dir, ".")
	require.ErrorIs(t, err, errors.ErrUnsupported)

	file, err := dir.Create("file")
	require.NoError(t, err)
	defer file.Close()
	require.NoError(t, file.Allocate(300))
	for limit, free := range map[int64]int64{1000: 700, 200: 0} {
		disk.SetLimit(limit)
		space, err := SpaceOf(Watch(dir, "."), ".")
		require.NoError(t, err)
		require.Equal(t, Space{Free: free, Total: limit}, space)
	}
}

func TestSpaceOfTheRealDisk(t *testing.T) {
	path := t.TempDir()
	dir, err := OS().Lock(filepath.Join(path, "LOCK"))
	require.NoError(t, err)
	defer dir.Close()
	for _, fsys := range []FS{OS(), dir} {
		space, err := SpaceOf(fsys, path)
		require.NoError(t, err)
		require.Positive(t, space.Free)
		require.GreaterOrEqual(t, space.Total, space.Free)
		_, err = SpaceOf(fsys, filepath.Join(path, "none"))
		require.ErrorIs(t, err, fs.ErrNotExist)
	}
}
