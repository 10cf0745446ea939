package kind

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/tidemark/tidemark/internal/vfs"
)

// A guard is a directory and a file beside a log. They make the library that an adapter replaces refuse the log's
// directory. That library would otherwise begin an empty log there, after a rollback of the program.
type guard struct {
	dir, file string
	text      string // of the file
}

// tidwallGuard looks to tidwall/wal like an interrupted truncation at the back. To finish that, it removes all later segments,
// and there are none. It then renames the file to the name of the directory, and returns that error.
//
// Files alone could only cause its ErrCorrupt, which many programs answer by cutting or removing files. If a copy lacks the
// empty directory, the text causes that error after all: it is no entry in either format.
var tidwallGuard = guard{
	dir:  "10000000000000000000",
	file: "10000000000000000000.END",
	text: "This log belongs to github.com/tidemark/tidemark/adapter/tidwall. " +
		"This file and the directory 10000000000000000000 keep tidwall/wal from beginning an empty log here. " +
		"To go back to tidwall/wal, see docs/adapters/tidwall.md in that repository.",
}

// IsGuard reports whether [Kind.Guard] makes a file or directory with that name.
func IsGuard(name string) bool {
	return slices.ContainsFunc(table, func(k *Kind) bool { return k.guard != guard{} && (name == k.guard.dir || name == k.guard.file) })
}

// Guard durably gives the log in dir the guard of its kind, if the kind has one. It completes a guard that lacks a part.
func (k *Kind) Guard(fsys vfs.FS, dir string) error {
	if k.guard == (guard{}) {
		return nil
	}
	if err := k.guard.put(fsys, dir); err != nil {
		return fmt.Errorf("make the guard %s: %w", filepath.Join(dir, k.guard.file), err)
	}
	return nil
}

func (g guard) put(fsys vfs.FS, dir string) error {
	names, err := fsys.List(dir)
	if err != nil || slices.Contains(names, g.dir) && slices.Contains(names, g.file) {
		return err
	}
	if err := fsys.Mkdir(filepath.Join(dir, g.dir)); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	if err := fsys.SyncDir(dir); err != nil || slices.Contains(names, g.file) { // the file must not be there alone
		return err
	}
	file, err := fsys.Create(filepath.Join(dir, g.file))
	if err != nil {
		return err
	}
	_, err = file.WriteAt([]byte(g.text), 0)
	return errors.Join(err, file.Sync(), file.Close(), fsys.SyncDir(dir))
}
