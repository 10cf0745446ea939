package wal

import (
	"cmp"
	"os"
	"path/filepath"

	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/warnings"
)

// guard makes tidwall/wal refuse the directory of an open log. A full disk is no error: the program must start to free space.
func (o *Options) guard(dir string) error {
	err := kind.Tidwall.Guard(cmp.Or(o.Log.FS, vfs.OS()), dir)
	if vfs.IsFull(err) {
		warnings.OrDefault(o.Log.Logger).Warn("tidwall: until the next Open, tidwall/wal may begin an empty log in this directory", "err", err)
		return nil
	}
	if err == nil && o.Log.FS == nil {
		shareGuard(dir)
	}
	return o.translate(err)
}

// shareGuard gives the guard the permissions of the log, so that whoever may read the log can copy its directory.
// That fails if another user has made the guard, and the log then works all the same.
func shareGuard(dir string) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if !kind.IsGuard(e.Name()) {
			continue
		}
		model := filepath.Join(dir, frontName)
		if e.IsDir() {
			model = dir
		}
		if info, err := os.Stat(model); err == nil {
			_ = os.Chmod(filepath.Join(dir, e.Name()), info.Mode().Perm())
		}
	}
}
