package memfs

import (
	"errors"
	"io/fs"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/tidemark/tidemark/internal/vfs"
)

// This file locks and moves directories of a [Mem].

// memLock is a locked directory.
type memLock struct {
	*Mem          // with home set to the memLock
	f    *memFile // the lock is held while this is open
	path string   // of the directory when it was locked

	// Under Mem.mu.
	files memDir
	gone  bool // the directory was removed
}

// Lock implements [vfs.FS]. It locks out users of this Mem only.
func (m *Mem) Lock(name string) (vfs.LockedDir, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	dir := filepath.Dir(m.clean(name))
	if m.locks[dir] != nil {
		return nil, vfs.PathError("lock", name, vfs.ErrLocked)
	}
	ino, _, _, err := m.lookup("lock", name)
	var f *memFile
	if errors.Is(err, fs.ErrNotExist) {
		f, err = m.create(name)
	} else if err == nil {
		if err = m.mayOpen("lock", name); err == nil {
			f = m.handle(ino, name, vfs.ReadWrite)
		}
	}
	if err != nil {
		return nil, err
	}
	l := &memLock{f: f, path: dir, files: m.dir(dir)}
	l.Mem = newMem(m.memState, l)
	m.locks[dir] = l
	return l, nil
}

// Check implements [vfs.LockedDir].
func (l *memLock) Check() error {
	l.mu.RLock()
	defer l.mu.RUnlock()
	switch {
	case !l.open[l.f]:
		return vfs.PathError("find", l.path, fs.ErrClosed)
	case l.locks[l.path] != l:
		return vfs.PathError("find", l.path, vfs.ErrMoved)
	}
	return nil
}

// Close releases the lock. The second Close is an error and releases nothing.
func (l *memLock) Close() error {
	if err := l.f.Close(); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for path, other := range l.locks {
		if other == l {
			delete(l.locks, path)
		}
	}
	return nil
}

// renameDir moves a directory with its content. Requires mu.
func (m *Mem) renameDir(from, to string) error {
	was, now := m.clean(from), m.clean(to)
	parent, base, err := m.parent("rename", to)
	if err != nil {
		return vfs.LinkError("rename", from, to, err)
	}
	if _, taken := parent[base]; taken {
		return vfs.LinkError("rename", from, to, fs.ErrExist)
	}
	if isRoot(was) || strings.HasPrefix(now, was+string(filepath.Separator)) {
		return vfs.LinkError("rename", from, to, syscall.EINVAL)
	}
	delete(m.dirs[filepath.Dir(was)], filepath.Base(was))
	parent[base] = nil
	move(m.dirs, was, now)
	move(m.locks, was, now)
	return nil
}

// move changes the path of a directory, and the paths below it, in a map.
func move[T any](all map[string]T, from, to string) {
	for path, v := range all {
		if now := vfs.MovedPath(path, from, to); now != path {
			delete(all, path)
			all[now] = v
		}
	}
}

// LimitPerm does nothing, since the files have no permissions.
func (l *memLock) LimitPerm(fs.FileMode) {}
