// Package vfstest checks that a file system does what package vfs promises.
package vfstest

import (
	"errors"
	"fmt"
	"path/filepath"
	"runtime"
	"slices"

	"github.com/tidemark/tidemark/internal/vfs"
)

// Run checks fsys in the directory dir, which must exist and be empty, and leaves files
// there. It returns nil or, joined, one error for each promise that was broken, the
// first one of each of its groups of promises. It checks nothing about durability.
func Run(fsys vfs.FS, dir string) error {
	return runAll(suite{fs: fsys, dir: dir}, slices.Concat(required, further))
}

// RunRequired is Run for the promises without which no log works. It is for a file system from package ownfs.
func RunRequired(fsys vfs.FS, dir string) error {
	return runAll(suite{fs: fsys, dir: dir, uncounted: true}, required)
}

// runAll runs the groups one after the other, each in a directory of its own.
func runAll(top suite, groups []group) error {
	var errs []error
	for _, g := range groups {
		s := top
		s.dir = top.path(g.name)
		if err := s.run(g.check); err != nil {
			errs = append(errs, fmt.Errorf("vfstest: %s: %w. The rule: %s", g.name, err, g.rule))
		}
	}
	return errors.Join(errs...)
}

type group struct {
	name  string
	check func(*suite)
	rule  string // for the author of a file system
}

var required = []group{
	{"directories", directories, "Mkdir makes one directory, ReadDir lists it, and SyncDir finds it. Errors are fs.ErrExist and fs.ErrNotExist"},
	{"create", create, "O_EXCL returns fs.ErrExist and keeps the file. Without O_CREATE, a missing file is fs.ErrNotExist"},
	{"stat", stat, "Stat finds files and directories, and tells them apart"},
	{"space", space, "FreeSpace returns a number, or errors.ErrUnsupported"},
	{"errors", errorsNamePaths, "a call for a missing or closed file fails, and a path in its error is the caller's"},
	{"readwrite", readWrite, "WriteAt copies its bytes to any offset, and a gap reads as zeros. ReadAt returns io.EOF only at the end"},
	{"allocate", allocate, "Truncate grows a file with zeros"},
	{"clear", clearEnd, "WriteAt replaces old bytes, also by zeros, and keeps the size"},
	{"truncate", truncate, "Truncate sets the size, and the bytes that it has cut never come back"},
	{"readonly", readOnly, "a file with O_RDONLY refuses changes, allows Sync, and sees at once what another has written"},
	{"rename", rename, "Rename moves a file, and replaces one with the new name"},
	{"renamenew", renameNew, "Stat returns fs.ErrNotExist for a free name, and only for that"},
	{"renameopen", renameOpen, "an open file stays usable and keeps its bytes when Rename moves or replaces it"},
	{"remove", remove, "Remove frees the name of a file or of an empty directory"},
	{"removeopen", removeOpen, "an open file stays usable and keeps its bytes after Remove"},
	{"lock", lock, "Lock creates its file, and returns files.ErrLocked until Close. Each directory has its own lock"},
	{"closed", closed, "a closed file returns fs.ErrClosed"},
	{"concurrent", concurrent, "the methods of a file may be called concurrently"},
	{"concurrentnames", concurrentNames, "the methods of the file system may be called concurrently"},
}

// further are the promises of package vfs that a user's file system need not keep.
var further = []group{
	{"renamedir", renameDir, "Rename moves a directory with its files"},
	{"link", link, "Link gives a file a second name, and Stat counts the names"},
	{"lockgone", lockGone, "a lock belongs to the directory, and not to its file or its path"},
	{"lockeddir", lockedDir, "the names in a locked directory follow it when it moves"},
}

// suite is a group that runs. Its methods end the group where a promise is broken.
type suite struct {
	fs  vfs.FS
	dir string

	uncounted bool // fs may not know how many names a file has
}

// failure is what ends a group.
type failure struct{ err error }

func (s *suite) run(check func(*suite)) (err error) {
	defer func() {
		switch r := recover().(type) {
		case nil:
		case failure:
			err = r.err
		default:
			panic(r)
		}
	}()
	s.ok(s.fs.Mkdir(s.dir))
	check(s)
	return nil
}

// failf ends the group; it says where the check is.
func failf(format string, args ...any) {
	where := "?"
	for skip := 1; ; skip++ {
		pc, file, line, ok := runtime.Caller(skip)
		if !ok {
			break
		}
		name := runtime.FuncForPC(pc).Name()
		if filepath.Base(file) != "vfstest.go" {
			where = fmt.Sprintf("%s:%d (%s)", filepath.Base(file), line, filepath.Ext(name)[1:])
			break
		}
	}
	panic(failure{fmt.Errorf("%s: %s", where, fmt.Sprintf(format, args...))})
}

func (s *suite) path(name string) string { return filepath.Join(s.dir, name) }

// ok wants no error.
func (s *suite) ok(err error) {
	if err != nil {
		failf("%v", err)
	}
}

// is wants an error that errors.Is takes for target.
func (s *suite) is(err, target error) {
	if !errors.Is(err, target) {
		failf("error %v, want %v", err, target)
	}
}

// fails wants any error of the call that is described.
func (s *suite) fails(err error, call string) {
	if err == nil {
		failf("%s: no error, want one", call)
	}
}

// that wants a condition to hold.
func (s *suite) that(cond bool, format string, args ...any) {
	if !cond {
		failf(format, args...)
	}
}

// create makes a file with that content.
func (s *suite) create(name, content string) vfs.File {
	f, err := s.fs.Create(s.path(name))
	s.ok(err)
	if content != "" {
		s.write(f, content, 0)
	}
	return f
}

// open opens a file.
func (s *suite) open(name string, mode vfs.Mode) vfs.File {
	f, err := s.fs.Open(s.path(name), mode)
	s.ok(err)
	return f
}

// write wants all of p to be written.
func (s *suite) write(f vfs.File, p string, off int64) {
	n, err := f.WriteAt([]byte(p), off)
	s.ok(err)
	s.that(n == len(p), "WriteAt wrote %d bytes of %d", n, len(p))
}

// holds wants the whole file to be content.
func (s *suite) holds(f vfs.File, content string) {
	info, err := f.Stat()
	s.ok(err)
	s.that(info.Size == int64(len(content)), "size %d, want %d", info.Size, len(content))
	p := make([]byte, len(content))
	if len(p) > 0 {
		n, err := f.ReadAt(p, 0)
		s.ok(err)
		s.that(n == len(p), "ReadAt read %d bytes of %d", n, len(p))
	}
	s.that(string(p) == content, "content %q, want %q", brief(string(p)), brief(content))
}

// has wants a file of that name to be content.
func (s *suite) has(name, content string) {
	f := s.open(name, vfs.ReadOnly)
	s.holds(f, content)
	s.ok(f.Close())
}

// links wants the file to have n names.
func (s *suite) links(f vfs.File, n int) {
	info, err := f.Stat()
	s.ok(err)
	s.that(info.Links == n || s.uncounted && info.Links == 1, "%d links, want %d", info.Links, n)
}

// lists wants the directory to hold exactly these names.
func (s *suite) lists(dir string, want ...string) {
	got, err := s.fs.List(dir)
	s.ok(err)
	s.that(slices.Equal(got, want), "list %q, want %q", got, want)
}

// brief cuts what is too long to be read.
func brief(s string) string {
	if len(s) > 64 {
		return s[:64] + "..."
	}
	return s
}
