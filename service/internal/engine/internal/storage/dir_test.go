package storage

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/compact"
	"github.com/tidemark/tidemark/wal"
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

func TestCompactionDoesNotReadTheJournal(t *testing.T) {
	disk := waltest.New(512)
	d := New(Options{Path: "data", Disk: &Disk{Files: disk, Logs: disk.FS()}})
	require.NoError(t, d.OpenJournal())
	defer d.Close()
	tail, err := d.openLog(filepath.Join(d.LogDir(1), "wal"), &wal.Options{FS: d.logFS()})
	require.NoError(t, err)
	defer tail.Close()
	_, err = tail.Append([]byte("key"))
	require.NoError(t, err)
	format := compact.Keyed(func(data []byte) ([]byte, bool) { return data, false })
	runs, err := d.OpenRuns(filepath.Join(d.LogDir(1), "runs"), tail, format, compact.Options{})
	require.NoError(t, err)
	defer runs.Close()

	disk.Fail(waltest.Fault{At: -1, Match: func(c waltest.Call) bool {
		return c.Op == waltest.Read && strings.Contains(c.Name, d.JournalDir())
	}})
	require.NoError(t, runs.Compact(t.Context(), compact.Pass{}))
	require.Zero(t, disk.Matched())
}
