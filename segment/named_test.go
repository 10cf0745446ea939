package segment

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// An error of a segment's file names the path that it has, and neither the one under which it
// was made nor that of the segment that it was before.
func TestErrorsNameThePathThatTheFileHas(t *testing.T) {
	for name, fsys := range map[string]vfs.FS{"os": vfs.OS(), "mem": memfs.NewMem(), "wrap": vfs.Wrap(memfs.NewMem(), nil), "crash": memfs.NewCrash(512)} {
		t.Run(name, func(t *testing.T) {
			dir := "log"
			if name == "os" {
				dir = t.TempDir()
			} else {
				require.NoError(t, fsys.Mkdir(dir))
			}
			names := func(w *Writer) {
				require.ErrorContains(t, w.File().Truncate(-1), w.Path())
				_, err := w.File().ReadAt(make([]byte, 1), -1)
				require.ErrorContains(t, err, w.Path())
				require.NoError(t, w.Close())
				require.ErrorContains(t, w.Sync(), w.Path())
				_, err = w.File().WriteAt([]byte("x"), 0)
				require.ErrorContains(t, err, w.Path())
				require.ErrorContains(t, w.File().Allocate(1<<20), w.Path())
				_, err = w.File().Stat()
				require.ErrorContains(t, err, w.Path())
				require.ErrorContains(t, w.Close(), w.Path())
			}
			w, err := Create(fsys, dir, header(8), 1<<16, nil)
			require.NoError(t, err)
			defer w.Close()
			spare := TempPath(w.Path())
			require.NoError(t, fsys.Rename(w.Path(), spare))
			h := header(8)
			h.ID += 7
			again, err := Reuse(fsys, dir, spare, h, 1<<16, nil)
			require.NoError(t, err)
			names(again)
			h.ID++
			made, err := Create(fsys, dir, h, 1<<16, nil)
			require.NoError(t, err)
			names(made)
		})
	}
}
