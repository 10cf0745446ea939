package wal

import (
	"os"
	"path/filepath"

	"github.com/tidemark/tidemark/wal/tidwallkit"
)

// guard makes tidwall/wal refuse the directory of an open log.
func (o *Options) guard(dir string) error {
	err := tidwallkit.Guard(dir, &o.Log)
	if err == nil && o.Log.FS == nil {
		shareGuard(dir)
	}
	return o.translate(err)
}

// shareGuard gives the guard the permissions of the log, so that each reader of the log can copy its directory.
// That fails if another user has made the guard, and the log then works all the same.
func shareGuard(dir string) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if !tidwallkit.IsGuard(e.Name()) {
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
