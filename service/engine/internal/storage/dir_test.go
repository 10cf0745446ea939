package storage

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal/waltest"
)

func TestAPowerLossBringsNoRemovedDirectoryBack(t *testing.T) {
	disk := waltest.New(512)
	d := New(Options{Path: ".", Disk: &Disk{Files: disk, Logs: disk.FS()}})
	require.NoError(t, disk.Mkdir("0", dirPerm))
	require.NoError(t, d.SyncDir("."))
	require.NoError(t, d.RemoveAtOnce("0"))
	left, err := disk.State().Oldest().Disk().ReadDir(".")
	require.NoError(t, err)
	require.Empty(t, left)
}
