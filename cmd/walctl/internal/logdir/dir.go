// Package logdir reads the directory of a log: its files, its records, and the gaps between them. The log may
// be damaged, and a writer may be at work. Only restored.go and hold.go take a lock or change a file.
//
// Package recovery says which segments are live, and whether an end is torn or damaged. This package only
// asks it, and asks again if the writer may have been in the way. A reader that follows does not ask about
// the end of the newest segment: it waits there.
package logdir

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/tidemark/tidemark/internal/format/archivefile"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// The beginnings of the names under which walctl keeps what it has changed. The log ignores them.
const (
	SavedPrefix = ".repaired-" // a file with the bytes that a repair has written over
	AsidePrefix = ".replaced-" // a directory with the files that a command has replaced
)

// Dir is a directory that may have a log.
type Dir struct {
	FS   vfs.FS
	Path string
}

// Config returns the configuration with which package recovery reads d beside a writer.
func (d Dir) Config() recovery.Config { return recovery.Config{FS: d.FS, Dir: d.Path, Live: true} }

// Has reports whether d has a file with that name.
func (d Dir) Has(name string) bool {
	file, err := d.FS.Open(filepath.Join(d.Path, name), vfs.ReadOnly)
	if err == nil {
		_ = file.Close() // nothing was read
	}
	return err == nil
}

// Without returns d as it would be without the file of that name.
func (d Dir) Without(name string) Dir { return Dir{without{d.FS, name}, d.Path} }

type without struct {
	vfs.FS
	name string
}

// List implements [vfs.FS].
func (w without) List(dir string) ([]string, error) {
	names, err := w.FS.List(dir)
	return slices.DeleteFunc(names, func(name string) bool { return name == w.name }), err
}

// Open implements [vfs.FS].
func (w without) Open(name string, mode vfs.Mode) (vfs.File, error) {
	if filepath.Base(name) == w.name {
		return nil, vfs.PathError("open", name, fs.ErrNotExist)
	}
	return w.FS.Open(name, mode)
}

// NoLog returns the error for a directory without a log. It says what is there instead.
func (d Dir) NoLog() error {
	if d.Has(archivefile.Head) && d.Has(archivefile.Lock) {
		return fmt.Errorf("%s has an archive, not a log: \"walctl restore\" makes a log of it", d.Path)
	}
	return fmt.Errorf("no log in %s: the directory has no %s and no segments", d.Path, segment.FrontName)
}

// Explain returns err, with which the log could not be opened, and says what to do. err may be nil.
func (d Dir) Explain(err error) error {
	if errors.Is(err, wal.ErrLocked) {
		return fmt.Errorf("a program has the log in %s open: end it first", d.Path)
	}
	isCorrupt := errors.Is(err, segment.ErrCorrupt)
	if isCorrupt || errors.Is(err, fs.ErrNotExist) {
		if _, lookErr := d.Survey(); lookErr != nil {
			return lookErr
		}
	}
	if isCorrupt {
		return fmt.Errorf("%w; \"walctl verify\" says more", err)
	}
	return err
}

// Size returns how many bytes the segments have; 0: not known.
func (d Dir) Size() (size int64) {
	s, err := d.Survey()
	if err != nil {
		return 0
	}
	for _, h := range s.Segments {
		size += h.Size
	}
	return size
}
