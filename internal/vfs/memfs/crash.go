package memfs

import (
	"bytes"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/tidemark/tidemark/internal/vfs"
)

// Crash is a [Mem] that remembers what is not durable. [Crash.State] returns everything that a
// power loss may leave. Each choice in these rules is independent of all others, also of those in
// other files and directories:
//
//   - The content of a file is divided into units of 512 or 4096 bytes. A crash never tears a unit.
//     If a unit was written or cut since the last Sync of the file, it has its durable content, or
//     any that it had at the end of a call since then. This also holds for a call that did only a
//     part, or returned an error although it did everything.
//   - A unit without a durable byte before its first write may also have garbage. That is the
//     content at the same offset of a file that is durably gone, or noise if there was none. All
//     bytes below the durable size are durable, also the zeros of Allocate.
//   - The size of a file is any that it had since its last Sync, whatever content is there. A write
//     and Allocate grow a file unit by unit, so it may also end at each boundary of a unit within
//     such a call. Bytes that nothing has written are zeros. Truncate changes the size in one step,
//     and gives the units that it cuts a content of zeros.
//   - A crash keeps any subset of the changes in a directory since its last SyncDir, in their
//     order. A Rename is one change, even if the file is not durable. Mkdir is a change in the
//     parent, and so is Remove of a directory. If that is lost, the directory comes back with
//     what a crash leaves in it.
//   - A Rename of a file into another directory is one change of both, and the SyncDir of either
//     makes it durable. It does not lose the file: a crash keeps the Rename only with the name of
//     the new directory, and removes the old directory only with the Rename.
//   - Sync makes content and size of a file durable, but no name. SyncDir makes names durable, but
//     no content. A file without a name after the crash is gone. Locks do not survive.
//   - After a failed Sync ([Crash.FailSync]), the bytes that it covered can still be read, but no
//     later Sync makes them durable, since the kernel marks the pages clean. They must be written
//     again. The kernel may drop such pages at any time ([Crash.Evict]). Then the file reads as the
//     disk has it. A size that a write has made is lost with its data. A size from Allocate or
//     Truncate is not, and neither are names, since a file system whose journal fails takes no more
//     changes.
//
// A [Handler] decides which open file gets the error of a failed Sync, and when.
//
// The model lacks a Rename of a directory into another one, which fails with errors.ErrUnsupported.
// All methods may be called concurrently. Those that change something run one at a time.
type Crash struct {
	vfs.Simulated
	*crashState
	mem  *Mem       // the file system that running programs see
	home *crashLock // set if this is a [vfs.LockedDir]
}

// crashState is shared by a Crash and its locked directories.
type crashState struct {
	// Set before the first use, then read-only.
	unit    int64
	ordered bool // see OrderNames

	mu    sync.Mutex // taken before those of mem
	seq   uint64     // counts changes
	files map[*inode]*history
	dirs  map[string]*entries // by their present paths
	stale []byte              // the content of a file that is durably gone; never changed
}

// NewCrash returns an empty file system with units of that many bytes.
func NewCrash(unit int) *Crash { return NewCrashFrom(NewMem(), unit) }

// NewCrashFrom returns a file system that begins with a durable copy of m.
func NewCrashFrom(m *Mem, unit int) *Crash {
	if unit <= 0 || unit > len(zeros) {
		panic(fmt.Sprintf("vfs: unit of %d bytes, want 1 to %d", unit, len(zeros)))
	}
	c := &Crash{
		crashState: &crashState{unit: int64(unit), files: map[*inode]*history{}, dirs: map[string]*entries{}},
		mem:        m.Clone(),
	}
	c.Simulated = c.mem.Simulated
	for path := range c.mem.dirs {
		c.dirs[path] = &entries{path: path, durable: names{}}
	}
	for path, dir := range c.mem.dirs {
		for name, ino := range dir {
			full := filepath.Join(path, name)
			c.dirs[path].durable[name] = node{file: ino}
			if ino == nil {
				c.dirs[path].durable[name] = node{dir: c.dirs[full]}
			} else if c.files[ino] == nil {
				c.files[ino] = newHistory(full, ino, c.unit)
			}
		}
	}
	return c
}

// SetLimit is [Mem.SetLimit].
func (c *Crash) SetLimit(bytes int64) { c.mem.SetLimit(bytes) }

// SetOpen is [Mem.SetOpen].
func (c *Crash) SetOpen(most int) { c.mem.SetOpen(most) }

// UseZeros is [Mem.UseZeros].
func (c *Crash) UseZeros() { c.mem.UseZeros() }

// CopyOnWrite is [Mem.CopyOnWrite].
func (c *Crash) CopyOnWrite() { c.mem.CopyOnWrite() }

// Share is [Mem.Share].
func (c *Crash) Share() { c.mem.Share() }

// FreeLater is [Mem.FreeLater].
func (c *Crash) FreeLater(calls int) { c.mem.FreeLater(calls) }

// Used is [Mem.Used].
func (c *Crash) Used() int64 { return c.mem.Used() }

// Kill is [Mem.Kill]. Bytes that are not durable can still be read, since the system has not
// crashed.
func (c *Crash) Kill() { c.mem.Kill() }

// Abs implements [vfs.FS].
func (c *Crash) Abs(name string) (string, error) { return c.mem.Abs(name) }

// Mkdir implements [vfs.FS].
func (c *Crash) Mkdir(dir string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.mem.Mkdir(dir); err != nil {
		return err
	}
	path := filepath.Clean(dir)
	c.dirs[path] = &entries{path: path, durable: names{}}
	c.note(path, change{op: vfs.Mkdir, to: filepath.Base(path), node: node{dir: c.dirs[path]}})
	return nil
}

// List implements [vfs.FS].
func (c *Crash) List(dir string) ([]string, error) { return c.mem.List(dir) }

// Create implements [vfs.FS].
func (c *Crash) Create(name string) (vfs.File, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f, err := c.mem.Create(name)
	if err != nil {
		return nil, err
	}
	return c.created(name, f.(*memFile)), nil
}

// created starts the history of a new file.
func (c *Crash) created(name string, f *memFile) *crashFile {
	path := filepath.Clean(name)
	c.files[f.ino] = newHistory(path, f.ino, c.unit)
	c.note(path, change{op: vfs.Create, to: filepath.Base(path), node: node{file: f.ino}})
	return &crashFile{memFile: f, c: c}
}

// Open implements [vfs.FS].
func (c *Crash) Open(name string, mode vfs.Mode) (vfs.File, error) {
	f, err := c.mem.Open(name, mode)
	if err != nil {
		return nil, err
	}
	return &crashFile{memFile: f.(*memFile), c: c}, nil
}

// Rename implements [vfs.FS]. A directory must stay in its parent.
func (c *Crash) Rename(from, to string) error { return c.rename(from, to, c.mem.Rename) }

// RenameNew implements [vfs.FS]. A directory must stay in its parent.
func (c *Crash) RenameNew(from, to string) error { return c.rename(from, to, c.mem.RenameNew) }

// Remove implements [vfs.FS].
func (c *Crash) Remove(name string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	path := filepath.Clean(name)
	ino := c.find(path)
	freed := c.content(ino)
	if err := c.mem.Remove(name); err != nil {
		return err
	}
	ch := change{op: vfs.Remove, from: filepath.Base(path)}
	if ino == nil {
		ch.node.dir = c.dirs[path]
		ch.needs = ch.node.dir.left()
		delete(c.dirs, path)
	}
	c.free(ino, freed)
	c.note(path, ch)
	return nil
}

// Link implements [vfs.FS].
func (c *Crash) Link(from, to string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.mem.Link(from, to); err != nil {
		return err
	}
	path := filepath.Clean(to)
	c.note(path, change{op: vfs.Link, to: filepath.Base(path), node: node{file: c.find(path)}})
	return nil
}

// IsRoot implements [vfs.FS].
func (c *Crash) IsRoot(dir string) bool { return c.mem.IsRoot(dir) }

// MayCreate implements [vfs.FS].
func (c *Crash) MayCreate(dir string) error { return c.mem.MayCreate(dir) }

// ListedAt implements [vfs.FS]. The time is never known.
func (c *Crash) ListedAt(dir string) (time.Time, bool) { return c.mem.ListedAt(dir) }

// SyncDir implements [vfs.FS].
func (c *Crash) SyncDir(dir string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.mem.SyncDir(dir); err != nil {
		return err
	}
	e := c.entries(filepath.Clean(dir))
	durable := maps.Clone(e.durable)
	for _, ch := range e.changes {
		ch.apply(e, durable)
	}
	c.keep(e.changes)
	e.durable, e.changes = durable, nil
	c.forget()
	return nil
}

// Lock implements [vfs.FS]. A file that it creates is as durable as any other new one.
func (c *Crash) Lock(name string) (vfs.LockedDir, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	l, err := c.mem.Lock(name)
	if err != nil {
		return nil, err
	}
	if f := l.(*memLock).f; c.files[f.ino] == nil {
		c.created(name, f)
	}
	locked := &crashLock{lock: l, path: filepath.Dir(filepath.Clean(name))}
	locked.dir = c.entries(locked.path)
	mem := l.(*memLock).Mem
	locked.Crash = &Crash{Simulated: mem.Simulated, crashState: c.crashState, mem: mem, home: locked}
	return locked, nil
}

// crashLock is a locked directory.
type crashLock struct {
	*Crash // with home set to the crashLock
	lock   vfs.LockedDir
	path   string // of the directory when it was locked
	dir    *entries
}

// Check implements [vfs.LockedDir].
func (l *crashLock) Check() error { return l.lock.Check() }

func (l *crashLock) LimitPerm(fs.FileMode) {}

// Close implements [vfs.LockedDir].
func (l *crashLock) Close() error { return l.lock.Close() }

// FailSync does to the file what a failed Sync does: bytes written since the last successful one
// can still be read, but no later Sync makes them durable until they are written again. A [Handler]
// calls it to make a Sync fail. The error is fs.ErrNotExist if there is no such file.
func (c *Crash) FailSync(name string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	h := c.files[c.find(filepath.Clean(name))]
	if h == nil {
		_, err := c.mem.Open(name, vfs.ReadOnly)
		return err
	}
	h.fail()
	return nil
}

// find returns the file of that cleaned path, or nil.
func (c *Crash) find(path string) *inode {
	c.mem.mu.RLock()
	defer c.mem.mu.RUnlock()
	dir := filepath.Dir(path)
	if c.home != nil && dir == c.home.path {
		return c.mem.home.files[filepath.Base(path)]
	}
	return c.mem.dirs[dir][filepath.Base(path)]
}

// isDir reports whether there is a directory of that cleaned path.
func (c *Crash) isDir(path string) bool {
	c.mem.mu.RLock()
	defer c.mem.mu.RUnlock()
	_, ok := c.mem.dirs[path]
	return ok || isRoot(path)
}

// content returns a copy of the content of a file, which may be nil.
func (c *Crash) content(ino *inode) []byte {
	if ino == nil {
		return nil
	}
	ino.mu.RLock()
	defer ino.mu.RUnlock()
	return bytes.Clone(ino.data)
}

// free notes the content of a file, which may be nil, when it loses a name.
func (c *Crash) free(ino *inode, content []byte) {
	if h := c.files[ino]; h != nil {
		h.freed = content
	}
}

// forget drops the files that have no name any more, not even after a crash. New files may get
// their blocks, so it keeps the content of one as stale.
func (c *Crash) forget() {
	_, named := c.survivors()
	last := ""
	for ino, h := range c.files {
		if named[ino] {
			continue
		}
		delete(c.files, ino)
		if len(h.freed) > 0 && h.name >= last {
			last, c.stale = h.name, h.freed
		}
	}
}

// State returns everything that a crash may leave now. Later changes of the file system do not
// change it.
func (c *Crash) State() *State {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := &State{
		unit: c.unit, stale: c.stale,
		roots: map[string]*entries{}, dirs: map[*entries]entries{}, files: map[*inode]*snapshot{},
	}
	for path, e := range c.dirs {
		if isRoot(path) {
			s.roots[path] = e
		}
	}
	dirs, files := c.survivors()
	for e := range dirs {
		s.dirs[e] = entries{e.path, e.durable, slices.Clip(e.changes)}
	}
	for ino := range files {
		s.files[ino] = c.files[ino].snapshot()
	}
	return s
}
