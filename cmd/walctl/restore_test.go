package main

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/archive"
	"github.com/tidemark/tidemark/wal/journal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// The tests of this file show that exit code 0 means a whole result, in the place that the user meant.

func TestNoCommandTakesAURLForAPath(t *testing.T) {
	fsys := threeSegments(t)
	for _, line := range []string{"backup log s3://b/p", "export log nas:/f", "import - gs://b", "append me@nas:log", "archive log nas:/a", "repair -from s3://b log",
		"backup log backup.example.com:backups/wal", "archive log nas:wal", "recover log 10.0.0.1:wal", "restore me@nas:wal new", "backup log ~/wal"} {
		require.Contains(t, session(fsys, line), "write ./ before it\nexit 1")
	}
	require.Equal(t, []string{dir}, must(fsys.List(".")))
}

func TestADoubtfulPathGetsAWarningUnlessItBeginsWithADot(t *testing.T) {
	fsys := threeSegments(t)
	require.Contains(t, session(fsys, "backup log orders:0"), "warning: OUT: using a path below the working directory")
	require.NotContains(t, session(fsys, "backup log ./nas:wal"), "warning")
	require.ElementsMatch(t, []string{dir, "orders:0", "nas:wal"}, must(fsys.List(".")))
}

func TestPlainCopyOfALogWithoutRecordsGoesOnAtItsLSN(t *testing.T) {
	for _, meta := range []string{"", "format 1"} {
		fsys := memfs.NewMem()
		l := open(t, fsys)
		if meta != "" {
			appendMeta(l, meta)
		}
		appendAll(t, l, "one", "two")
		require.NoError(t, errors.Join(l.TruncateFront(3), l.Close()))
		r := walctl(fsys, succeeds(t, fsys, "dump", "-json", dir), "import", "-json", "-", "copy")
		require.Contains(t, r.out, `"first":3,"last":2`, r.errors)
	}
}

func TestImportTakesAMetaOnlyOnALineOfItsOwn(t *testing.T) {
	fsys := memfs.NewMem()
	r := walctl(fsys, `{"lsn":1,"data":"b25l","meta":"bQ=="}`, "import", "-", dir)
	require.Equal(t, exitError, r.exit)
	require.Empty(t, must(fsys.List(".")))

	require.Zero(t, walctl(fsys, `{"lsn":1,"data":"b25l"}`+"\n"+`{"meta":"bQ=="}`, "import", "-", dir).exit)
	l := open(t, fsys)
	defer l.Close()
	require.EqualValues(t, 1, l.LastLSN())
	require.Equal(t, "m", string(l.Meta()))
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

func TestRestoreAsksAboutTheSnapshotAlsoInADamagedArchive(t *testing.T) {
	store, fsys := t.TempDir(), memfs.NewMem()
	l := open(t, fsys)
	appendAll(t, l, "one")
	a := must(archive.Start(l, archive.Dir(store), &archive.Options{Logger: slog.New(slog.DiscardHandler)}))
	require.NoError(t, errors.Join(a.Snapshot(t.Context(), 1, strings.NewReader("state")), a.Close(t.Context()), l.Close()))
	require.Contains(t, withStore(fsys, store, "restore -rehearse -time 2999-01-01 STORE scratch"), "in the future")
	for _, name := range []string{"piece-000000000001", "HEAD"} {
		require.NoError(t, os.Remove(filepath.Join(store, name)))
		require.Contains(t, withStore(fsys, store, "restore -piece 2 STORE new"), "or -log-only\nexit 1")
		require.Regexp(t, "(?s)snapshot of LSN 1.*exit 2", withStore(fsys, store, "history STORE"))
		require.Contains(t, withStore(fsys, store, "archive log STORE"), "exit 2")
	}
}

func TestRestoreOfRaftGroupsWithSnapshotFilesNeedsLogOnly(t *testing.T) {
	store, fsys := t.TempDir(), memfs.NewMem()
	set := openSetIn(t, fsys, dir)
	require.NoError(t, errors.Join(must(set.Create("east", 1)).SetMeta([]byte(groupMeta)), set.Close()))
	require.Contains(t, withStore(fsys, store, "archive log STORE"), "has no snapshot files")
	for _, line := range []string{"restore -rehearse STORE new", "restore STORE new"} {
		require.Contains(t, withStore(fsys, store, line), "pass -log-only\nexit 1")
		require.Contains(t, withStore(fsys, store, line+" -log-only"), "exit 0")
	}
}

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
