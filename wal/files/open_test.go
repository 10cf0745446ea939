package files_test

import (
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal/files"
)

func TestOpenFilesAreReplacedAndRemoved(t *testing.T) {
	on, dir := files.OS(), t.TempDir()
	name := filepath.Join(dir, "f")
	readers := map[string]files.File{}
	for text, flag := range map[string]int{"one": os.O_RDONLY, "two": os.O_RDWR, "three": os.O_RDWR | os.O_CREATE} {
		require.NoError(t, files.Replace(on, name, 0o600, func(w io.Writer) error {
			_, err := io.WriteString(w, text)
			return err
		}))
		f, err := on.OpenFile(name, flag, 0o600)
		require.NoError(t, err)
		defer f.Close()
		readers[text] = f
	}
	require.NoError(t, on.Remove(name))
	entries, err := on.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, entries)
	for text, f := range readers {
		got, err := io.ReadAll(f)
		require.NoError(t, err)
		require.Equal(t, text, string(got))
	}
}
