//go:build unix

package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/need"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/wal"
)

func TestImportGivesFilesAwayAsOpenDoes(t *testing.T) {
	t.Run("own directory", func(t *testing.T) { importGivesFilesAway(t, -1, -1) })
	t.Run("directory of another user", func(t *testing.T) {
		need.Root(t) // to give files away
		importGivesFilesAway(t, 4321, 4322)
	})
}

// importGivesFilesAway uses directories of that user and group. With -1 they are the caller's.
func importGivesFilesAway(t *testing.T, uid, gid int) {
	type rights struct {
		mode     fs.FileMode
		uid, gid uint32
	}
	rightsOf := func(dir, name string) rights {
		info := must(os.Stat(filepath.Join(dir, name)))
		owner := info.Sys().(*syscall.Stat_t)
		return rights{info.Mode(), owner.Uid, owner.Gid}
	}
	opened, made := t.TempDir(), t.TempDir()
	for _, dir := range []string{opened, made} {
		require.NoError(t, os.Chmod(dir, 0o770))
		require.NoError(t, os.Chown(dir, uid, gid))
	}
	require.NoError(t, must(wal.Open(opened, nil)).Close())
	r := walctl(vfs.OS(), "", "import", filepath.Join("testdata", "released", "snapshot.wal"), made)
	require.Zero(t, r.exit, r.errors)
	names := must(vfs.OS().List(made))
	require.Len(t, names, 4, "a segment, FRONT, LOCK and the snapshot")
	want := rightsOf(opened, "FRONT")
	want.mode = 0o600
	for _, name := range names {
		require.Equal(t, want, rightsOf(made, name), name)
	}
}

func TestPipeBesideALogStopsNoCommand(t *testing.T) {
	log := t.TempDir()
	require.Zero(t, walctl(vfs.OS(), typed, "append", log).exit)
	require.NoError(t, syscall.Mkfifo(filepath.Join(log, "pipe"), 0o600))
	for _, line := range [][]string{{"verify", log}, {"repair", log}, {"recover", log, "-"}} {
		require.Zero(t, walctl(vfs.OS(), "", line...).exit, line)
	}
}
