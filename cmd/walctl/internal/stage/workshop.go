package stage

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/internal/format/holdmark"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/format/restoremark"
	"github.com/tidemark/tidemark/internal/unfinished"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// Workshop is the directory in which a command makes the new log. No write through its file system reaches an old file.
type Workshop struct {
	logdir.Dir

	stage    *Stage
	creating sync.Mutex // held while a file has newbornName
}

// IsOfLog reports whether the log, or its owner, keeps a part of its state in a file with that name.
func IsOfLog(name string) bool {
	if segment.IsHidden(name) {
		return restoremark.IsName(name) || strings.HasPrefix(name, segment.JournalMarkPrefix)
	}
	isSegment := filepath.Ext(name) == segment.Ext && name != unfinished.Name
	return isSegment || name == segment.FrontName || name == segment.LedgerName || holdmark.IsName(name)
}

func (s *Stage) openWorkshop() (*Workshop, error) {
	w := &Workshop{stage: s}
	w.Dir = logdir.Dir{FS: workshopFS{s.outer, w}, Path: s.path(unfinished.Workshop)}
	if err := s.removeWorkshop(); err != nil {
		return nil, err
	}
	return w, s.mkdir(unfinished.Workshop)
}

func (s *Stage) removeWorkshop() error {
	dir := s.path(unfinished.Workshop)
	names, err := s.FS.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = restoremark.Remove(s.outer, dir, names...)
	}
	if err != nil {
		return err
	}
	return restoremark.Remove(s.outer, s.Path, newbornName, unfinished.Workshop) // the lock removes no directory
}

// differences returns the names of the old files that go aside, and those of the new files. A file that both logs
// share goes aside too if something is lost, so that the old log is whole there.
func (w *Workshop) differences(p Plan) (old, fresh []string, err error) {
	s := w.stage
	built, err := s.FS.List(w.Path)
	if err != nil {
		return nil, nil, err
	}
	old, err = s.FS.List(s.Path)
	stays := func(name string) bool {
		isOwn := name == segment.LockName || name == unfinished.Name || kind.IsGuard(name)
		return isOwn || p.Choice == "" && logdir.IsSame(s.FS, s.path(name), filepath.Join(w.Path, name))
	}
	fresh = slices.DeleteFunc(built, stays)
	old = slices.DeleteFunc(old, func(name string) bool {
		_, isTaken := slices.BinarySearch(fresh, name)
		return stays(name) || !isTaken && !p.Leaves(name) || !vfs.HasFile(s.FS, s.path(name))
	})
	return old, fresh, err
}

// Share gives the new log an old file. Until a write to it, that takes no space if the file system has hard links.
func (w *Workshop) Share(name string) error {
	old, shared := w.stage.path(name), filepath.Join(w.Path, name)
	err := w.stage.FS.Link(old, shared)
	if vfs.IsNoSpace(err) || logdir.IsSame(w.stage.FS, old, shared) { // otherwise open could not tell that it is shared
		return err
	}
	return w.Copy(w.stage.Dir, name)
}

// Copy durably gives the new log a copy of the file with that name in from. The copy of an old file has the same access.
func (w *Workshop) Copy(from logdir.Dir, name string) error {
	source, err := from.FS.Open(filepath.Join(from.Path, name), vfs.ReadOnly)
	if err != nil {
		return err
	}
	defer source.Close() // it was only read
	info, err := source.Stat()
	if err != nil {
		return err
	}
	temp := filepath.Join(w.Path, ".copy-of-"+name)
	file, err := w.create(temp)
	if err != nil {
		return err
	}
	if from.Path == w.stage.Path || from.Path == w.Path {
		err = vfs.CopyAccess(w.stage.FS, filepath.Join(from.Path, name), temp)
	}
	if err == nil {
		_, err = io.CopyBuffer(io.NewOffsetWriter(file, 0), io.NewSectionReader(source, 0, info.Size), make([]byte, 1<<20))
	}
	if err == nil {
		err = file.Sync()
	}
	err = errors.Join(err, file.Close())
	if err != nil {
		_ = w.FS.Remove(temp) // err is the cause
		return fmt.Errorf("a copy of %s needs %d bytes: %w", filepath.Join(from.Path, name), info.Size, err)
	}
	return w.FS.Rename(temp, filepath.Join(w.Path, name))
}

// newbornName is the name that a new file has beside the old ones, until it moves to the workshop.
const newbornName = ".import-new"

// create creates a file in the workshop. A file gets its owner and group from the locked directory in
// which it is created. So create creates it there, as Open would, and then moves it.
func (w *Workshop) create(path string) (vfs.File, error) {
	w.creating.Lock()
	defer w.creating.Unlock()
	s := w.stage
	file, err := s.FS.Create(s.path(newbornName))
	if err != nil {
		return nil, err
	}
	err = errors.Join(file.Close(), s.FS.RenameNew(s.path(newbornName), path))
	if err != nil {
		_ = s.FS.Remove(s.path(newbornName)) // err is the cause
		return nil, err
	}
	return s.FS.Open(path, vfs.ReadWrite)
}

// open opens a file on fsys. If the caller may write to a shared file, open first puts a copy in its place.
func (w *Workshop) open(fsys vfs.FS, path string, mode vfs.Mode) (vfs.File, error) {
	name := filepath.Base(path)
	if mode != vfs.ReadOnly && logdir.IsSame(w.stage.FS, path, w.stage.path(name)) {
		if err := w.Copy(w.Dir, name); err != nil {
			return nil, err
		}
	}
	return fsys.Open(path, mode)
}

// workshopFS is the file system of a workshop. No journal has records for the new log, so it asks none. The
// journal above may be the very log that is being replaced.
type workshopFS struct {
	vfs.FS
	workshop *Workshop
}

// on returns the file system for the files in dir.
func (f workshopFS) on(dir string) vfs.FS {
	if filepath.Base(dir) == unfinished.Workshop {
		return f.workshop.stage.FS
	}
	return f.FS
}

// List implements [vfs.FS].
func (f workshopFS) List(dir string) ([]string, error) { return f.on(dir).List(dir) }

// Create implements [vfs.FS].
func (f workshopFS) Create(name string) (vfs.File, error) { return f.workshop.create(name) }

// Open implements [vfs.FS].
func (f workshopFS) Open(name string, mode vfs.Mode) (vfs.File, error) {
	return f.workshop.open(f.on(filepath.Dir(name)), name, mode)
}

// Lock implements [vfs.FS]. It locks through the locked directory above. That already holds the lock of
// a journal, which f.FS would try to take again.
func (f workshopFS) Lock(name string) (vfs.LockedDir, error) {
	dir, err := f.workshop.stage.lock.Lock(name)
	if err != nil {
		return nil, err
	}
	return lockedWorkshop{dir, f.workshop}, nil
}

type lockedWorkshop struct {
	vfs.LockedDir
	workshop *Workshop
}

// Create implements [vfs.FS].
func (d lockedWorkshop) Create(name string) (vfs.File, error) { return d.workshop.create(name) }

// Open implements [vfs.FS].
func (d lockedWorkshop) Open(name string, mode vfs.Mode) (vfs.File, error) {
	return d.workshop.open(d.LockedDir, name, mode)
}
