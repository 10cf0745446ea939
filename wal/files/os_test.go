package files_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
)

// Package waltest compares OS with its Disk, call by call. Here is the rest.

func TestNoFileComesWithAnError(t *testing.T) {
	name := filepath.Join(t.TempDir(), "no", "f")
	create, err := files.OS().Create(name)
	require.ErrorIs(t, err, fs.ErrNotExist)
	open, err := files.OS().Open(name)
	require.ErrorIs(t, err, fs.ErrNotExist)
	openFile, err := files.OS().OpenFile(name, os.O_RDWR, 0)
	require.ErrorIs(t, err, fs.ErrNotExist)
	lock, err := files.OS().Lock(name)
	require.ErrorIs(t, err, fs.ErrNotExist)
	require.True(t, create == nil && open == nil && openFile == nil && lock == nil) // require.Nil accepts a nil pointer
}

func TestSyncDirPutsUpWithFileSystemsThatCannot(t *testing.T) {
	const dir = "/proc/self"
	d, err := os.Open(dir)
	if err != nil || runtime.GOOS != "linux" {
		t.Skip("NOT TESTED: there is no such file system here")
	}
	defer d.Close()
	require.Error(t, d.Sync())
	require.NoError(t, files.OS().SyncDir(dir))
	require.ErrorIs(t, files.OS().SyncDir(dir+"/no"), fs.ErrNotExist)
}

func TestLogAndEngineTakeTheSameLock(t *testing.T) {
	dir := t.TempDir()
	l, err := files.OS().Lock(filepath.Join(dir, "LOCK"))
	require.NoError(t, err)
	_, err = wal.Open(dir, nil)
	require.ErrorIs(t, err, wal.ErrLocked)
	log, err := wal.Open(filepath.Join(dir, "log"), nil)
	require.NoError(t, err)
	require.NoError(t, log.Close())
	require.NoError(t, l.Close())
}
