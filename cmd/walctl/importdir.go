package main

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"

	"github.com/tidemark/tidemark/cmd/walctl/internal/raftfile"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// importDir is the directory in DIR in which the log is made. The log ignores its name.
const importDir = ".import"

// workshop is where import makes a log. The log moves into dir only when it is complete.
type workshop struct {
	*tool
	dir, temp string
	lock      vfs.LockedDir // of dir
	made      bool          // import has made dir
	hadLock   bool          // dir had the file LOCK before
	creating  sync.Mutex    // held while a file has newbornName
}

// openWorkshop makes dir if there is none, and locks it. The error is fs.ErrExist if there are files
// in it.
func (t *tool) openWorkshop(dir string) (*workshop, error) {
	dir = filepath.Clean(dir)
	w := &workshop{tool: t, dir: dir, temp: filepath.Join(dir, importDir)}
	names, err := t.fsys.List(dir)
	if w.made = errors.Is(err, fs.ErrNotExist); w.made {
		err = t.fsys.Mkdir(dir)
	} else if err == nil && !slices.Contains(names, importDir) {
		err = w.checkEmpty() // before the lock, which creates a file
	}
	if err != nil {
		return nil, err
	}
	w.hadLock = slices.Contains(names, segment.LockName)
	if w.lock, err = t.fsys.Lock(filepath.Join(dir, segment.LockName)); err != nil {
		return nil, err
	}
	w.clear() // an earlier run was killed
	if err := w.checkEmpty(); err != nil {
		return nil, errors.Join(err, w.lock.Close())
	}
	return w, nil
}

func (w *workshop) checkEmpty() error {
	names, err := w.fsys.List(w.dir)
	for _, name := range names {
		if !segment.IsHidden(name) && name != "lost+found" && name != segment.LockName {
			if err := w.refuseSet("import", w.dir, "import makes a new log, and needs an empty directory"); err != nil {
				return err
			}
			return fmt.Errorf("import: %s is not empty: it has %s: %w", w.dir, name, fs.ErrExist)
		}
	}
	return err
}

// declare notes in FRONT of the closed log in temp how its records are stored.
func (w *workshop) declare(codecs segment.Codec, key segment.KeyID) error {
	path := filepath.Join(w.temp, segment.FrontName)
	file, err := w.fsys.Open(path, vfs.ReadWrite)
	if err != nil {
		return err
	}
	front, _, err := segment.ReadFront(file, path)
	if to := front; err == nil {
		to.Codecs, to.Key = codecs, key
		err = front.Update(file, to)
	}
	return errors.Join(err, file.Sync(), file.Close())
}

// finish moves the log into dir if err is nil. Otherwise it removes all that import has made, and
// returns err.
func (w *workshop) finish(err error) error {
	if err == nil {
		err = w.move()
	}
	if err == nil {
		w.removeAll(w.temp)
		return w.lock.Close()
	}
	w.clear()
	_ = w.lock.Close() // err is the one to report
	if !w.hadLock {
		_ = w.fsys.Remove(filepath.Join(w.dir, segment.LockName))
	}
	if w.made {
		_ = w.fsys.Remove(w.dir)
	}
	return err
}

// move makes the log in temp that of dir. FRONT comes last: without it there is no log.
func (w *workshop) move() error {
	names, err := w.fsys.List(w.temp)
	for _, name := range names {
		if _, isSegment := segment.ParseName(name); (isSegment || raftfile.IsName(name)) && err == nil {
			err = w.fsys.RenameNew(filepath.Join(w.temp, name), filepath.Join(w.dir, name))
		}
	}
	if err == nil {
		err = w.fsys.SyncDir(w.dir)
	}
	if err == nil {
		err = w.fsys.RenameNew(filepath.Join(w.temp, segment.FrontName), filepath.Join(w.dir, segment.FrontName))
	}
	if err == nil {
		err = w.fsys.SyncDir(w.dir)
	}
	return err
}

// clear removes a log that is not complete.
func (w *workshop) clear() {
	w.undoMove()
	w.removeAll(w.temp)
	_ = w.fsys.Remove(filepath.Join(w.dir, newbornName))
}

// undoMove removes what an interrupted move has brought to dir: the segments of the log whose FRONT
// is still in temp, and the snapshot, which follows them.
func (w *workshop) undoMove() {
	path := filepath.Join(w.temp, segment.FrontName)
	file, err := w.fsys.Open(path, vfs.ReadOnly)
	if err != nil {
		return
	}
	defer file.Close()
	front, _, err := segment.ReadFront(file, path)
	if err != nil {
		return
	}
	moved, err := w.readFiles(w.dir)
	if err != nil {
		return
	}
	var paths []string
	for _, p := range moved.segments {
		if p.headerErr == nil && p.Header.Log == front.Log {
			paths = append(paths, p.Path)
		}
	}
	names, _ := w.fsys.List(w.dir)
	if at := slices.IndexFunc(names, raftfile.IsName); at >= 0 && len(paths) > 0 {
		paths = slices.Insert(paths, 0, filepath.Join(w.dir, names[at]))
	}
	for _, path := range paths {
		_ = w.fsys.Remove(path) // if it stays, import says that dir is not empty
	}
}

// removeAll removes a directory and the files in it.
func (t *tool) removeAll(dir string) {
	names, _ := t.fsys.List(dir)
	for _, name := range names {
		_ = t.fsys.Remove(filepath.Join(dir, name))
	}
	_ = t.fsys.Remove(dir)
}

// newbornName is the name that a new file has in dir, until it moves to temp.
const newbornName = ".import-new"

// create creates a file in temp. A file gets its owner, group and mode from the locked directory in
// which it is created. So create creates it in dir, as Open would, and then moves it.
func (w *workshop) create(path string) (vfs.File, error) {
	w.creating.Lock()
	defer w.creating.Unlock()
	newborn := filepath.Join(w.dir, newbornName)
	file, err := w.lock.Create(newborn)
	if err != nil {
		return nil, err
	}
	if err = errors.Join(file.Close(), w.fsys.RenameNew(newborn, path)); err != nil {
		_ = w.fsys.Remove(newborn) // err is the cause
		return nil, err
	}
	return w.fsys.Open(path, vfs.ReadWrite)
}

// workshopFS is the file system of the log in temp. Its files come from [workshop.create].
type workshopFS struct {
	vfs.FS
	w *workshop
}

// Lock implements [vfs.FS].
func (f workshopFS) Lock(name string) (vfs.LockedDir, error) {
	dir, err := f.FS.Lock(name)
	if err != nil {
		return nil, err
	}
	return workshopDir{dir, f.w}, nil
}

type workshopDir struct {
	vfs.LockedDir
	w *workshop
}

// Create implements [vfs.FS].
func (d workshopDir) Create(name string) (vfs.File, error) { return d.w.create(name) }
