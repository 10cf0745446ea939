package redo

import (
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/tidemark/tidemark/internal/vfs"
)

// spellings finds the name that a directory has on the disk. On macOS, and on a drive of Windows under WSL, other names
// lead to it too: those in another case. The zero value is ready, and safe for concurrent use.
type spellings struct {
	listed sync.Map // has the paths that a listing has shown, so that a thousand logs need only one
}

// of returns the path of name, which is in dir, as a listing of dir has it.
func (s *spellings) of(fsys vfs.FS, dir, name string) string {
	path := filepath.Join(dir, name)
	other := strings.ToLower(name)
	if other == name {
		other = strings.ToUpper(name)
	}
	if other == name || !vfs.IsSame(fsys, filepath.Join(dir, other), path) {
		return path
	}
	if _, ok := s.listed.Load(path); ok {
		return path
	}
	names, _ := fsys.List(dir) // without a listing, the name stays as it was typed
	isListed := slices.Contains(names, name)
	for _, listed := range names {
		mayBeIt := !isListed || strings.EqualFold(listed, name) // macOS also ignores how an accent is encoded
		if found := filepath.Join(dir, listed); mayBeIt && listed != name && vfs.IsSame(fsys, found, path) {
			return found
		}
	}
	for _, listed := range names {
		s.listed.Store(filepath.Join(dir, listed), nil)
	}
	return path
}
