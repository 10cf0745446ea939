//go:build unix

package vfs

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/need"
)

// TestFilesThatRootMakesBelongToTheOwnerOfTheDirectory has a log of another user, which root repairs.
func TestFilesThatRootMakesBelongToTheOwnerOfTheDirectory(t *testing.T) {
	need.Root(t) // to give files away
	dir := t.TempDir()
	require.NoError(t, os.Chown(dir, 12345, 23456))
	locked, err := OS().Lock(filepath.Join(dir, "LOCK"))
	require.NoError(t, err)
	defer locked.Close()
	file, err := locked.Create(filepath.Join(dir, "new"))
	require.NoError(t, err)
	require.NoError(t, file.Close())
	for _, name := range []string{"LOCK", "new"} {
		info, err := os.Stat(filepath.Join(dir, name))
		require.NoError(t, err)
		st := info.Sys().(*syscall.Stat_t)
		require.Equal(t, []uint32{12345, 23456}, []uint32{st.Uid, st.Gid}, name)
	}
}

// The owner of a directory could otherwise get any file of root: LOCK may be a link to it.
func TestLockChangesNoFileThatItFinds(t *testing.T) {
	t.Run("own directory", func(t *testing.T) { lockChangesNoFile(t, -1, -1) })
	t.Run("directory of another user", func(t *testing.T) {
		need.Root(t) // to give files away
		lockChangesNoFile(t, 12345, 23456)
	})
}

// lockChangesNoFile uses a directory of that user and group. With -1 it is the caller's.
func lockChangesNoFile(t *testing.T, uid, gid int) {
	root := t.TempDir()
	target, dir := filepath.Join(root, "target"), filepath.Join(root, "log")
	require.NoError(t, os.WriteFile(target, []byte("secret"), 0o600))
	require.NoError(t, os.Mkdir(dir, 0o700))
	require.NoError(t, os.Chmod(dir, 0o777))
	require.NoError(t, os.Chown(dir, uid, gid))
	was, err := os.Stat(target)
	require.NoError(t, err)
	require.NoError(t, os.Symlink(target, filepath.Join(dir, "LOCK")))
	locked, err := OS().Lock(filepath.Join(dir, "LOCK"))
	require.NoError(t, err)
	require.NoError(t, locked.Close())
	now, err := os.Stat(target)
	require.NoError(t, err)
	require.Equal(t, was.Mode(), now.Mode())
	require.Equal(t, was.Sys().(*syscall.Stat_t).Uid, now.Sys().(*syscall.Stat_t).Uid)
}
