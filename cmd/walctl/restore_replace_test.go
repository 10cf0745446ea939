package main

import (
	"os"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/wal"
)

func TestBackupTakesThePlaceOfTheLogAnyNumberOfTimes(t *testing.T) {
	fsys := withBackup(t)
	write(t, fsys, "copy/snapshot", []byte("old"))
	for _, aside := range []string{"log/.replaced-1", "log/.replaced-2", "log/.replaced-3"} {
		appendMany(t, fsys)
		write(t, fsys, "log/snapshot", []byte("new"))
		newer := contents(t, fsys, dir)
		answers(t, fsys, "restore copy log", exitError, "pass -replace")
		require.Zero(t, walctl(fsys, "", "restore", "-replace", "copy", dir).exit)
		require.Equal(t, sixRecords, contents(t, fsys, dir))
		require.Equal(t, "old", string(read(t, fsys, "log/snapshot")))
		require.ErrorIs(t, startNode(fsys, dir), wal.ErrRestored)
		require.Equal(t, newer, contents(t, fsys, aside))
	}
	answers(t, fsys, "restore -replace log/.replaced-1 log", exitSound, "records 1 to 8")
}

func TestReplaceThatFailsLeavesTheLogAsItWas(t *testing.T) {
	fsys := withBackup(t)
	zero(t, fsys, copyPath(2), 4370, 4390)
	require.NoError(t, fsys.Mkdir("notes"))
	write(t, fsys, "notes/letter", nil)
	before := filesOf(t, fsys, dir)
	answers(t, fsys, "restore -replace copy log", exitCorrupt, "copy is damaged")
	answers(t, fsys, "restore -replace log log", exitError, "want two directories")
	answers(t, fsys, "restore -replace -lsn 2 copy log", exitError, "-lsn is for an archive")
	answers(t, fsys, "restore -replace log notes", exitError, "has no log: it has letter")
	require.Equal(t, before, filesOf(t, fsys, dir))
	require.NoError(t, startNode(fsys, dir))
}

// An archive knows its writer by the file LOCK.
func TestReplacedLogIsAnotherWriter(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows holds the lock on that file, so it stays")
	}
	t.Chdir(t.TempDir())
	appendMany(t, vfs.OS())
	succeeds(t, vfs.OS(), "backup", dir, "copy")
	require.NoError(t, os.Link("log/LOCK", "old"))
	succeeds(t, vfs.OS(), "restore", "-replace", "copy", dir)
	require.False(t, os.SameFile(must(os.Stat("old")), must(os.Stat("log/LOCK"))))
}
