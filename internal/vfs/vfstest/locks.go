package vfstest

import (
	"errors"
	"io/fs"
	"runtime"

	"github.com/tidemark/tidemark/internal/vfs"
)

func lock(s *suite) {
	l, err := s.fs.Lock(s.path("LOCK"))
	s.ok(err)
	for range 2 {
		_, err = s.fs.Lock(s.path("LOCK"))
		s.is(err, vfs.ErrLocked)
	}
	s.ok(l.Check())
	s.ok(s.fs.Mkdir(s.path("d")))
	other, err := s.fs.Lock(s.path("d/LOCK")) // a lock is of one directory
	s.ok(err)
	s.ok(l.Close())
	s.lists(s.dir, "LOCK", "d")
	l, err = s.fs.Lock(s.path("LOCK"))
	s.ok(err)
	_, err = s.fs.Lock(s.path("d/LOCK"))
	s.is(err, vfs.ErrLocked)
	s.ok(other.Close())
	err = other.Close()
	s.that(errors.Is(err, fs.ErrClosed), "second Close of a lock: error %v, want fs.ErrClosed", err)
	s.ok(l.Close())

	s.ok(s.create("file", "content").Close())
	l, err = s.fs.Lock(s.path("file"))
	s.ok(err)
	s.ok(l.Close())
	f := s.open("file", vfs.ReadOnly)
	s.holds(f, "content")
	s.ok(f.Close())
	_, err = s.fs.Lock(s.path("no/LOCK"))
	s.is(err, fs.ErrNotExist)
}

// lockGone removes the lock's file, and then its directory.
func lockGone(s *suite) {
	if runtime.GOOS == "windows" {
		return
	}
	dir, name := s.path("d"), s.path("d/LOCK")
	s.ok(s.fs.Mkdir(dir))
	l, err := s.fs.Lock(name)
	s.ok(err)
	s.ok(s.fs.Remove(name))
	s.ok(l.Check())
	_, err = s.fs.Lock(name)
	s.is(err, vfs.ErrLocked)
	if err := s.fs.Remove(name); err != nil { // the call that was refused may have made it
		s.is(err, fs.ErrNotExist)
	}
	s.ok(s.fs.Remove(dir))
	s.is(l.Check(), vfs.ErrMoved)
	s.ok(s.fs.Mkdir(dir))
	s.is(l.Check(), vfs.ErrMoved)
	other, err := s.fs.Lock(name) // of another directory
	s.ok(err)
	s.ok(l.Close())
	s.is(l.Check(), fs.ErrClosed)
	s.ok(other.Check())
	_, err = s.fs.Lock(name)
	s.is(err, vfs.ErrLocked)
	s.ok(other.Close())
}

// lockedDir is about the names in a locked directory, which is moved away while another one
// takes its place.
func lockedDir(s *suite) {
	s.ok(s.fs.Mkdir(s.path("d")))
	l, err := s.fs.Lock(s.path("d/LOCK"))
	s.ok(err)
	here := &suite{fs: l, dir: s.dir}
	s.ok(here.create("d/a", "A").Close())
	s.lists(s.path("d"), "LOCK", "a")
	s.ok(here.create("b", "not in it").Close())
	s.ok(s.fs.Remove(s.path("b")))
	if runtime.GOOS != "windows" {
		s.ok(s.fs.Rename(s.path("d"), s.path("moved")))
		s.is(l.Check(), vfs.ErrMoved)
		s.is(l.SyncDir(s.path("moved/no")), fs.ErrNotExist)
		s.ok(s.fs.Mkdir(s.path("d")))
		s.ok(s.create("d/a", "another").Close())
	}
	f := here.open("d/a", vfs.ReadOnly)
	here.holds(f, "A")
	s.ok(f.Close())
	s.ok(l.Link(s.path("d/a"), s.path("linked")))
	f = s.open("linked", vfs.ReadOnly)
	s.holds(f, "A")
	s.ok(f.Close())
	s.is(l.Link(s.path("linked"), s.path("d/a")), fs.ErrExist)
	s.ok(s.fs.Remove(s.path("linked")))
	s.ok(here.create("d/c", "C").Close())
	s.is(l.RenameNew(s.path("d/a"), s.path("d/c")), fs.ErrExist)
	s.ok(l.RenameNew(s.path("d/a"), s.path("d/b")))
	here.lists(s.path("d"), "LOCK", "b", "c")
	here.lists(s.path("d"), "LOCK", "b", "c") // from the beginning
	s.ok(l.Rename(s.path("d/b"), s.path("d/c")))
	s.is(l.Remove(s.path("d/b")), fs.ErrNotExist)
	_, err = l.Create(s.path("d/c"))
	s.is(err, fs.ErrExist)
	s.ok(l.SyncDir(s.path("d")))
	s.ok(l.Remove(s.path("d/c")))
	here.lists(s.path("d"), "LOCK")
	s.ok(l.Close())
	if f, err = l.Open(s.path("d/LOCK"), vfs.ReadOnly); err == nil { // in memory and where there is no such call
		s.ok(f.Close())
	} else {
		s.is(err, fs.ErrClosed)
	}
}
