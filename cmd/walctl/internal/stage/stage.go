// Package stage replaces the log in a directory, in a way that can be stopped at any call.
//
//  1. The directory gets the mark of package unfinished. From here on, nobody opens it.
//  2. The command makes the new log in a hidden directory, the workshop. The old files do not change.
//  3. The old files go to another hidden directory, and stay there.
//  4. The mark notes the names of the new files, and these move in.
//  5. The mark goes. That is the commit.
//
// No run continues the work of another. It first undoes that work, and then begins again. So a command that is run
// again sees the same log as the first time, and has the same result.
package stage

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/format/restoremark"
	"github.com/tidemark/tidemark/internal/unfinished"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// Stage is a locked directory.
type Stage struct {
	logdir.Dir // its file system holds the lock

	lock    vfs.LockedDir
	outer   vfs.FS   // without the lock
	command []string // that runs now
}

// Lock locks dir for the command with these words. The caller closes the result.
func Lock(dir logdir.Dir, command []string) (*Stage, error) {
	lock, err := dir.FS.Lock(filepath.Join(dir.Path, segment.LockName))
	if errors.Is(err, vfs.ErrLocked) {
		return nil, dir.Explain(wal.ErrLocked)
	}
	if err != nil {
		return nil, err
	}
	return &Stage{Dir: logdir.Dir{FS: lock, Path: dir.Path}, lock: lock, outer: dir.FS, command: command}, nil
}

// Close unlocks the directory.
func (s *Stage) Close() error { return s.lock.Close() }

// Plan describes a replacement.
type Plan struct {
	Choice string                 // see [unfinished.Mark]
	Leaves func(name string) bool // reports whether an old file goes aside, even if no new one has its name
	Build  func(*Workshop) error  // makes the new log, durably

	Outside bool // see [unfinished.Mark]
}

// receiptName is the name that the mark has among the old files, after the commit.
const receiptName = ".command"

// Replace durably puts a new log in the place of the one in the directory. It returns the directory that has the old files, or ""
// if there were none. After an error, the old log is back, or the mark is still there.
func (s *Stage) Replace(p Plan) (aside string, err error) {
	names, err := s.FS.List(s.Path)
	if err != nil {
		return "", err
	}
	mark := unfinished.Mark{Command: s.command, Dir: s.Path, Choice: p.Choice, Aside: asideName(lastAside(names) + 1)}
	earlier, _ := unfinished.Read(s.FS, s.path(unfinished.Name)) // undo has read it
	mark.Replaces = s.hasLog(names)
	mark.Outside = p.Outside || earlier.Outside
	mark.In, err = s.FS.Abs(".")
	if err != nil {
		return "", err
	}
	moved, err := s.exchange(mark, p)
	if err == nil {
		err = s.commit(mark, moved)
	}
	if err != nil && earlier.Outside { // the old log may not fit what that run has left
		_ = s.undo()
		return "", err
	}
	if err != nil {
		_ = s.Cancel() // or the next run does
		return "", err
	}
	if moved == 0 {
		return "", nil
	}
	return s.path(mark.Aside), nil
}

// exchange takes the steps 1 to 4. It returns the number of old files that it has moved.
func (s *Stage) exchange(mark unfinished.Mark, p Plan) (moved int, err error) {
	if err := unfinished.Write(s.FS, s.Path, mark); err != nil {
		return 0, err
	}
	w, err := s.openWorkshop()
	if err != nil {
		return 0, err
	}
	if err := p.Build(w); err != nil {
		return 0, err
	}
	if err := s.FS.SyncDir(w.Path); err != nil {
		return 0, err
	}
	plan, err := recovery.Examine(recovery.Config{FS: w.FS, Dir: w.Path})
	if err != nil {
		return 0, err
	}
	if mark.Choice != "" {
		if err := s.markDependents(kind.OfPlan(plan)); err != nil {
			return 0, err
		}
	}
	old, fresh, err := w.differences(p)
	if err != nil {
		return 0, err
	}
	if len(old) > 0 {
		err = s.mkdir(mark.Aside)
	}
	if err == nil {
		err = s.move(s.Path, s.path(mark.Aside), old)
	}
	mark.New = fresh
	if err == nil {
		err = unfinished.Write(s.FS, s.Path, mark)
	}
	if err == nil {
		err = s.move(w.Path, s.Path, fresh)
	}
	if err == nil {
		err = kind.OfPlan(plan).Guard(s.FS, s.Path)
	}
	if err == nil {
		err = s.removeWorkshop()
	}
	return len(old), err
}

// markDependents marks the logs that lose records together with this one. After an undo, they only ask for a needless consent.
func (s *Stage) markDependents(k *kind.Kind) error {
	if k == kind.Plain { // a copy of a journal without records shows no kind
		names, _ := s.FS.List(s.Path) // the next step reports that error
		k = kind.OfFiles(names)
	}
	dir, err := s.FS.Abs(s.Path)
	if err != nil || k.Dependents == nil {
		return err
	}
	for _, log := range k.Dependents(s.FS, dir) {
		if err := restoremark.Set(s.FS, log); err != nil {
			return err
		}
	}
	return nil
}

func (s *Stage) commit(mark unfinished.Mark, moved int) error {
	if moved == 0 {
		return restoremark.Remove(s.FS, s.Path, unfinished.Name)
	}
	if err := s.FS.Rename(s.path(unfinished.Name), s.path(mark.Aside, receiptName)); err != nil {
		return err
	}
	return s.FS.SyncDir(s.Path)
}

// hasLog reports whether the files with these names are a log, and no part of an unfinished copy.
func (s *Stage) hasLog(names []string) bool {
	if !unfinished.Among(names) {
		return slices.ContainsFunc(names, IsOfLog)
	}
	mark, _ := unfinished.Read(s.FS, s.path(unfinished.Name)) // undo has read it
	return mark.Replaces
}

// Cancel undoes an unfinished replacement, and removes its mark. If there was no log, the mark stays, so that no program
// begins with an empty one.
func (s *Stage) Cancel() error {
	if err := s.undo(); err != nil {
		return err
	}
	mark, err := unfinished.Read(s.FS, s.path(unfinished.Name))
	if err != nil || !mark.Replaces {
		return err
	}
	return restoremark.Remove(s.FS, s.Path, unfinished.Name)
}

// undo brings back the files of before an unfinished replacement. It can be stopped and run again too.
func (s *Stage) undo() error {
	mark, err := unfinished.Read(s.FS, s.path(unfinished.Name))
	if err != nil || mark.Aside == "" {
		return err
	}
	if err := s.removeWorkshop(); err != nil {
		return err
	}
	if mark.New != nil {
		if err := restoremark.Remove(s.FS, s.Path, mark.New...); err != nil {
			return err
		}
		mark.New = nil // the old files have these names too
		if err := unfinished.Write(s.FS, s.Path, mark); err != nil {
			return err
		}
	}
	if err := s.moveBack(s.path(mark.Aside)); err != nil {
		return err
	}
	if perm := vfs.PermOf(s.FS, s.path(segment.FrontName)); perm != 0 { // logdir.KeepPerm has not found it while it was aside
		s.lock.LimitPerm(perm)
	}
	return nil
}

func (s *Stage) moveBack(aside string) error {
	names, err := s.FS.List(aside)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = s.move(aside, s.Path, names)
	}
	if err != nil {
		return err
	}
	return restoremark.Remove(s.outer, s.Path, filepath.Base(aside))
}

// LastChoice returns the [Plan.Choice] of the last replacement, or "" if its old files are gone.
func (s *Stage) LastChoice() string {
	names, _ := s.FS.List(s.Path) // then none is known
	mark, _ := unfinished.Read(s.FS, s.path(asideName(lastAside(names)), receiptName))
	return mark.Choice
}

func asideName(n int) string { return fmt.Sprint(logdir.AsidePrefix, n) }

// lastAside returns the highest number of a directory with old files, or 0.
func lastAside(names []string) (last int) {
	for _, name := range names {
		var n int
		if _, err := fmt.Sscanf(name, logdir.AsidePrefix+"%d", &n); err == nil {
			last = max(last, n)
		}
	}
	return last
}

// move durably moves files to another directory. It replaces none.
func (s *Stage) move(from, to string, names []string) error {
	if len(names) == 0 {
		return nil
	}
	for _, name := range names {
		if err := s.FS.RenameNew(filepath.Join(from, name), filepath.Join(to, name)); err != nil {
			return err
		}
	}
	if err := s.FS.SyncDir(to); err != nil {
		return err
	}
	return s.FS.SyncDir(from)
}

// mkdir durably makes a directory, which the log's user can remove even if root has made it.
func (s *Stage) mkdir(name string) error {
	if err := s.FS.Mkdir(s.path(name)); err != nil {
		return err
	}
	_ = vfs.CopyAccess(s.FS, s.Path, s.path(name)) // not every system can
	return s.FS.SyncDir(s.Path)
}

func (s *Stage) path(names ...string) string { return filepath.Join(s.Path, filepath.Join(names...)) }
