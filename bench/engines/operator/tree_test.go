package operator

import (
	"fmt"
	"hash/maphash"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The operator's directories and files. walctl runs in their parent, so it prints the same for equal files.
const (
	dataDir = "data" // all files of the owner
	copyDir = "copy" // the backup of the log
)

// The names under which walctl keeps old bytes and files.
const (
	savedPrefix = ".repaired-"
	asidePrefix = ".replaced-"
)

// A tree has the contents of files by their paths. The path of a directory ends in a slash. A tree never changes.
type tree map[string]string

// badSuffix follows the path of a file in an entry that has the offset of its bad sector.
const badSuffix = "/bad sector"

// readTree reads all below dir. To save memory, the result shares equal contents with like.
func readTree(t *testing.T, dir string, like tree) tree {
	files := tree{}
	require.NoError(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		if e.IsDir() {
			files[name+"/"] = ""
			return nil
		}
		b, err := os.ReadFile(filepath.Join(dir, name))
		files[name] = like[name]
		if like[name] != string(b) {
			files[name] = string(b)
		}
		return err
	}))
	return files
}

// write makes the tree the only content of dir.
func (f tree) write(t *testing.T, dir string) {
	require.NoError(t, os.RemoveAll(dir))
	require.NoError(t, os.Mkdir(dir, 0o700))
	for _, name := range f.healed().names() {
		if strings.HasSuffix(name, "/") {
			require.NoError(t, os.Mkdir(filepath.Join(dir, name), 0o700))
		} else {
			require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(f[name]), 0o600))
		}
	}
}

func (f tree) names() []string { return slices.Sorted(maps.Keys(f)) }

func (f tree) has(name string) bool {
	_, ok := f[name]
	return ok
}

// in returns the paths of the files in dir.
func (f tree) in(dir string) []string {
	return slices.DeleteFunc(f.names(), func(name string) bool { return path.Dir(name) != dir || strings.HasSuffix(name, "/") })
}

func (f tree) segments(dir string) []string {
	return slices.DeleteFunc(f.in(dir), func(name string) bool { return !isSegment(name) })
}

// used returns the bytes of all files, without the zeros.
func (f tree) used() (size int) {
	for _, content := range f {
		size += len(content) - strings.Count(content, "\x00")
	}
	return size
}

func (f tree) withBadSector(name string, off int) tree {
	return f.with(name+badSuffix, strconv.Itoa(off))
}

// badSectors returns the offsets by the paths of their files.
func (f tree) badSectors() map[string]string {
	sectors := map[string]string{}
	for name, off := range f {
		if name, ok := strings.CutSuffix(name, badSuffix); ok {
			sectors[name] = off
		}
	}
	return sectors
}

func (f tree) healed() tree {
	f = maps.Clone(f)
	maps.DeleteFunc(f, func(name, _ string) bool { return strings.HasSuffix(name, badSuffix) })
	return f
}

func (f tree) with(name, content string) tree {
	f = maps.Clone(f)
	f[name] = content
	return f
}

// without leaves out a file or a directory.
func (f tree) without(name string) tree {
	f = maps.Clone(f)
	maps.DeleteFunc(f, func(n, _ string) bool { return n == name || strings.HasPrefix(n, name+"/") })
	return f
}

// withoutAside leaves out the files that walctl has replaced, as an operator does who has no more use for them.
func (f tree) withoutAside() tree {
	f = maps.Clone(f)
	maps.DeleteFunc(f, func(name, _ string) bool { return strings.Contains(name, "/"+asidePrefix) })
	return f
}

// plus returns f with the directory dir of other, under the name as.
func (f tree) plus(other tree, dir, as string) tree {
	f = f.without(as)
	for name, content := range other {
		if rest, ok := strings.CutPrefix(name, dir+"/"); ok {
			f[as+"/"+rest] = content
		}
	}
	return f
}

// data returns the owner's files.
func (f tree) data() tree { return tree{}.plus(f, dataDir, dataDir) }

var hashSeed = maphash.MakeSeed()

// hash is equal for equal trees. It ignores the bytes that a repair has saved, since their name has the time.
func (f tree) hash() uint64 {
	var h maphash.Hash
	h.SetSeed(hashSeed)
	for _, name := range f.names() {
		if !strings.Contains(name, "/"+savedPrefix) {
			fmt.Fprintln(&h, name, maphash.String(hashSeed, f[name]))
		}
	}
	return h.Sum64()
}

// scratch returns a path for a directory, in memory if the system allows it: syncs are not the subject.
func scratch(t *testing.T) string {
	dir, err := os.MkdirTemp("/dev/shm", "operator")
	if err != nil {
		dir = t.TempDir()
	}
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(dir)) })
	return filepath.Join(dir, "files")
}
