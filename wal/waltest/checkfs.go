package waltest

import (
	"errors"
	"fmt"

	"github.com/tidemark/tidemark/internal/vfs/vfstest"
	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/internal/ownfs"
)

// CheckFS tests whether a log can run on a file system that you pass to wal.NewFS. It makes only the calls that the log makes.
// dir must be an empty directory of on. CheckFS leaves files and directories in it.
//
// The error has a line for each rule that on breaks. The rules are those of docs/library/filesystem.md, except for durability:
// CheckFS cannot cut the power. If on is a wrapper, put it around a [Disk] and test that with [Run].
func CheckFS(on files.FS, dir string) error {
	if on == nil {
		return errors.New("waltest: CheckFS got no file system")
	}
	fsys := ownfs.Adapt(on)
	names, err := fsys.List(dir)
	if err != nil {
		return fmt.Errorf("waltest: CheckFS wants an empty directory: %w", err)
	}
	if len(names) > 0 {
		return fmt.Errorf("waltest: CheckFS wants an empty directory, and %s has %s", dir, names[0])
	}
	return vfstest.RunRequired(fsys, dir)
}
