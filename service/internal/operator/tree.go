package operator

import (
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal/waltest"
)

// A tree is a data directory in memory. Its keys are the paths in that directory, which is "." itself.
type tree map[string]node

// A node is a file or a directory.
type node struct {
	isDir bool
	data  string // without the zeros at the end
	size  int
}

func fileOf(data string) node { return node{data: strings.TrimRight(data, "\x00"), size: len(data)} }

// durableTree returns the files that a power cut would leave of a data directory.
func durableTree(t *testing.T, disk *waltest.Disk) tree {
	image := disk.State().Oldest().Disk()
	files := tree{}
	var add func(dir string)
	add = func(dir string) {
		files[dir] = node{isDir: true}
		entries, err := image.ReadDir(path.Join(dataDir, dir))
		require.NoError(t, err)
		for _, e := range entries {
			name := path.Join(dir, e.Name())
			if e.IsDir() {
				add(name)
				continue
			}
			data, err := image.ReadFile(path.Join(dataDir, name))
			require.NoError(t, err)
			files[name] = fileOf(string(data))
		}
	}
	add(".")
	return files
}

// isWithin reports whether name is root, or below it.
func isWithin(name, root string) bool {
	return root == "." || name == root || strings.HasPrefix(name, root+"/")
}

func overlap(a, b string) bool { return isWithin(a, b) || isWithin(b, a) }

// paths has each directory before its files.
func (files tree) paths() []string { return slices.Sorted(maps.Keys(files)) }

func (files tree) only(root string) tree {
	part := maps.Clone(files)
	maps.DeleteFunc(part, func(name string, _ node) bool { return !isWithin(name, root) })
	return part
}

// with returns a tree in which part replaces root and all below it.
func (files tree) with(root string, part tree) tree {
	changed := maps.Clone(files)
	maps.DeleteFunc(changed, func(name string, _ node) bool { return isWithin(name, root) })
	maps.Copy(changed, part)
	return changed
}

// filesWith returns the paths of the files that have the text.
func (files tree) filesWith(text string) []string {
	return slices.DeleteFunc(files.paths(), func(name string) bool { return !strings.Contains(files[name].data, text) })
}

// newestSegment returns the path of the last segment that has bytes, of the write-ahead log in dir.
func (files tree) newestSegment(dir string) (newest string) {
	for _, name := range files.only(dir).paths() {
		if path.Ext(name) == ".seg" && files[name].data != "" {
			newest = name
		}
	}
	return newest
}

// write replaces root and all below it, in the data directory dir.
func (files tree) write(t *testing.T, dir, root string) {
	require.NoError(t, os.RemoveAll(path.Join(dir, root)))
	require.NoError(t, os.MkdirAll(path.Dir(path.Join(dir, root)), 0o750))
	for _, name := range files.only(root).paths() {
		n, target := files[name], path.Join(dir, name)
		if n.isDir {
			require.NoError(t, os.Mkdir(target, 0o750))
			continue
		}
		require.NoError(t, os.WriteFile(target, []byte(n.data), 0o640))
		if n.size > len(n.data) {
			require.NoError(t, os.Truncate(target, int64(n.size)))
		}
	}
}
