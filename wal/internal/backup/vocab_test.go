package backup_test

import (
	"errors"
	"io"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/view"
	"github.com/tidemark/tidemark/internal/unfinished"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// filesIn returns the content of each file in dir, except for LOCK.
func filesIn(t *testing.T, fsys vfs.FS, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	names, err := fsys.List(dir)
	if !errors.Is(err, fs.ErrNotExist) {
		require.NoError(t, err)
	}
	for _, name := range names {
		file, err := fsys.Open(filepath.Join(dir, name), vfs.ReadOnly)
		require.NoError(t, err)
		info, err := file.Stat()
		require.NoError(t, err)
		data := make([]byte, info.Size)
		_, err = io.ReadFull(io.NewSectionReader(file, 0, info.Size), data)
		require.NoError(t, errors.Join(err, file.Close()))
		files[name] = string(data)
	}
	delete(files, segment.LockName)
	return files
}

func segmentsOf(files map[string]string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(files)), func(name string) bool { return filepath.Ext(name) != segment.Ext })
}

// put makes dir have these files and no others, durably.
func put(t *testing.T, fsys vfs.FS, dir string, files map[string]string) {
	t.Helper()
	if err := fsys.Mkdir(dir); !errors.Is(err, fs.ErrExist) {
		require.NoError(t, err)
	}
	names, err := fsys.List(dir)
	require.NoError(t, err)
	for _, name := range names {
		require.NoError(t, fsys.Remove(filepath.Join(dir, name)))
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		create(t, fsys, filepath.Join(dir, name), files[name])
	}
	require.NoError(t, errors.Join(fsys.SyncDir(dir), fsys.SyncDir(".")))
}

func create(t *testing.T, fsys vfs.FS, path, data string) {
	t.Helper()
	file, err := fsys.Create(path)
	require.NoError(t, err)
	_, err = file.WriteAt([]byte(data), 0)
	require.NoError(t, errors.Join(err, file.Sync(), file.Close()))
}

func linksOf(t *testing.T, fsys vfs.FS, path string) int {
	t.Helper()
	file, err := fsys.Open(path, vfs.ReadOnly)
	require.NoError(t, err)
	info, err := file.Stat()
	require.NoError(t, errors.Join(err, file.Close()))
	return info.Links
}

// damage inverts four bytes of a file. undo inverts them again, whatever names the file has then.
func damage(t *testing.T, fsys vfs.FS, path string, off int64) (undo func()) {
	t.Helper()
	file, err := fsys.Open(path, vfs.ReadWrite)
	require.NoError(t, err)
	invert := func() {
		b := make([]byte, 4)
		_, err := file.ReadAt(b, off)
		require.NoError(t, err)
		_, err = file.WriteAt([]byte{^b[0], ^b[1], ^b[2], ^b[3]}, off)
		require.NoError(t, err)
		if err := file.Sync(); !errors.Is(err, vfs.ErrRemoved) {
			require.NoError(t, err)
		}
	}
	invert()
	return func() {
		invert()
		require.NoError(t, file.Close())
	}
}

func viewOf(t *testing.T, l *wal.Log) view.View {
	t.Helper()
	v := view.View{First: l.FirstLSN(), Meta: string(l.Meta()), HasMeta: l.Meta() != nil}
	for r, err := range l.Records(v.First) {
		require.NoError(t, err, "a record of the backup or the log is lost")
		v.Records = append(v.Records, string(r.Data))
	}
	return v
}

// verified verifies the backup in dir and returns it, or nil if the first one has not finished.
func verified(t *testing.T, fsys vfs.FS, dir string) *view.View {
	t.Helper()
	if names, _ := fsys.List(dir); unfinished.Among(names) || !slices.Contains(names, segment.FrontName) {
		return nil
	}
	p, err := recovery.Examine(recovery.Config{FS: fsys, Dir: dir, Full: true})
	require.NoError(t, err)
	require.NoError(t, p.Refusal(), "the backup does not verify")
	l, err := wal.Open(dir, &wal.Options{FS: fsys, ReadOnly: true})
	require.NoError(t, err)
	defer l.Close()
	v := viewOf(t, l)
	return &v
}
