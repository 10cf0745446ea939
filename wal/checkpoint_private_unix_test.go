//go:build unix

package wal_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/journal"
)

func TestCheckpointShowsNoRecordToOtherUsers(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0))
	for name, c := range map[string]struct {
		file, target      fs.FileMode
		journaled, linked bool
	}{
		"private files":         {file: 0o600, target: 0o755, linked: true},
		"a private target":      {file: 0o644, target: 0o700, linked: true},
		"neither":               {file: 0o644, target: 0o755},
		"a target of the group": {file: 0o640, target: 0o750},
		"below a journal":       {target: 0o755, journaled: true, linked: true},
	} {
		t.Run(name, func(t *testing.T) {
			root := t.TempDir()
			from, to := filepath.Join(root, "log"), filepath.Join(root, "copy")
			o := &wal.Options{FilePerm: c.file}
			if c.journaled {
				j, err := journal.Open(root, nil)
				require.NoError(t, err)
				defer j.Close()
				o.FS = j.FS()
			}
			l, err := wal.Open(from, o)
			require.NoError(t, err)
			defer l.Close()
			_, err = l.Append([]byte("secret"))
			require.NoError(t, err)
			require.NoError(t, os.Mkdir(to, c.target))
			_, err = l.Checkpoint(to)
			require.NoError(t, err)

			stat := func(path string) fs.FileInfo {
				info, err := os.Stat(path)
				require.NoError(t, err)
				return info
			}
			copied := stat(segment.Path(to, 1))
			require.Equal(t, c.linked, os.SameFile(stat(segment.Path(from, 1)), copied))
			require.EqualValues(t, 0o600, stat(filepath.Join(to, segment.FrontName)).Mode())
			require.True(t, c.target == 0o700 || copied.Mode() == 0o600, "other users can read the copy")
		})
	}
}
