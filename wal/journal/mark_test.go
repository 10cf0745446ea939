package journal

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/need"
	"github.com/tidemark/tidemark/wal"
)

// caselessRoot returns a root with the directory "logs", to which "Logs" leads too. On a file system that heeds case, a mount does that.
func caselessRoot(t *testing.T) string {
	root := t.TempDir()
	lower, upper := filepath.Join(root, "logs"), filepath.Join(root, "Logs")
	require.NoError(t, os.Mkdir(lower, 0o700))
	if err := os.Mkdir(upper, 0o700); errors.Is(err, os.ErrExist) {
		return root
	}
	need.Root(t)
	need.Command(t, "mount", "--bind", lower, upper)
	t.Cleanup(func() { require.NoError(t, exec.Command("umount", "--lazy", upper).Run()) })
	return root
}

func TestLogFindsItsJournalByANameInAnotherCase(t *testing.T) {
	root := caselessRoot(t)
	j, err := Open(root, &Options{Sharing: Always})
	require.NoError(t, err)
	defer j.Close()
	for _, c := range []struct{ writer, reader string }{{"logs/0", "Logs/0"}, {"Logs/1", "logs/1"}} {
		log, err := wal.Open(filepath.Join(root, c.writer), &wal.Options{FS: j.FS()})
		require.NoError(t, err)
		defer log.Close()
		_, err = log.Append([]byte("only the journal has this"))
		require.NoError(t, err)

		outside := NewOutside(nil)
		defer outside.Close()
		tied, err := outside.TiedTo(filepath.Join(root, c.reader))
		require.NoError(t, err, c)
		require.Equal(t, root, tied)
		view, err := wal.Open(filepath.Join(root, c.reader), &wal.Options{FS: outside.FS(), ReadOnly: true})
		require.NoError(t, err)
		defer view.Close()
		require.Equal(t, wal.LSN(1), view.LastLSN(), c)
		require.NoError(t, outside.Err())
	}
}

func TestMarkOfANameAsItWasTypedStillCounts(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("on Windows, every release has marked a log with its name on the disk")
	}
	root := caselessRoot(t)
	j, err := Open(root, nil)
	require.NoError(t, err)
	defer j.Close()
	dir := filepath.Join(root, "Logs", "0")
	log, err := wal.Open(dir, &wal.Options{FS: j.FS()})
	require.NoError(t, err)
	require.NoError(t, log.Close())
	require.NoError(t, os.WriteFile(filepath.Join(dir, j.place.Mark("Logs/0")), nil, 0o600))

	log, err = wal.Open(dir, &wal.Options{FS: j.FS()})
	require.NoError(t, err)
	require.FileExists(t, filepath.Join(dir, j.place.Mark("logs/0")))
	require.NoError(t, log.Close())
}
