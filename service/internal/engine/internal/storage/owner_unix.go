//go:build unix

package storage

import (
	"io/fs"
	"os"
	"syscall"
)

// GiveRestored gives the files that root has restored to the owner of the directory. It reports whether
// root keeps any: if it owns the directory too, or if the file system refuses.
func (d *Dir) GiveRestored() (rootKeeps bool) {
	if os.Geteuid() != 0 || d.Options.Disk != nil {
		return false
	}
	top, err := os.OpenRoot(d.Path) // follows no link out of the directory
	if err != nil {
		return true
	}
	defer top.Close()
	info, err := top.Stat(".")
	if err != nil {
		return true
	}
	owner := info.Sys().(*syscall.Stat_t)
	if owner.Uid == 0 {
		return true
	}
	for _, name := range restoredNames {
		err := fs.WalkDir(top.FS(), name, func(path string, _ fs.DirEntry, err error) error {
			if err != nil {
				return err
			}
			return top.Lchown(path, int(owner.Uid), int(owner.Gid))
		})
		if err != nil && !os.IsNotExist(err) {
			return true
		}
	}
	return false
}
