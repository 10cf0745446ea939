// Run a part of the tests with: go test -v -scale ci -run NAME
//
//	TheTestsOfTheOriginal  The tests of tidwall/wal pass, except for five about its files.
//	RandomSteps            Random steps have the same results and errors as in tidwall/wal.
//	EveryCall              A power loss loses no durable step. An interrupted import leaves all or nothing.
//	Import                 Import handles both formats, torn tails, truncations, damage and a changing log.
//	Published              The manual's commands replace tidwall/wal with the published module.
//	Damage                 Open leaves a damaged log unchanged, and does not report an interrupted write.
//	BadUse                 Each misuse gets an error that names it.
//
// "go test -run - -fuzz Source" compares the importer's parser with tidwall/wal.

package wal

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	original "github.com/tidwall/wal"

	tidemark "github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// anyLog has the methods that both implementations share.
type anyLog interface {
	Write(uint64, []byte) error
	Read(uint64) ([]byte, error)
	FirstIndex() (uint64, error)
	LastIndex() (uint64, error)
	IsEmpty() (bool, error)
	TruncateFront(uint64) error
	TruncateBack(uint64) error
	ClearCache() error
	Sync() error
	Close() error
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func open(t *testing.T, dir string, opts *Options) *Log {
	t.Helper()
	l, err := Open(dir, opts)
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	return l
}

func onDisk(d *waltest.Disk) *Options {
	return &Options{Log: tidemark.Options{FS: d.FS(), SegmentSize: tidemark.MinSegmentSize}}
}

// entry returns data that is text with escapes, is not UTF-8, or is empty.
func entry(index uint64) []byte {
	word := fmt.Appendf(nil, []string{"<\"é%d\"\n\\", "\xff\x00%d"}[index%2], index)
	return bytes.Repeat(word, int(index%47))
}

// content maps the indexes of a log to its entries.
type content map[uint64]string

func entries(first, last uint64) content {
	c := content{}
	for i := first; i <= last; i++ {
		c[i] = string(entry(i))
	}
	return c
}

func contentOf(l anyLog) content {
	c := content{}
	for i, last := max(must(l.FirstIndex()), 1), must(l.LastIndex()); i <= last; i++ {
		c[i] = string(must(l.Read(i)))
	}
	return c
}

func write(t testing.TB, l anyLog, first, last uint64) {
	t.Helper()
	for i := first; i <= last; i++ {
		require.NoError(t, l.Write(i, entry(i)))
	}
}

func originalOptions(format LogFormat) *original.Options {
	return &original.Options{NoSync: true, AllowEmpty: true, SegmentSize: 2000, LogFormat: original.LogFormat(format)}
}

// oldLog returns a directory in which tidwall/wal has left these entries.
func oldLog(t testing.TB, format LogFormat, first, last uint64) string {
	dir := t.TempDir()
	l := must(original.Open(dir, originalOptions(format)))
	write(t, l, 1, last)
	require.NoError(t, l.TruncateFront(first))
	require.NoError(t, l.Close())
	return dir
}

// pathsIn returns the files in dir, without directories.
func pathsIn(dir string) (paths []string) {
	for _, e := range must(os.ReadDir(dir)) {
		if !e.IsDir() {
			paths = append(paths, filepath.Join(dir, e.Name()))
		}
	}
	return paths
}

func filesIn(dir string) map[string][]byte {
	all := map[string][]byte{}
	for _, path := range pathsIn(dir) {
		all[filepath.Base(path)] = must(os.ReadFile(path))
	}
	return all
}

func put(t testing.TB, path string, data []byte) {
	t.Helper()
	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
	require.NoError(t, os.WriteFile(path, data, 0o600))
}

func nameOf(index uint64) string { return fmt.Sprintf("%020d", index) }
