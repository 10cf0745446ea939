package arch

import (
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// mayAskForErrno has the files that mean the number of Unix itself.
var mayAskForErrno = []string{
	"internal/vfs/holes.go", "internal/vfs/vfs.go", // they know the numbers of all systems
	"wal/internal/supply/supply.go", // its advice is about inodes
}

// Windows has other numbers for a full disk and a bad sector. No test on Linux notices code that misses them.
func TestOnlyVFSKnowsTheErrorsOfADisk(t *testing.T) {
	asks := regexp.MustCompile(`(errors\.Is\(.*|\[\]error\{.*|[=!]= |case .*)syscall\.(ENOSPC|EDQUOT|EIO)\b`)
	root, found := os.DirFS("../.."), []string{}
	require.NoError(t, fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains([]string{".git", "testdata", "testkit", "faults"}, entry.Name()):
			return fs.SkipDir
		case !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") || strings.HasSuffix(name, "_linux.go"):
			return nil
		}
		text, err := fs.ReadFile(root, name)
		if strings.Contains(string(text), "syscall.E") && asks.Match(text) {
			found = append(found, name)
		}
		return err
	}))
	require.ElementsMatch(t, mayAskForErrno, found, "use vfs.IsFull or vfs.IsUnreadable")
}
