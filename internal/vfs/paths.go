package vfs

import (
	"os"
	"path/filepath"
)

// This file has the questions by which a log finds its journal. They open no file, and [Wrap] does
// not pass them to its handler. As with [SpaceOf], they are no methods of FS.

// HasFile reports whether this user can see a file with that name.
func HasFile(fsys FS, name string) bool { return fsys.hasFile(name) }

func (osFS) hasFile(name string) bool {
	info, err := os.Stat(name)
	return err == nil && !info.IsDir()
}

func (w *wrapFS) hasFile(name string) bool { return w.base.hasFile(name) }

// IsRegular is [HasFile], but false for a pipe, a socket or a device. To open one of these may wait for ever.
func IsRegular(fsys FS, name string) bool { return fsys.hasFile(name) && !fsys.isSpecial(name) }

func (Sealed) isSpecial(string) bool { return false }

func (osFS) isSpecial(name string) bool {
	info, err := os.Stat(name)
	return err == nil && !info.Mode().IsRegular()
}

func (w *wrapFS) isSpecial(name string) bool { return w.base.isSpecial(name) }

// RealPath returns a result of [FS.Abs] without symbolic links. An end that does not exist stays as it is.
func RealPath(fsys FS, path string) string { return fsys.realPath(path) }

func (Sealed) realPath(path string) string { return path }

func (o osFS) realPath(path string) string {
	if resolved, err := evalSymlinks(path); err == nil {
		return resolved
	}
	parent := filepath.Dir(path)
	if parent == path {
		return path
	}
	return filepath.Join(o.realPath(parent), filepath.Base(path))
}

// evalSymlinks is filepath.EvalSymlinks, which makes a system call for each element of the path.
func evalSymlinks(path string) (string, error) {
	if hasNoLinks(path) {
		return filepath.Clean(path), nil
	}
	return filepath.EvalSymlinks(path)
}

func (w *wrapFS) realPath(path string) string { return w.base.realPath(path) }

// IsSame reports whether two names lead to the same file or directory. It follows no symbolic link at their ends.
// On a file system that ignores case, names that differ may do so.
func IsSame(fsys FS, a, b string) bool { return a == b || fsys.isSame(a, b) }

func (Sealed) isSame(string, string) bool { return false }

func (osFS) isSame(a, b string) bool {
	first, err := os.Lstat(a)
	if err != nil {
		return false
	}
	second, err := os.Lstat(b)
	return err == nil && os.SameFile(first, second)
}

func (w *wrapFS) isSame(a, b string) bool { return w.base.isSame(a, b) }

// KnowsJournals reports whether fsys takes care of the records that only a journal has.
func KnowsJournals(fsys FS) bool { return fsys.knowsJournals() }

// Journaled is an FS for which [KnowsJournals] is true.
type Journaled struct{ FS }

func (Journaled) knowsJournals() bool { return true }

// JournaledDir is a LockedDir for which [KnowsJournals] is true.
type JournaledDir struct{ LockedDir }

func (JournaledDir) knowsJournals() bool { return true }

func (Sealed) knowsJournals() bool { return false }

func (w *wrapFS) knowsJournals() bool { return w.base.knowsJournals() }
