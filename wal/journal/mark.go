package journal

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/format/restoremark"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/inner"
	"github.com/tidemark/tidemark/wal/internal/redo"
)

// This file ties each open log to its journal, with an empty file in the log's directory: the mark.
//
// A new mark needs no sync of its own. The log syncs its directory before a segment takes appends. If a
// crash leaves the mark of a log that is whole, the journal above the log shows that.

// admit marks the log in dir, which is locked. It refuses a log that needs another journal.
func (j *Journal) admit(lock vfs.LockedDir, dir, mark string) error {
	names, err := lock.List(dir)
	if err != nil {
		return err
	}
	had := redo.MarkAmong(names)
	if had == mark {
		return nil
	}
	others := slices.DeleteFunc(redo.Roots(lock, dir), func(root string) bool { return vfs.RealPath(lock, root) == j.place.RealPath })
	if err := redo.CheckWhole(lock, dir, others, openReadOnly); err != nil {
		return err
	}
	if redo.BindingMark(lock, dir, names) != "" && !j.place.HasMarked(lock, dir, had) {
		if !j.options.AcceptLoss {
			return redo.Separated(dir)
		}
		if err := restoremark.Set(lock, dir); err != nil {
			return err
		}
		j.options.Logger.Warn("journal: a log was left open with another journal or path, and may lack its newest records", "dir", dir)
	}
	if had != "" {
		if err := lock.Remove(filepath.Join(dir, had)); err != nil {
			return err
		}
	}
	file, err := lock.Create(filepath.Join(dir, mark))
	if vfs.IsFull(err) { // the log must open, to free space
		j.options.Logger.Warn("journal: the disk is too full to mark a log as open", "dir", dir)
		return nil
	}
	if err != nil {
		return err
	}
	return file.Close()
}

// unmark removes the mark of the closed log with that name, unless the journal keeps records for it. It
// reports whether it has.
func (j *Journal) unmark(dir, name string) bool {
	return len(j.owedBelow(dir)) == 0 && j.files.Remove(filepath.Join(dir, j.place.Mark(name))) == nil
}

// renewMarks ends Open. It removes the marks that a crash has left, since the replay has made those logs
// whole. A journal that has no meta yet gets a mark of its own.
func (j *Journal) renewMarks() {
	for dir, names := range kind.LogsBelow(j.files, j.root, mostSearched) {
		if redo.MarkAmong(names) != "" {
			j.unmark(dir, j.place.Names(j.files, dir)[0])
		}
	}
	if j.log.Meta() == nil {
		if file, err := inner.Of(j.log).FS.Create(filepath.Join(j.root, Dir, redo.SelfMark)); err == nil { // or it exists, or the disk is full
			_ = file.Close() // it has no data
		}
	}
}

// giveUpJournal lets the separated logs in and below dir open without their journal, and marks them as restored. If dir is a root whose
// journal is lost, it gets a new one. It reports whether it has changed anything.
func giveUpJournal(fsys vfs.FS, dir string) (changed bool, _ error) {
	isWanted := kind.IsServer(fsys, dir) && isLost(fsys, dir) // a server never makes a second journal
	for log := range kind.LogsBelow(fsys, dir, kind.MostSearched) {
		if _, err := redo.MarkedRoot(fsys, log); !errors.Is(err, wal.ErrNeedsJournal) && !(isWanted && hasCrashed(fsys, log)) {
			continue
		}
		lock, err := fsys.Lock(filepath.Join(log, segment.LockName))
		if err != nil {
			return changed, err
		}
		err = restoremark.Set(lock, log)
		if err == nil {
			err = removeMark(lock, log)
		}
		if err := errors.Join(err, lock.Close()); err != nil {
			return changed, err
		}
		changed = true
	}
	if !isWanted && checkNew(fsys, dir) == nil {
		return changed, nil
	}
	j, err := Open(dir, &Options{FS: fsys, AcceptLoss: true})
	if err != nil {
		return changed, err
	}
	return true, j.Close()
}

// removeMark durably removes the mark of any journal from dir.
func removeMark(fsys vfs.FS, dir string) error {
	names, err := fsys.List(dir)
	mark := redo.MarkAmong(names)
	if mark == "" {
		return err
	}
	if err := fsys.Remove(filepath.Join(dir, mark)); err != nil {
		return err
	}
	return fsys.SyncDir(dir)
}

// checkNew returns an error if root has no journal, and a log below it shows that it had one.
//
// Older releases left no marks. But if a directory waits for the journal, as a mount point does, then any
// log that was not closed is such a sign.
func checkNew(fsys vfs.FS, root string) error {
	if !isLost(fsys, root) {
		return nil
	}
	dir := filepath.Join(root, Dir)
	has, err := fsys.List(dir)
	waits := err == nil && !slices.Contains(has, segment.LockName) // with that file, an Open was interrupted
	for log := range kind.LogsBelow(fsys, root, mostSearched) {
		marked, err := redo.MarkedRoot(fsys, log)
		if errors.Is(err, wal.ErrNeedsJournal) || waits && marked == "" && hasCrashed(fsys, log) {
			return fmt.Errorf("%w: %s has no journal, and %s was not closed, so it may lack its newest records. "+
				"Mount the journal's disk, or put the journal back. If it is lost or there was none, set Options.AcceptLoss, or run walctl drop on the root",
				wal.ErrCorrupt, dir, log)
		}
	}
	return nil
}

// isLost reports whether nothing is left of a journal in root. If only a part is, wal.Open reports the damage.
func isLost(fsys vfs.FS, root string) bool {
	dir := filepath.Join(root, Dir)
	if vfs.HasFile(fsys, filepath.Join(dir, segment.FrontName)) {
		return false
	}
	names, _ := fsys.List(dir) // wal.Open meets the same error
	return !slices.ContainsFunc(names, func(name string) bool { return filepath.Ext(name) == segment.Ext })
}

// mostSearched is the number of names at which Open looks. Other logs are checked when they are opened.
const mostSearched = 10_000

// hasCrashed reports whether the log in dir is neither closed nor open. A bad sector may hide that it was closed.
func hasCrashed(fsys vfs.FS, dir string) bool {
	plan, err := recovery.Examine(recovery.Config{FS: fsys, Dir: dir, Live: true})
	if err != nil && !errors.Is(err, wal.ErrUnreadable) || err == nil && redo.IsAtRest(plan) {
		return false
	}
	lock, err := fsys.Lock(filepath.Join(dir, segment.LockName))
	if err == nil {
		_ = lock.Close() // it has no data
	}
	return !errors.Is(err, vfs.ErrLocked)
}
