package main

import (
	"io/fs"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/wal"
)

func TestBackupTakesThePlaceOfTheLogAnyNumberOfTimes(t *testing.T) {
	fsys := withBackup(t)
	write(t, fsys, "copy/snapshot", []byte("old"))
	write(t, fsys, "log/keys", nil)
	for _, aside := range []string{"log/.replaced-1", "log/.replaced-2", "log/.replaced-3"} {
		appendMany(t, fsys)
		write(t, fsys, "log/snapshot", []byte("new"))
		newer := contents(t, fsys, dir)
		answers(t, fsys, "restore copy log", exitError, "pass -replace")
		require.Zero(t, walctl(fsys, "", "restore", "-replace", "copy", dir).exit)
		require.Equal(t, sixRecords, contents(t, fsys, dir))
		require.Equal(t, "old", string(read(t, fsys, "log/snapshot")))
		require.True(t, vfs.HasFile(fsys, "log/keys"))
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
	answers(t, fsys, "restore -replace log copy", exitError, "the backup comes first")
	answers(t, fsys, "restore -replace -lsn 2 copy log", exitError, "-lsn is for an archive")
	answers(t, fsys, "restore -replace log notes", exitError, "has no log: it has letter")
	require.Equal(t, before, filesOf(t, fsys, dir))
	require.NoError(t, startNode(fsys, dir))
}

func TestLogsBesideAReplacedJournalAreMarked(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		closed, killed := journalOfEast(t)
		succeeds(t, closed, "backup", "root/journal", "copy")
		copyDir(t, closed, "copy", killed, "copy")
		answers(t, killed, "restore -replace copy root/journal", exitSound, "verify each one afterwards")
		require.True(t, vfs.HasFile(killed, "root/east/.giving-up"))
	})
}

func TestFailedRerunLeavesNoOldLogBesideARestoredSnapshot(t *testing.T) {
	store := t.TempDir()
	inStillTime(t, func(t *testing.T) {
		fsys := archivedLog(t, store)
		var killed atomic.Bool
		walctl(vfs.Wrap(fsys, func(c vfs.Call, do func(int) (int, error)) (int, error) {
			if killed.Load() {
				return 0, fs.ErrClosed
			}
			killed.Store(c.To == "state")
			return do(int(c.Size))
		}), "", "restore", "-replace", "-snapshot", "state", store, dir)
		require.Equal(t, exitError, walctl(fsys, "", "restore", "-replace", "-lsn", "99", "-snapshot", "state", store, dir).exit)
		answers(t, fsys, "verify log", exitError, "FILE.replaced-N")
	})
}
