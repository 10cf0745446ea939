//go:build unix

package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/wal"
)

// TestImportMakesFilesAsOpenDoes has directories of another user if it runs as root.
func TestImportMakesFilesAsOpenDoes(t *testing.T) {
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
		if os.Geteuid() == 0 {
			require.NoError(t, os.Chown(dir, 4321, 4322))
		}
	}
	require.NoError(t, must(wal.Open(opened, nil)).Close())
	r := walctl(vfs.OS(), "", "import", filepath.Join("testdata", "released", "snapshot.wal"), made)
	require.Zero(t, r.exit, r.errors)
	names := must(vfs.OS().List(made))
	require.Len(t, names, 4, "a segment, FRONT, LOCK and the snapshot")
	for _, name := range names {
		require.Equal(t, rightsOf(opened, "FRONT"), rightsOf(made, name), name)
	}
}
