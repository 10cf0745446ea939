package main

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/codectest"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/archive"
)

func TestRestoreAsksAboutTheSnapshotAlsoInADamagedArchive(t *testing.T) {
	store, fsys := t.TempDir(), memfs.NewMem()
	l := open(t, fsys)
	appendAll(t, l, "one")
	a := must(archive.Start(l, archive.Dir(store), &archive.Options{Logger: slog.New(slog.DiscardHandler)}))
	require.NoError(t, errors.Join(a.Snapshot(t.Context(), 1, strings.NewReader("state")), a.Close(t.Context()), l.Close()))
	require.Contains(t, withStore(fsys, store, "restore -rehearse -time 2999-01-01T00:00:00Z STORE scratch"), "in the future")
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
	require.Contains(t, withStore(fsys, store, "archive -log-only log STORE"), "has no snapshot files")
	for _, line := range []string{"restore -rehearse STORE new", "restore STORE new"} {
		require.Contains(t, withStore(fsys, store, line), "pass -log-only\nexit 1")
		require.Contains(t, withStore(fsys, store, line+" -log-only"), "exit 0")
	}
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
