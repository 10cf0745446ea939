package vfs

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"strings"
)

// steps replaces and removes open files on Windows. There some file systems replace no open file,
// and keep the name of a removed file until it is closed: FAT, network shares, and those of Wine.
// But all of them rename an open file.
//
// The steps use hidden names in the directory of the file. A replacement has three:
//
//	            from  .to.tidemark-next  to
//	before      new                      old
//	step 1            new                old    a crash leaves the old file
//	step 2            new                       a crash leaves the new file
//	step 3                               new
//
// After step 2 the name is missing. So a call that misses a name, or lists a directory, takes step 3.
type steps struct {
	renameNew func(from, to string) error // as FS.RenameNew, and durable when it returns
	unlink    func(name string) error     // as FS.Remove, but an open file may keep its name
}

// Suffixes of the hidden names.
const (
	nextExt    = ".tidemark-next"
	removedExt = ".tidemark-removed"
)

func nextOf(name string) string {
	return filepath.Join(filepath.Dir(name), "."+filepath.Base(name)+nextExt)
}

// replace renames the file from over the file to.
func (s steps) replace(from, to string) error {
	s.settle(to)
	next := nextOf(to)
	if err := s.renameNew(from, next); err != nil {
		return err
	}
	if err := s.discard(to); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return errors.Join(err, s.renameNew(next, from))
	}
	return s.finish(to)
}

// finish takes step 3, if it is due. It returns nil if there is no replacement, or if another caller
// has finished it.
func (s steps) finish(name string) error {
	if err := s.renameNew(nextOf(name), name); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// settle ends a replacement that a crash has interrupted. Call it before a file loses its name.
// Otherwise the file of step 1 would get that name later.
func (s steps) settle(name string) {
	if errors.Is(s.finish(name), fs.ErrExist) {
		_ = s.discard(nextOf(name)) // nobody was told that it has replaced the file
	}
}

// discard removes a file, and frees its name at once.
func (s steps) discard(name string) error {
	aside := filepath.Join(filepath.Dir(name), fmt.Sprintf(".%016x%s", rand.Uint64(), removedExt))
	err := s.renameNew(name, aside)
	if IsFull(err) { // there is no space for the other name
		return s.unlink(name)
	}
	if err == nil {
		_ = s.unlink(aside) // the next listing tries again
	}
	return err
}

// tidy reports whether base is one of the hidden names in dir. If so, it takes the step that is due.
// It ignores errors, since the caller may have no right to write.
func (s steps) tidy(dir, base string) bool {
	if name, ok := strings.CutSuffix(base, nextExt); ok && strings.HasPrefix(name, ".") {
		_ = s.finish(filepath.Join(dir, name[1:]))
		return true
	}
	if strings.HasSuffix(base, removedExt) {
		_ = s.unlink(filepath.Join(dir, base))
		return true
	}
	return false
}
