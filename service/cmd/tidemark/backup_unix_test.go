//go:build unix

package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheOwnerOfTheDirectoryGetsTheRestoredFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	connect(t)
	tidemark("append", "one").ok(t)
	tidemark("backup", "b").ok(t)
	require.NoError(t, os.Mkdir("state", 0o750))
	owner := os.Geteuid()
	require.Equal(t, owner == 0, strings.Contains(tidemark("restore", "b", "--data", "own").ok(t), "chown -R"))
	if owner == 0 {
		owner = 12345
		require.NoError(t, os.Chown("state", owner, owner))
	}
	require.NotContains(t, tidemark("restore", "b", "--data", "state").ok(t), "chown")
	require.NoError(t, filepath.Walk("state", func(path string, info fs.FileInfo, err error) error {
		require.NoError(t, err)
		require.EqualValues(t, owner, info.Sys().(*syscall.Stat_t).Uid, path)
		return nil
	}))
}
