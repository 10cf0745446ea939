package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/journal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// journalOfEast returns the journal root/journal and its log root/east with two records, closed and as a kill leaves them.
func journalOfEast(t *testing.T) (closed, killed *memfs.Mem) {
	closed = memfs.NewMem()
	j := must(journal.Open("root", &journal.Options{FS: closed, Sharing: journal.Always}))
	l := must(wal.Open("root/east", &wal.Options{FS: j.FS()}))
	appendAll(t, l, "first")
	require.NoError(t, j.Checkpoint())
	appendAll(t, l, "second")
	killed = closed.Clone()
	require.NoError(t, l.Close())
	require.NoError(t, j.Close())
	return closed, killed
}

// lastInEast opens the journal and its log.
func lastInEast(t *testing.T, o *journal.Options) wal.LSN {
	j := must(journal.Open("root", o))
	defer j.Close()
	l := must(wal.Open("root/east", &wal.Options{FS: j.FS()}))
	defer l.Close()
	return l.LastLSN()
}

func TestJournalThatHasLostItsMetaOpensAfterTheAdvice(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		fsys, _ := journalOfEast(t)
		for _, name := range must(fsys.List("root/journal")) {
			if strings.HasSuffix(name, ".seg") {
				write(t, fsys, "root/journal/"+name, nil)
			}
		}
		require.Contains(t, obey(t, fsys, "root/journal"), "A log that was closed loses nothing")
		require.EqualValues(t, 2, lastInEast(t, &journal.Options{FS: fsys}))
	})
}

func TestImportedJournalCompletesItsLogsAfterOneConsent(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		_, fsys := journalOfEast(t)
		answers(t, fsys, "recover root/journal out", exitSound, "")
		answers(t, fsys, "import out new", exitSound, "")
		removeJournal(t, fsys)
		for _, name := range must(fsys.List("new")) {
			write(t, fsys, "root/journal/"+name, read(t, fsys, "new/"+name))
		}
		require.EqualValues(t, 2, lastInEast(t, &journal.Options{FS: fsys, AcceptLoss: true}))
		require.NoError(t, startNode(fsys, "root/east"))
	})
}

func TestRepairBeforeARestoreKeepsWhatOnlyTheJournalHas(t *testing.T) {
	var fsys vfs.FS
	inStillTime(t, func(t *testing.T) { _, fsys = journalOfEast(t) })
	answers(t, fsys, "repair root/east", exitSound, "")
	removeJournal(t, fsys)
	answers(t, fsys, "cat root/east 2", exitSound, "second")
}

func removeJournal(t *testing.T, fsys vfs.FS) {
	for _, name := range must(fsys.List("root/journal")) {
		remove(t, fsys, "root/journal/"+name)
	}
}

func TestNodeThatLosesRecordsWithItsJournalWantsConsent(t *testing.T) {
	for _, giveUp := range []func(vfs.FS){
		func(fsys vfs.FS) {
			removeJournal(t, fsys)
			answers(t, fsys, "drop root", exitSound, "lost its vote")
		},
		func(fsys vfs.FS) {
			const first = "root/journal/0000000000000001.seg"
			write(t, fsys, first, read(t, fsys, first)[:4200])
			require.Contains(t, obey(t, fsys, "root/journal"), "may lose its vote")
		},
	} {
		var fsys vfs.FS
		inStillTime(t, func(t *testing.T) { _, fsys = journalOfEast(t) })
		giveUp(fsys)
		j := must(journal.Open("root", &journal.Options{FS: fsys}))
		require.ErrorIs(t, startNode(j.FS(), "root/east"), wal.ErrRestored, "the node starts without its newest records")
		require.NoError(t, j.Close())
	}
}

func TestCopyBelowTheRootOpensWithItsJournal(t *testing.T) {
	store := t.TempDir()
	inStillTime(t, func(t *testing.T) {
		disk := waltest.New(512)
		j := must(journal.Open("data", &journal.Options{FS: disk.FS(), Sharing: journal.Always}))
		defer j.Close()
		l := must(wal.Open("data/log", &wal.Options{FS: j.FS(), SegmentSize: 8 << 10}))
		defer l.Close()
		appendAll(t, l, "one", "two")
		pass()
		succeeds(t, disk.FS(), "archive", "data/log", store)

		disk = disk.Kill()
		succeeds(t, disk.FS(), "recover", "data/log", "data/saved")
		succeeds(t, disk.FS(), "import", "-segment-size", "8KiB", "data/saved", "data/imported")
		succeeds(t, disk.FS(), "backup", "data/log", "data/backup")
		succeeds(t, disk.FS(), "restore", store, "data/restored")

		again := must(journal.Open("data", &journal.Options{FS: disk.State().Oldest().Disk().FS(), Sharing: journal.Always}))
		defer again.Close()
		for _, name := range []string{"log", "imported", "backup", "restored"} {
			l := must(wal.Open("data/"+name, &wal.Options{FS: again.FS(), SegmentSize: 8 << 10, MustExist: true}))
			appendAll(t, l, "three")
			require.EqualValues(t, 3, l.LastLSN(), name)
			require.NoError(t, l.Close())
		}
	})
}
