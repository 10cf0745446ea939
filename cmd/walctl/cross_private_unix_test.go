//go:build unix

package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/archive"
)

// inOpenDirectories makes these directories in a new working directory. All users may enter them, and the umask hides nothing.
func inOpenDirectories(t *testing.T, names ...string) {
	t.Chdir(t.TempDir())
	before := syscall.Umask(0)
	t.Cleanup(func() { syscall.Umask(before) })
	for _, name := range names {
		require.NoError(t, os.Mkdir(name, 0o755))
	}
}

func allFilesHave(t *testing.T, perm fs.FileMode, dirs ...string) {
	t.Helper()
	for _, dir := range dirs {
		files := must(os.ReadDir(dir))
		require.NotEmpty(t, files, dir)
		for _, file := range files {
			require.Equal(t, perm.String(), must(file.Info()).Mode().String(), "%s: %s", dir, file.Name())
		}
	}
}

func TestNoCommandMakesAFileThatOthersCanRead(t *testing.T) {
	targets := []string{"backup", "store", "restored", "imported", "files"}
	inOpenDirectories(t, targets...)
	l := must(wal.Open(dir, &wal.Options{FilePerm: 0o644})) // only its directory protects it
	appendAll(t, l, "one")
	require.NoError(t, l.Rotate())
	appendAll(t, l, "two")
	a := must(archive.Start(l, archive.Dir("store"), nil))
	require.NoError(t, errors.Join(a.Snapshot(t.Context(), 1, strings.NewReader("state")), a.Close(t.Context()), l.Close()))
	for _, line := range []string{"backup log backup", "restore -snapshot files/state store restored", "export log files/exported",
		"recover log files/recovered", "map -o files/map log", "import files/exported imported"} {
		answers(t, vfs.OS(), line, exitSound, "")
	}
	allFilesHave(t, 0o600, targets...)
}

func TestArchiveIsSharedOnlyOnRequest(t *testing.T) {
	inOpenDirectories(t, "private", "shared")
	for _, line := range []string{"append log", "archive log private", "archive -perm 640 log shared"} {
		answers(t, vfs.OS(), line, exitSound, "")
	}
	allFilesHave(t, 0o600, "private")
	allFilesHave(t, 0o640, "shared")
}

func TestRepairMakesNoFileWiderThanThoseOfTheLog(t *testing.T) {
	inOpenDirectories(t, dir)
	l := must(wal.Open(dir, &wal.Options{FilePerm: 0o600}))
	for _, record := range []string{"one", "two", "three"} {
		appendAll(t, l, record)
		require.NoError(t, l.Rotate())
	}
	require.NoError(t, l.Close())
	succeeds(t, vfs.OS(), "backup", dir, "copy")
	require.NoError(t, os.Remove(segment.Path(dir, 2)))
	flip(t, vfs.OS(), segment.Path(dir, 1), "one")
	for _, line := range []string{"repair -from copy log", "append log", "rotate log"} {
		answers(t, vfs.OS(), line, exitSound, "")
	}
	require.NotEmpty(t, must(filepath.Glob("log/.repaired-*")))
	allFilesHave(t, 0o600, dir)
}
