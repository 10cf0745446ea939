package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/journal"
	"github.com/tidemark/tidemark/wal/waltest"
)

func TestBackupBelowTheRootAndRestoreAfterDrop(t *testing.T) {
	store := t.TempDir()
	inStillTime(t, func(t *testing.T) {
		disk := waltest.New(512)
		j := must(journal.Open("data", &journal.Options{FS: disk.FS(), Sharing: journal.Always}))
		defer j.Close()
		l := must(wal.Open("data/log", &wal.Options{FS: j.FS(), SegmentSize: 8 << 10}))
		defer l.Close()
		appendAll(t, l, "one", "two")
		require.Contains(t, succeeds(t, disk.FS(), "backup", "data/log", "data/backups/log"), "records 1 to 2")
		pass()
		succeeds(t, disk.FS(), "archive", "data/log", store)
		appendAll(t, l, "only in the journal")
		require.Contains(t, session(disk.FS(), "drop data/log"), "open elsewhere")

		disk = disk.Kill()
		require.NoError(t, disk.RemoveAll("data/log"))
		require.Contains(t, withStore(disk.FS(), store, "restore STORE data/log"), "walctl drop")
		golden(t, "drop", session(disk.FS(), "drop data/log", "drop data/log", "drop -json data/log"))
		require.Contains(t, succeeds(t, disk.FS(), "restore", store, "data/log"), "records 1 to 2")
	})
}

func TestDropOnAFullDiskCanBeRepeated(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		_, mem := journalOfEast(t)
		removeJournal(t, mem)
		onFullDisks(t, mem, "drop root", func(fsys vfs.FS) {
			require.ErrorIs(t, startNode(fsys, "root/east"), wal.ErrRestored)
			require.NotZero(t, lastInEast(t, &journal.Options{FS: fsys}))
		})
	})
}
