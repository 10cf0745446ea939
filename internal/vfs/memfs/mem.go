package memfs

import (
	"io/fs"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/tidemark/tidemark/internal/vfs"
)

// Mem is a file system in memory. Nothing in it survives the process, so Sync and SyncDir make
// nothing durable. A file is one slice of bytes, except in a Mem from [NewPaged]. Reads allocate
// nothing, nor do writes below the capacity of that slice. The directories "/" and "." exist from the start.
//
// It behaves like Unix: open files and locked directories can be renamed, removed and replaced.
type Mem struct {
	vfs.Simulated
	*memState
	home *memLock // set if this is a [vfs.LockedDir]
}

// memState is shared by a Mem and its locked directories.
type memState struct {
	disk disk

	mu    sync.RWMutex // taken before the mu of a file
	dirs  map[string]memDir
	locks map[string]*memLock // by the present path of the directory
	open  map[*memFile]bool
	most  int    // how many may be open; 0: any number
	cwd   string // the working directory; "": the first one

	zeros bool   // see UseZeros
	mount string // see Mount
}

// memDir maps base names to files. A directory has a nil inode here, and its own entry in Mem.dirs.
type memDir map[string]*inode

// NewMem returns an empty file system without a limit.
func NewMem() *Mem {
	return newMem(&memState{dirs: map[string]memDir{}, locks: map[string]*memLock{}, open: map[*memFile]bool{}}, nil)
}

// newMem returns a view of state. home is nil, or the directory that the view has locked.
func newMem(state *memState, home *memLock) *Mem {
	m := &Mem{memState: state, home: home}
	m.Simulated = vfs.Simulate(m.space, m.hasFile)
	return m
}

// UseZeros makes [vfs.File.Zero] write zeros, in m and its later clones. Call it before m is used.
func (m *Mem) UseZeros() { m.zeros = true }

// SetOpen limits how many files and locks may be open at a time. 0 is no limit. A call that needs
// one more fails with syscall.EMFILE. So do List and SyncDir, which open the directory, except in a
// [vfs.LockedDir].
func (m *Mem) SetOpen(most int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.most = most
}

// Chdir changes the working directory, where relative names begin.
func (m *Mem) Chdir(dir string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.cwd = m.clean(dir)
}

// Abs implements [vfs.FS].
func (m *Mem) Abs(name string) (string, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.clean(name), nil
}

// clean returns the path of name. Requires mu.
func (m *Mem) clean(name string) string {
	if m.cwd != "" && !filepath.IsAbs(name) {
		return filepath.Join(m.cwd, name)
	}
	return filepath.Clean(name)
}

// Mount makes [Mem.IsRoot] true for dir. Call it before m is used.
func (m *Mem) Mount(dir string) { m.mount = filepath.Clean(dir) }

// IsRoot implements [vfs.FS].
func (m *Mem) IsRoot(dir string) bool { return m.mount != "" && m.mount == filepath.Clean(dir) }

// MayCreate implements [vfs.FS].
func (m *Mem) MayCreate(string) error { return nil }

// ListedAt implements [vfs.FS]. The time is never known.
func (m *Mem) ListedAt(string) (at time.Time, ok bool) { return at, false }

// Mkdir implements [vfs.FS].
func (m *Mem) Mkdir(dir string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	path := m.clean(dir)
	if m.dir(path) != nil {
		return vfs.PathError("mkdir", dir, fs.ErrExist)
	}
	parent, base, err := m.parent("mkdir", dir)
	if err != nil {
		return err
	}
	if _, ok := parent[base]; ok {
		return vfs.PathError("mkdir", dir, fs.ErrExist)
	}
	parent[base] = nil
	m.dirs[path] = memDir{}
	return nil
}

// List implements [vfs.FS].
func (m *Mem) List(dir string) ([]string, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	d, err := m.openDir("list", dir)
	if err != nil {
		return nil, err
	}
	names := make([]string, 0, len(d))
	for name := range d {
		names = append(names, name)
	}
	slices.Sort(names)
	return names, nil
}

// Create implements [vfs.FS].
func (m *Mem) Create(name string) (vfs.File, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f, err := m.create(name)
	if err != nil {
		return nil, err
	}
	return f, nil
}

func (m *Mem) create(name string) (*memFile, error) {
	parent, base, err := m.parent("create", name)
	if err != nil {
		return nil, err
	}
	if _, ok := parent[base]; ok {
		return nil, vfs.PathError("create", name, fs.ErrExist)
	}
	if err := m.mayOpen("create", name); err != nil {
		return nil, err
	}
	ino := newInode(&m.disk)
	ino.links = 1
	parent[base] = ino
	return m.handle(ino, name, vfs.ReadWrite), nil
}

// Open implements [vfs.FS].
func (m *Mem) Open(name string, mode vfs.Mode) (vfs.File, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	ino, _, _, err := m.lookup("open", name)
	if err == nil {
		err = m.mayOpen("open", name)
	}
	if err != nil {
		return nil, err
	}
	return m.handle(ino, name, mode), nil
}

func (m *Mem) handle(ino *inode, name string, mode vfs.Mode) *memFile {
	f := &memFile{fs: m, ino: ino, name: name, mode: mode}
	ino.handles++
	m.open[f] = true
	return f
}

// Rename implements [vfs.FS].
func (m *Mem) Rename(from, to string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.rename(from, to)
}

// RenameNew implements [vfs.FS].
func (m *Mem) RenameNew(from, to string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if parent, base, err := m.parent("rename", to); err == nil {
		if _, taken := parent[base]; taken {
			return vfs.LinkError("rename", from, to, fs.ErrExist)
		}
	}
	return m.rename(from, to)
}

func (m *Mem) rename(from, to string) error {
	if _, ok := m.dirs[m.clean(from)]; ok {
		return m.renameDir(from, to)
	}
	ino, fromDir, fromBase, err := m.lookup("rename", from)
	if err != nil {
		return vfs.LinkError("rename", from, to, err)
	}
	toDir, toBase, err := m.parent("rename", to)
	if err != nil {
		return vfs.LinkError("rename", from, to, err)
	}
	old, taken := toDir[toBase]
	switch {
	case taken && old == nil:
		return vfs.LinkError("rename", from, to, syscall.EISDIR)
	case old == ino: // POSIX: two names of one file both stay
		return nil
	case taken:
		m.unlink(old)
	}
	delete(fromDir, fromBase)
	toDir[toBase] = ino
	return nil
}

// Remove implements [vfs.FS].
func (m *Mem) Remove(name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	path := m.clean(name)
	if d, ok := m.dirs[path]; ok && filepath.Dir(path) != path {
		if len(d) > 0 {
			return vfs.PathError("remove", name, syscall.ENOTEMPTY)
		}
		if parent := m.dirs[filepath.Dir(path)]; parent != nil {
			delete(parent, filepath.Base(path))
			delete(m.dirs, path)
			if l := m.locks[path]; l != nil {
				l.gone = true
				delete(m.locks, path)
			}
			return nil
		}
	}
	ino, parent, base, err := m.lookup("remove", name)
	if err != nil {
		return err
	}
	delete(parent, base)
	m.unlink(ino)
	return nil
}

// Link implements [vfs.FS].
func (m *Mem) Link(from, to string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	ino, _, _, err := m.lookup("link", from)
	if err != nil {
		return vfs.LinkError("link", from, to, err)
	}
	parent, base, err := m.parent("link", to)
	if err != nil {
		return vfs.LinkError("link", from, to, err)
	}
	if _, ok := parent[base]; ok {
		return vfs.LinkError("link", from, to, fs.ErrExist)
	}
	parent[base] = ino
	ino.links++
	return nil
}

// SyncDir implements [vfs.FS]. It fails only if there is no such directory.
func (m *Mem) SyncDir(dir string) error {
	m.mu.RLock()
	defer m.mu.RUnlock()
	_, err := m.openDir("syncdir", dir)
	return err
}

// openDir returns the directory dir. It fails if another file cannot be open. Requires mu.
func (m *Mem) openDir(op, dir string) (memDir, error) {
	path := m.clean(dir)
	if m.home != nil && path == m.home.path {
		return m.home.files, nil
	}
	d, ok := m.dirs[path]
	if !ok && !isRoot(path) {
		return nil, vfs.PathError(op, dir, fs.ErrNotExist)
	}
	return d, m.mayOpen(op, dir)
}

// mayOpen returns an error if no more files may be open. Requires mu.
func (m *Mem) mayOpen(op, name string) error {
	if m.most > 0 && len(m.open) >= m.most {
		return vfs.PathError(op, name, syscall.EMFILE)
	}
	return nil
}

// Kill does what the end of a process does: it closes all files and releases all locks. Later calls
// of them return fs.ErrClosed.
func (m *Mem) Kill() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for f := range m.open {
		f.close()
	}
	clear(m.locks)
}

// dir returns the directory of that cleaned path, or nil. Roots are made on first use.
func (m *Mem) dir(path string) memDir {
	if m.home != nil && path == m.home.path {
		if m.home.gone {
			return nil
		}
		return m.home.files
	}
	d, ok := m.dirs[path]
	if !ok && isRoot(path) {
		d = memDir{}
		m.dirs[path] = d
	}
	return d
}

// parent returns the directory of name, and its base name.
func (m *Mem) parent(op, name string) (memDir, string, error) {
	path := m.clean(name)
	d := m.dir(filepath.Dir(path))
	if d == nil {
		return nil, "", vfs.PathError(op, name, fs.ErrNotExist)
	}
	if isRoot(path) || filepath.Base(path) == ".." {
		return nil, "", vfs.PathError(op, name, fs.ErrInvalid)
	}
	return d, filepath.Base(path), nil
}

// lookup returns the file of that name, its directory and its base name.
func (m *Mem) lookup(op, name string) (*inode, memDir, string, error) {
	if isRoot(m.clean(name)) {
		return nil, nil, "", vfs.PathError(op, name, syscall.EISDIR)
	}
	d, base, err := m.parent(op, name)
	if err != nil {
		return nil, nil, "", err
	}
	ino, ok := d[base]
	if !ok {
		return nil, nil, "", vfs.PathError(op, name, fs.ErrNotExist)
	}
	if ino == nil {
		return nil, nil, "", vfs.PathError(op, name, syscall.EISDIR)
	}
	return ino, d, base, nil
}

// unlink removes one name of ino.
func (m *Mem) unlink(ino *inode) {
	ino.links--
	m.reap(ino)
}

// reap frees the space of a file that has no name and is not open.
func (m *Mem) reap(ino *inode) {
	if ino.links == 0 && ino.handles == 0 {
		ino.mu.Lock()
		defer ino.mu.Unlock()
		ino.keepSpare(0)
		ino.disk.releaseLater(ino.free(0))
		ino.data = nil // not cleared, since a clone may share it
		ino.pages = pages{}
	}
}

// isRoot reports whether the cleaned path is "/" or ".", which have no parent.
func isRoot(path string) bool { return filepath.Dir(path) == path }

// hasFile answers [vfs.HasFile].
func (m *Mem) hasFile(name string) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	_, _, _, err := m.lookup("stat", name)
	return err == nil
}
