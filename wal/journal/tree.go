package journal

import (
	"errors"
	"io/fs"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/wal/internal/chansync"
	"github.com/tidemark/tidemark/wal/internal/redo"
)

// tree is the file system of the logs.
type tree struct {
	vfs.FS
	journal *Journal
}

// Base returns the file system below the journal, for package savewatch.
func (t *tree) Base() vfs.FS { return t.journal.options.FS }

// IsRoot spares each new log the syncs above the root. The journal has made those when it was created.
func (t *tree) IsRoot(dir string) bool { return dir == t.journal.root || t.FS.IsRoot(dir) }

// dirSync lets the concurrent syncs of one directory share a call. Each new log syncs all its parents.
type dirSync struct {
	callers int // under Journal.mu
	begun   atomic.Uint64
	syncing chansync.Mutex
	done    uint64 // the newest call that has succeeded; under syncing
}

func (t *tree) SyncDir(dir string) error {
	j := t.journal
	j.mu.Lock()
	s := j.mu.dirSyncs[dir]
	if s == nil {
		s = &dirSync{syncing: chansync.NewMutex()}
		j.mu.dirSyncs[dir] = s
	}
	s.callers++
	j.mu.Unlock()
	defer func() {
		j.mu.Lock()
		defer j.mu.Unlock()
		if s.callers--; s.callers == 0 {
			delete(j.mu.dirSyncs, dir)
		}
	}()

	before := s.begun.Load()
	s.syncing.Lock()
	defer s.syncing.Unlock()
	if s.done > before {
		return nil
	}
	n := s.begun.Add(1)
	err := j.call(func() error { return t.FS.SyncDir(dir) })
	if err == nil {
		s.done = n
	}
	return err
}

// Lock implements [vfs.FS].
func (t *tree) Lock(name string) (vfs.LockedDir, error) {
	j, path := t.journal, filepath.Dir(name)
	if _, ok := redo.NameBelow(j.root, path); !ok {
		return j.options.FS.Lock(name)
	}
	d := &directory{tree: &tree{vfs.Journaled{FS: j.files}, j}, path: path, realPath: j.place.Resolve(t, path), name: j.place.Names(t, path)[0],
		lockName: name, creating: chansync.NewMutex()}
	if err := j.checkNotOwed(path); err != nil {
		return nil, err
	}
	keeps, err := d.register()
	if err != nil {
		return nil, err
	}
	err = j.call(func() error {
		lock, err := j.options.FS.Lock(name)
		if err != nil {
			return err
		}
		if err := j.admit(lock, path, j.place.Mark(d.name)); err != nil {
			return errors.Join(err, lock.Close())
		}
		if keeps {
			d.lock = lock
			return nil
		}
		d.id, err = d.identify()
		return errors.Join(err, lock.Close())
	})
	if err != nil {
		d.unregister(keeps)
		return nil, err
	}
	return d, nil
}

// Mkdir creates no directory in the place of a log that the journal waits for. It would be in the way when
// the operator moves that log back.
func (t *tree) Mkdir(dir string) error {
	if err := t.journal.checkNotAwaited(dir); err != nil {
		return err
	}
	return t.FS.Mkdir(dir)
}

// directory is the directory of an open log.
type directory struct {
	*tree
	path, lockName string
	realPath       string // see redo.Root.Resolve
	name           string // below the root, with slashes

	lock     vfs.LockedDir // nil: it keeps none,
	id       vfs.FileID    // and this is the id of the file lockName
	limit    fs.FileMode   // see LimitPerm; 0: none
	creating chansync.Mutex
	syncing  int // its part of Journal.mu.syncing, and under that lock

	mu       sync.Mutex
	segments map[string]*file // the open files that may use the journal

	incomplete map[string]error // closed segments with bytes that only the journal has, and why
}

// register reports whether d may keep its lock, which takes a descriptor. The first few logs do, so
// they also stop programs that know no journal.
func (d *directory) register() (keeps bool, err error) {
	j := d.journal
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.mu.dirs[d.realPath] != nil {
		return false, &fs.PathError{Op: "lock", Path: d.path, Err: vfs.ErrLocked}
	}
	most := j.options.Descriptors / 32
	if _, inside := redo.NameBelow(j.place.RealPath, d.realPath); !inside { // its real path does not lead to the journal's lock
		most = j.options.Descriptors / 4
	}
	j.mu.dirs[d.realPath] = d
	keeps = j.mu.locks <= most
	if keeps {
		j.mu.locks++
	}
	j.crowded.Store(4*len(j.mu.dirs) > j.options.Descriptors)
	return keeps, nil
}

func (d *directory) unregister(kept bool) {
	j := d.journal
	j.mu.Lock()
	defer j.mu.Unlock()
	delete(j.mu.failedLogs, d.path)
	if delete(j.mu.dirs, d.realPath); kept {
		j.mu.locks--
	}
}

func (d *directory) identify() (vfs.FileID, error) {
	f, err := d.FS.Open(d.lockName, vfs.ReadOnly)
	if err != nil {
		return vfs.FileID{}, err
	}
	info, err := f.Stat()
	return info.ID, errors.Join(err, f.Close())
}

// Check implements [vfs.LockedDir].
func (d *directory) Check() error {
	if d.lock != nil {
		return d.lock.Check()
	}
	id, err := d.identify()
	if errors.Is(err, fs.ErrNotExist) || err == nil && id != d.id {
		return &fs.PathError{Op: "find", Path: d.path, Err: vfs.ErrMoved}
	}
	return err
}

func (d *directory) Close() (err error) {
	d.mu.Lock()
	settled := len(d.segments) == 0
	d.mu.Unlock()
	if settled && d.Check() == nil {
		removed := d.journal.unmark(d.path, d.name)
		if removed {
			_ = d.SyncDir(d.path) // a mark that comes back loses nothing
		}
	}
	if d.lock != nil {
		err = d.lock.Close()
	}
	d.unregister(d.lock != nil)
	return err
}

// track notes the open segment with that name. f is nil once it is closed.
func (d *directory) track(name string, f *file) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if f == nil {
		delete(d.segments, name)
	} else if d.segments == nil {
		d.segments = map[string]*file{name: f}
	} else {
		d.segments[name] = f
	}
}

// noteIncomplete makes Open refuse a segment. A reader would take its missing bytes for damage.
func (d *directory) noteIncomplete(name string, why error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.incomplete == nil {
		d.incomplete = map[string]error{}
	}
	d.incomplete[name] = why
}

// segment returns the open segment with that name, or nil.
func (d *directory) segment(name string) *file {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.segments[name]
}

// settled settles the open segment with that name, if there is one, and then calls fn.
func (d *directory) settled(name string, fn func() error) error {
	if f := d.segment(name); f != nil {
		if err := f.settle(); err != nil {
			return err
		}
	}
	return fn()
}

// LimitPerm implements [vfs.LockedDir].
func (d *directory) LimitPerm(perm fs.FileMode) { d.limit = vfs.Private | perm }

// Create implements [vfs.FS]. Only a locked directory gives the file its permissions and its owner.
func (d *directory) Create(name string) (vfs.File, error) {
	d.creating.Lock()
	defer d.creating.Unlock()
	err := d.journal.call(func() (err error) {
		lock := d.lock
		if lock == nil {
			if lock, err = d.journal.options.FS.Lock(d.lockName); err != nil {
				return err
			}
			defer lock.Close() // it has no data
		}
		if d.limit != 0 {
			lock.LimitPerm(d.limit)
		}
		f, err := lock.Create(name)
		if err != nil {
			return err
		}
		return f.Close()
	})
	if err != nil {
		return nil, err
	}
	return d.Open(name, vfs.ReadWrite)
}

func (d *directory) Open(name string, mode vfs.Mode) (f vfs.File, err error) {
	if s := d.segment(name); mode == vfs.ReadOnly && s != nil && !s.isBuffered() {
		return d.FS.Open(name, mode) // a reader need not wait for a sync
	}
	err = d.settled(name, func() error {
		d.mu.Lock()
		why := d.incomplete[name]
		d.mu.Unlock()
		if why != nil {
			return why
		}
		f, err = d.FS.Open(name, mode)
		return err
	})
	if err != nil || mode == vfs.ReadOnly {
		return f, err
	}
	return &file{File: f, dir: d, name: name, io: chansync.NewMutex()}, nil
}

func (d *directory) Remove(name string) error {
	return d.settled(name, func() error { return d.FS.Remove(name) })
}

func (d *directory) Rename(from, to string) error {
	return d.settled(from, func() error { return d.FS.Rename(from, to) })
}

func (d *directory) Link(from, to string) error {
	return d.settled(from, func() error { return d.FS.Link(from, to) })
}
