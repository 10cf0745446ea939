package main

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/archive"
)

func TestArchiveHistoryAndRestore(t *testing.T) {
	store := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		fsys := memfs.NewMem()
		l := open(t, fsys)
		appendAll(t, l, "one", "two")
		require.NoError(t, l.Sync())
		appendAll(t, l, "three")
		text := withStore(fsys, store, "archive log STORE")
		time.Sleep(time.Hour)
		require.NoError(t, l.TruncateBack(1))
		appendAll(t, l, "instead")
		require.NoError(t, l.Close())
		text += withStore(fsys, store, "archive -json log STORE", "history STORE", "restore STORE new", "cat new 1 2",
			"restore -time 2000-01-01T00:30:00Z STORE old", "cat old 1 2", "restore -json -rehearse -lsn 1 STORE scratch",
			"archive old STORE", "append old", "archive old STORE", "history -json STORE", "restore -lsn 9 STORE other", "restore -time 1999-12-31T00:00:00Z STORE other",
			"restore STORE", "restore -lsn 0 STORE other", "restore -time 12:00 STORE other", "archive log log/archive", "restore log other", "history s3:/bucket", "restore STORE s3://bucket", "restore -rehearse -time 30m STORE scratch", "history gs://bucket", "history s3://key:secret@bucket")
		golden(t, "archive", text)
		require.Contains(t, withStore(fsys, store, "archive log STORE"), "run walctl archive -new-timeline 3\nexit 1")
		require.Contains(t, withStore(fsys, store, "archive -new-timeline 3 log STORE"), "timeline 3")
	})
}

func TestArchiveFollowsUntilItIsInterruptedAndReportsAGap(t *testing.T) {
	store := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		fsys := memfs.NewMem()
		l := open(t, fsys)
		appendAll(t, l, "one")
		require.NoError(t, l.Sync())
		ctx, interrupt := context.WithCancel(t.Context())
		var stdout, stderr bytes.Buffer
		exit := make(chan int)
		go func() { exit <- runOn(ctx, fsys, []string{"archive", "-follow", dir, store}, nil, &stdout, &stderr) }()
		time.Sleep(1500 * time.Millisecond)
		appendAll(t, l, "lost")
		require.NoError(t, l.Rotate())
		appendAll(t, l, "three")
		require.NoError(t, l.TruncateFront(3))
		time.Sleep(time.Second)
		appendAll(t, l, "four")
		require.NoError(t, l.Close())
		interrupt()
		require.Equal(t, exitCorrupt, <-exit)
		require.Contains(t, stdout.String(), "up to LSN 4")
		require.Contains(t, stderr.String(), "archived=1 next=3")
	})
}

func TestArchiveOfACopyWaitsForARunningProgram(t *testing.T) {
	store := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		fsys := memfs.NewMem()
		l := open(t, fsys)
		appendAll(t, l, "one")
		a := must(archive.Start(l, archive.Dir(store), &archive.Options{Logger: slog.New(slog.DiscardHandler)}))
		require.NoError(t, a.Sync(t.Context()))
		text := withStore(fsys, store, "restore STORE copy", "append copy", "archive copy STORE")
		require.Regexp(t, `another writer is at work.*run walctl archive -new-timeline 2\nexit 1`, text)
		require.NoError(t, errors.Join(a.Close(t.Context()), l.Close()))
	})
}

func TestCommandsKeepWhatTheArchiveLacksUntilItsEnd(t *testing.T) {
	store := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		fsys := memfs.NewMem()
		l := open(t, fsys)
		appendAll(t, l, "one")
		a := must(archive.Start(l, archive.Dir(store), &archive.Options{Logger: slog.New(slog.DiscardHandler)}))
		require.NoError(t, a.Close(t.Context()))
		run := func(lines ...string) string { return withStore(fsys, store, lines...) }
		require.Contains(t, run("archive -end log"), "stop its program first\nexit 1")
		require.NoError(t, l.Close())

		run("append log", "append log", "truncate -before 5 log")
		require.Regexp(t, `remembers an archive, and keeps [1-9].*\n.*walctl archive -end`, run("holds log"))
		require.Contains(t, run("ls log"), "remembers an archive")
		require.NotContains(t, run("verify log", "backup log copy", "export log dump", "import dump new"), "HOLD")
		require.NotContains(t, run("ls copy", "ls new"), "remembers")
		require.NotContains(t, run("archive log STORE"), "gap")

		require.Contains(t, run("archive -end log"), "has forgotten")
		require.NotContains(t, must(fsys.List("log")), segment.Name(1), "on a full disk, no truncation may ever come")
		require.Contains(t, run("verify -expect 5 log"), "exit 0")
		require.Contains(t, run("archive -end log"), "remembers no archive")
		for _, line := range []string{"archive log", "archive -end log STORE", "archive -end nothing"} {
			require.Contains(t, run(line), "exit 1")
		}
	})
}

func TestArchiveRefusesAnOlderLogAndRestoreAsksForTheTimeline(t *testing.T) {
	store := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		fsys := memfs.NewMem()
		withStore(fsys, store, "append log", "archive log STORE", "backup log copy", "append copy", "archive copy STORE")
		require.Contains(t, withStore(fsys, store, "append log", "archive log STORE"), "-new-timeline 2\nexit 1")
		require.Contains(t, withStore(fsys, store, "archive -new-timeline 2 log STORE"), "up to LSN 4, timeline 2")
		require.Contains(t, withStore(fsys, store, "restore -first 5 -first-timeline 1 STORE new"), "is not that of timeline 2")
		require.Contains(t, withStore(fsys, store, "restore -first 5 -first-timeline 2 STORE new"), "exit 0")
	})
}
