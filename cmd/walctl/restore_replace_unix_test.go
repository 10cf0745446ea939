//go:build unix

package main

import (
	"io/fs"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
)

// An archive knows its writer by the file LOCK.
func TestReplacedLogIsAnotherWriter(t *testing.T) {
	t.Chdir(t.TempDir())
	appendMany(t, vfs.OS())
	succeeds(t, vfs.OS(), "backup", dir, "copy")
	require.NoError(t, os.Link("log/LOCK", "old"))
	succeeds(t, vfs.OS(), "restore", "-replace", "copy", dir)
	require.False(t, os.SameFile(must(os.Stat("old")), must(os.Stat("log/LOCK"))))
}

func TestReplaceKeepsThePermissionsAndFollowsNoLink(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.Mkdir(dir, 0o700))
	require.NoError(t, os.Chmod(dir, 0o750))
	appendMany(t, vfs.OS())
	mode := must(os.Stat("log/FRONT")).Mode()
	succeeds(t, vfs.OS(), "backup", dir, "copy")
	require.NoError(t, os.WriteFile("secret", nil, 0o600))
	require.NoError(t, os.Symlink("../secret", "copy/link"))
	answers(t, vfs.OS(), "restore -replace copy log", exitSound, "link is no regular file")
	require.Equal(t, mode, must(os.Stat("log/FRONT")).Mode())
	_, err := os.Lstat("log/link")
	require.ErrorIs(t, err, fs.ErrNotExist)
}
