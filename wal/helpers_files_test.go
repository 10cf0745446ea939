package wal

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
)

// list returns the names in a directory.
func list(t testing.TB, fsys FS, dir string) []string {
	t.Helper()
	names, err := fsys.List(dir)
	require.NoError(t, err)
	return names
}

// put writes a new file.
func put(t testing.TB, fsys FS, path, content string) {
	t.Helper()
	f, err := fsys.Create(path)
	require.NoError(t, err)
	require.NoError(t, second(f.WriteAt([]byte(content), 0)))
	require.NoError(t, f.Close())
}

// change overwrites a part of a file.
func change(t testing.TB, fsys FS, path string, off int64, content string) {
	t.Helper()
	f, err := fsys.Open(path, vfs.ReadWrite)
	require.NoError(t, err)
	require.NoError(t, second(f.WriteAt([]byte(content), off)))
	require.NoError(t, f.Close())
}

// content returns a file.
func content(t testing.TB, fsys FS, path string) []byte {
	t.Helper()
	f, err := fsys.Open(path, vfs.ReadOnly)
	require.NoError(t, err)
	defer f.Close()
	info, err := f.Stat()
	require.NoError(t, err)
	b := make([]byte, info.Size)
	require.NoError(t, second(f.ReadAt(b, 0)))
	return b
}

// rot changes more than a bit of a record that is in the file.
func rot(t testing.TB, fsys FS, path, text string) {
	t.Helper()
	at := strings.Index(string(content(t, fsys, path)), text)
	require.Positive(t, at, "%q is not in %s", text, path)
	change(t, fsys, path, int64(at), "rotten")
}

// backup has the content of each file of a directory.
type backup map[string]string

// filesOf copies a directory as cp does.
func filesOf(t testing.TB, fsys FS, dir string) backup {
	t.Helper()
	b := backup{}
	for _, name := range list(t, fsys, dir) {
		b[name] = string(content(t, fsys, filepath.Join(dir, name)))
	}
	return b
}

func (l *testLog) files() backup { return filesOf(l.t, l.fs, l.dir) }

// rawLog is a log whose segments the test writes.
type rawLog struct {
	t  *testing.T
	fs *memfs.Mem
}

func newRawLog(t *testing.T) *rawLog {
	t.Helper()
	r := &rawLog{t, memfs.NewMem()}
	require.NoError(t, r.fs.Mkdir("log"))
	require.NoError(t, frontfile.Create(r.fs, "log", frontFile, frontfile.Front{Log: segment.LogID{1}, First: 1, Oldest: 1}))
	return r
}

// segment adds a segment after prev, with a record. Nothing is synced. Its file grows with
// what is written to it, so that a crash may leave it short.
func (r *rawLog) segment(prev segment.Pin) *segment.Writer {
	r.t.Helper()
	w, err := segment.Create(r.fs, "log", segment.Header{Log: segment.LogID{1}, ID: prev.ID + 1, Salt: prev.ID + 7, Unit: 8}, 0, nil)
	require.NoError(r.t, err)
	require.NoError(r.t, w.Open(segment.Opening{Prev: prev, Irregular: 1}, nil, 0, prev.Last+1, draft("x"), false))
	return w
}

func draft(data string) []byte {
	return segment.AppendDraft(make([]byte, segment.GroupHeaderSize), segment.TypeRecord, false, []byte(data))
}
