package logdir

import (
	"path/filepath"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// KeepPerm returns fsys, but a new file in the directory of a log is no wider than its FRONT. The program may have set
// Options.FilePerm, which walctl does not know.
func KeepPerm(fsys vfs.FS) vfs.FS { return keepPerm{fsys} }

type keepPerm struct{ vfs.FS }

// Lock implements [vfs.FS].
func (k keepPerm) Lock(name string) (vfs.LockedDir, error) {
	lock, err := k.FS.Lock(name)
	if err != nil {
		return nil, err
	}
	if perm := vfs.PermOf(k.FS, modelIn(k.FS, filepath.Dir(name))); perm != 0 {
		lock.LimitPerm(perm)
	}
	return lock, nil
}

// modelIn returns the path of FRONT, or that of a segment if FRONT is lost.
func modelIn(fsys vfs.FS, dir string) string {
	front := filepath.Join(dir, segment.FrontName)
	if vfs.PermOf(fsys, dir) == 0 || vfs.HasFile(fsys, front) {
		return front
	}
	names, _ := fsys.List(dir) // the command reports that error when it reads the log
	for _, name := range names {
		if _, isSegment := segment.ParseName(name); isSegment {
			return filepath.Join(dir, name)
		}
	}
	return front
}
