package wal

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFilePermReplacesThePermissionsOfTheDirectory(t *testing.T) {
	for _, perm := range []fs.FileMode{0o400, 0o640, 0o666} {
		dir := t.TempDir()
		require.NoError(t, os.Chmod(dir, 0o755))
		model := filepath.Join(dir, ".model") // shows what the umask leaves
		require.NoError(t, os.WriteFile(model, nil, perm|0o600))
		want, err := os.Stat(model)
		require.NoError(t, err)

		l, err := Open(dir, &Options{FilePerm: perm})
		require.NoError(t, err)
		_, err = l.Append(nil)
		require.NoError(t, err)
		require.NoError(t, l.Close())

		entries, err := os.ReadDir(dir)
		require.NoError(t, err)
		for _, e := range entries {
			got, err := e.Info()
			require.NoError(t, err)
			require.Equal(t, want.Mode(), got.Mode(), "%s with FilePerm %o", e.Name(), perm)
		}
	}
}
