package stage

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/internal/format/raftfile"
	"github.com/tidemark/tidemark/internal/format/restoremark"
	"github.com/tidemark/tidemark/internal/unfinished"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// Target is a directory that gets a log from elsewhere.
type Target struct {
	logdir.Dir
	Command []string // the words of the command
	Replace bool     // the directory may have a log
	Outside bool     // see [unfinished.Mark]
}

// ErrHasLog is the error of [Target.Fill] for a log that it must not replace. It is an [fs.ErrExist].
var ErrHasLog = fmt.Errorf("it has a log: %w", fs.ErrExist)

// Fill durably gives the target the log that build makes. It returns the directory that has the old files, or "".
// After an error the target is as before, or has the mark of unfinished work.
func (t Target) Fill(build func(*Workshop) error) (aside string, err error) {
	names, err := t.FS.List(t.Path)
	isMissing := errors.Is(err, fs.ErrNotExist)
	if isMissing {
		err = vfs.MakeDir(t.FS, t.Path)
	} else if err == nil && !unfinished.Among(names) {
		err = t.admit(names) // before the lock, which creates a file
	}
	if err != nil {
		return "", err
	}
	s, err := Lock(t.Dir, t.Command)
	if err != nil {
		return "", err
	}
	aside, leavesNothing, err := t.fill(s, build)
	err = errors.Join(err, s.Close())
	if leavesNothing && !slices.Contains(names, segment.LockName) {
		_ = t.FS.Remove(filepath.Join(t.Path, segment.LockName)) // err is the one to report
	}
	if leavesNothing && isMissing {
		_ = t.FS.Remove(t.Path)
	}
	return aside, err
}

// fill is Fill under the lock. leavesNothing says that it has failed, and that there is neither a log nor a mark.
func (t Target) fill(s *Stage, build func(*Workshop) error) (aside string, leavesNothing bool, err error) {
	if err := s.undo(); err != nil {
		return "", false, err
	}
	names, err := s.FS.List(s.Path)
	if err == nil && (s.hasLog(names) || !unfinished.Among(names)) {
		err = t.admit(names)
	}
	if err != nil {
		return "", false, err
	}
	if !s.Has(segment.FrontName) { // otherwise the new log gets the permissions of the old one
		s.lock.LimitPerm(vfs.Private)
	}
	keepsMark := unfinished.Among(names) || slices.ContainsFunc(names, IsOfLog)
	aside, err = s.Replace(Plan{Choice: "replace", Leaves: leaves, Outside: t.Outside, Build: func(w *Workshop) error {
		if err := build(w); err != nil {
			keepsMark = keepsMark || w.Has(unfinished.Name) // as the library's restore does, once it has begun to write
			return err
		}
		keepsMark = true
		return s.renewLock()
	}})
	if err == nil || keepsMark || vfs.IsNoSpace(err) {
		return aside, false, err
	}
	return "", restoremark.Remove(s.FS, s.Path, unfinished.Name) == nil, err
}

// leaves reports whether an old file goes aside. The program's own files stay, such as its keys.
func leaves(name string) bool {
	return IsOfLog(name) || raftfile.IsName(name) || raftfile.IsGroupName(name) || name == unfinished.Restoring
}

// admit returns an error unless a directory with these names may get the log.
func (t Target) admit(names []string) error {
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return segment.IsHidden(name) || name == "lost+found" || name == segment.LockName
	})
	hasLog := slices.ContainsFunc(names, IsOfLog)
	switch {
	case len(names) == 0, hasLog && t.Replace:
		return nil
	case hasLog:
		return fmt.Errorf("%s is not empty: %w", t.Path, ErrHasLog)
	}
	return fmt.Errorf("%s is not empty, and has no log: it has %s: %w", t.Path, names[0], fs.ErrExist)
}

// renewLock gives the directory a new file LOCK. An archive knows its writer by that file, and must not take a copy for it.
func (s *Stage) renewLock() error {
	if !s.Has(segment.FrontName) || s.FS.Remove(s.path(segment.LockName)) != nil { // Windows holds the lock on the file
		return nil
	}
	return restoremark.Create(s.FS, s.Path, segment.LockName)
}
