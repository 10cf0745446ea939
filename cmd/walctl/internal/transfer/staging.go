package transfer

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/format/raftfile"
	"github.com/tidemark/tidemark/internal/format/restoremark"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// importDir is the directory in the target in which the log is made. The log ignores its name.
const importDir = ".import"

// staging is where import makes a log. The log moves into dir only when it is complete.
type staging struct {
	fsys      vfs.FS
	dir, temp string
	lock      vfs.LockedDir // of dir
	made      bool          // import has made dir
	hadLock   bool          // dir had the file LOCK before
	creating  sync.Mutex    // held while a file has newbornName
}

// openStaging makes dir if there is none, and locks it. The error is fs.ErrExist if there are files
// in it.
func openStaging(ctx context.Context, fsys vfs.FS, dir string) (*staging, error) {
	dir = filepath.Clean(dir)
	s := &staging{fsys: fsys, dir: dir, temp: filepath.Join(dir, importDir)}
	names, err := fsys.List(dir)
	s.made = errors.Is(err, fs.ErrNotExist)
	if s.made {
		err = fsys.Mkdir(dir)
	} else if err == nil && !slices.Contains(names, importDir) {
		err = s.checkEmpty(ctx) // before the lock, which creates a file
	}
	if err != nil {
		return nil, err
	}
	s.hadLock = slices.Contains(names, segment.LockName)
	s.lock, err = fsys.Lock(filepath.Join(dir, segment.LockName))
	if err != nil {
		return nil, err
	}
	s.lock.LimitPerm(vfs.Private)
	s.clear() // an earlier run was killed
	if err := s.checkEmpty(ctx); err != nil {
		return nil, errors.Join(err, s.lock.Close())
	}
	return s, nil
}

func (s *staging) checkEmpty(ctx context.Context) error {
	names, err := s.fsys.List(s.dir)
	for _, name := range names {
		if !segment.IsHidden(name) && name != "lost+found" && name != segment.LockName {
			if k := (content.Log{Dir: logdir.Dir{FS: s.fsys, Path: s.dir}}).Kind(ctx, nil); k != kind.Plain {
				return fmt.Errorf("import: %s is not empty: it has %s. import makes a new log, and needs an empty directory", s.dir, k.Name)
			}
			return fmt.Errorf("import: %s is not empty: it has %s: %w", s.dir, name, fs.ErrExist)
		}
	}
	return err
}

// declare notes in FRONT of the closed log in temp how its records are stored.
func (s *staging) declare(codecs segment.Codec, key segment.KeyID) error {
	path := filepath.Join(s.temp, segment.FrontName)
	file, err := s.fsys.Open(path, vfs.ReadWrite)
	if err != nil {
		return err
	}
	front, _, err := segment.ReadFront(file, path)
	if to := front; err == nil {
		to.Codecs = codecs
		to.Key = key
		err = front.Update(file, to)
	}
	return errors.Join(err, file.Sync(), file.Close())
}

// log returns the directory of the new log.
func (s *staging) log() logdir.Dir { return logdir.Dir{FS: stagingFS{s.fsys, s}, Path: s.temp} }

// finish moves the log into dir if err is nil. Otherwise it removes all that import has made, and
// returns err.
func (s *staging) finish(err error) error {
	if err == nil {
		err = s.move()
	}
	if err == nil {
		removeAll(s.fsys, s.temp)
		return s.lock.Close()
	}
	s.clear()
	_ = s.lock.Close() // err is the one to report
	if !s.hadLock {
		_ = s.fsys.Remove(filepath.Join(s.dir, segment.LockName))
	}
	if s.made {
		_ = s.fsys.Remove(s.dir)
	}
	return err
}

// move makes the log in temp that of dir. FRONT comes last: without it there is no log.
func (s *staging) move() error {
	names, err := s.fsys.List(s.temp)
	for _, name := range names {
		if _, isSegment := segment.ParseName(name); (isSegment || raftfile.IsName(name)) && err == nil {
			err = s.fsys.RenameNew(filepath.Join(s.temp, name), filepath.Join(s.dir, name))
		}
		if name == restoremark.Restored && err == nil { // an interrupted run may have left one
			err = s.fsys.Rename(filepath.Join(s.temp, name), filepath.Join(s.dir, name))
		}
	}
	if err == nil {
		err = s.fsys.SyncDir(s.dir)
	}
	if err == nil {
		err = s.fsys.RenameNew(filepath.Join(s.temp, segment.FrontName), filepath.Join(s.dir, segment.FrontName))
	}
	if err == nil {
		err = s.fsys.SyncDir(s.dir)
	}
	return err
}

// clear removes a log that is not complete.
func (s *staging) clear() {
	s.undoMove()
	removeAll(s.fsys, s.temp)
	_ = s.fsys.Remove(filepath.Join(s.dir, newbornName))
}

// undoMove removes what an interrupted move has brought to dir: the segments of the log whose FRONT
// is still in temp, and the snapshot, which follows them.
func (s *staging) undoMove() {
	front, _, err := logdir.Dir{FS: s.fsys, Path: s.temp}.ReadFront()
	if err != nil {
		return
	}
	moved, err := logdir.Dir{FS: s.fsys, Path: s.dir}.Survey()
	if err != nil {
		return
	}
	var paths []string
	for _, h := range moved.Segments {
		if h.HeaderErr == nil && h.Header.Log == front.Log {
			paths = append(paths, h.Path)
		}
	}
	names, _ := s.fsys.List(s.dir)
	if at := slices.IndexFunc(names, raftfile.IsName); at >= 0 && len(paths) > 0 {
		paths = slices.Insert(paths, 0, filepath.Join(s.dir, names[at]))
	}
	for _, path := range append(paths, filepath.Join(s.dir, restoremark.Restored)) {
		_ = s.fsys.Remove(path) // if it stays, import says that dir is not empty
	}
}

// removeAll removes a directory and the files in it.
func removeAll(fsys vfs.FS, dir string) {
	names, _ := fsys.List(dir)
	for _, name := range names {
		_ = fsys.Remove(filepath.Join(dir, name))
	}
	_ = fsys.Remove(dir)
}

// newbornName is the name that a new file has in dir, until it moves to temp.
const newbornName = ".import-new"

// create creates a file in temp. A file gets its owner and group from the locked directory in
// which it is created. So create creates it in dir, as Open would, and then moves it.
func (s *staging) create(path string) (vfs.File, error) {
	s.creating.Lock()
	defer s.creating.Unlock()
	newborn := filepath.Join(s.dir, newbornName)
	file, err := s.lock.Create(newborn)
	if err != nil {
		return nil, err
	}
	err = errors.Join(file.Close(), s.fsys.RenameNew(newborn, path))
	if err != nil {
		_ = s.fsys.Remove(newborn) // err is the cause
		return nil, err
	}
	return s.fsys.Open(path, vfs.ReadWrite)
}

// stagingFS is the file system of the log in temp. Its files come from [staging.create].
type stagingFS struct {
	vfs.FS
	stage *staging
}

// Lock implements [vfs.FS]. It locks through the locked directory above. That already holds the lock of
// a journal, which f.FS would try to take again.
func (f stagingFS) Lock(name string) (vfs.LockedDir, error) {
	dir, err := f.stage.lock.Lock(name)
	if err != nil {
		return nil, err
	}
	return stagingDir{dir, f.stage}, nil
}

type stagingDir struct {
	vfs.LockedDir
	stage *staging
}

// Create implements [vfs.FS].
func (d stagingDir) Create(name string) (vfs.File, error) { return d.stage.create(name) }
