package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/codectest"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/archive"
)

// withStore is session for lines in which STORE is the directory store.
func withStore(fsys vfs.FS, store string, lines ...string) string {
	var text strings.Builder
	for _, line := range lines {
		args := strings.Fields(line)
		for i := range args {
			args[i] = strings.ReplaceAll(args[i], "STORE", store)
		}
		r := walctl(fsys, typed, args...)
		fmt.Fprintf(&text, "$ walctl %s\n%s%sexit %d\n\n", line, r.out, r.errors, r.exit)
	}
	shown := writerName.ReplaceAllString(text.String(), "writer: HOST:$1")
	return strings.NewReplacer(strings.ReplaceAll(store, `\`, `\\`), "STORE", store, "STORE", filepath.ToSlash(store), "STORE").Replace(shown)
}

var writerName = regexp.MustCompile(`writer: [^:]*:(\S+), process \d+`)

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
			"archive old STORE", "append old", "archive old STORE", "history -json STORE", "restore -lsn 9 STORE other", "restore -time 1999-12-31 STORE other",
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

func TestRestoreWritesTheSnapshotAndRepairTakesGroupsFromTheRestoredLog(t *testing.T) {
	store, fsys, keys := t.TempDir(), memfs.NewMem(), codectest.NewKeys(1)
	l := must(wal.Open(dir, &wal.Options{FS: fsys, Codec: must(wal.NewCodec(wal.CodecOptions{Keys: keys.Get}))}))
	a := must(archive.Start(l, archive.Dir(store), nil))
	appendAll(t, l, "one", "two")
	require.NoError(t, a.Snapshot(t.Context(), 1, strings.NewReader("state")))
	require.NoError(t, a.Close(t.Context()))
	require.NoError(t, l.Close())
	keyFile := filepath.Join(t.TempDir(), "keys")
	require.NoError(t, os.WriteFile(keyFile, fmt.Appendf(nil, "%x\n", [32]byte(must(keys.Get())[0])), 0o600))

	require.Contains(t, withStore(fsys, store, "restore -rehearse STORE scratch"), "snapshot of LSN 1\nexit 0")
	require.Contains(t, withStore(fsys, store, "restore -snapshot state STORE new"), "pass -keys FILE")
	require.Contains(t, session(fsys, "verify new"), "run it again")
	require.Zero(t, walctl(fsys, "", "restore", "-snapshot", "state", "-keys", keyFile, store, "new").exit)
	require.Equal(t, "state", string(read(t, fsys, "state")))
	require.Contains(t, withStore(fsys, store, "restore STORE copy"), "pass -snapshot FILE, or -log-only\nexit 1")
	require.Contains(t, withStore(fsys, store, "restore -log-only STORE copy"), "exit 0")
	require.NoError(t, os.WriteFile(keyFile, fmt.Appendf(nil, "%x\n", [32]byte{9}), 0o600))
	require.Equal(t, exitError, walctl(fsys, "", "restore", "-rehearse", "-keys", keyFile, store, "scratch").exit)
	require.Contains(t, walctl(vfs.OS(), "", "verify", store).errors, "has an archive, not a log")

	zero(t, fsys, path(1), 4200, 4400)
	require.Equal(t, exitCorrupt, walctl(fsys, "", "verify", dir).exit)
	require.Zero(t, walctl(fsys, "", "repair", "-from", "copy", dir).exit)
	require.Zero(t, walctl(fsys, "", "verify", dir).exit)
}

func TestArchiveWarnsOfATakeoverAndRestoreAsksForTheTimeline(t *testing.T) {
	store := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		fsys := memfs.NewMem()
		text := withStore(fsys, store, "append log", "archive log STORE", "backup log copy", "append copy", "archive copy STORE")
		require.Regexp(t, `walctl: archive: this log takes over .*; writer: HOST:log; its last piece: 1\n`, text)

		require.Contains(t, withStore(fsys, store, "append log", "archive log STORE"), "-new-timeline 2\nexit 1")
		require.Contains(t, withStore(fsys, store, "archive -new-timeline 2 log STORE"), "up to LSN 4, timeline 2")
		require.Contains(t, withStore(fsys, store, "restore -first 5 -first-timeline 1 STORE new"), "is not that of timeline 2")
		require.Contains(t, withStore(fsys, store, "restore -first 5 -first-timeline 2 STORE new"), "exit 0")
	})
}
