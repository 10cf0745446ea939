package journal

import (
	"errors"
	"fmt"
	"iter"
	"path/filepath"
	"slices"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/redo"
)

// This file ties each open log to its journal, with an empty file in the log's directory: the mark.
//
// A new mark needs no sync of its own. The log syncs its directory before a segment takes appends. If a
// crash leaves the mark of a log that is whole, the journal above the log shows that.

// admit marks the log in dir, which is locked. It refuses a log that needs another journal.
func (j *Journal) admit(lock vfs.LockedDir, dir string) error {
	names, err := lock.List(dir)
	if err != nil {
		return err
	}
	had := redo.MarkAmong(names)
	if had == j.mark {
		return nil
	}
	others := slices.DeleteFunc(redo.Roots(lock, dir), func(root string) bool { return vfs.RealPath(lock, root) == j.realRoot })
	if err := redo.CheckWhole(lock, dir, others, openReadOnly); err != nil {
		return err
	}
	if redo.BindingMark(lock, dir, names) != "" {
		if !j.options.AcceptLoss {
			return redo.Separated(dir, had)
		}
		j.options.Logger.Warn("journal: a log was left open with another journal, and may lack its newest records", "dir", dir)
	}
	if had != "" {
		if err := lock.Remove(filepath.Join(dir, had)); err != nil {
			return err
		}
	}
	file, err := lock.Create(filepath.Join(dir, j.mark))
	if vfs.IsFull(err) { // the log must open, to free space
		j.options.Logger.Warn("journal: the disk is too full to mark a log as open", "dir", dir)
		return nil
	}
	if err != nil {
		return err
	}
	return file.Close()
}

// unmark removes the mark of the closed log in dir, unless the journal keeps records for it.
func (j *Journal) unmark(dir string) error {
	if len(j.keptBelow(dir)) > 0 {
		return nil
	}
	if err := j.files.Remove(filepath.Join(dir, j.mark)); err != nil {
		return err
	}
	return j.call(func() error { return j.files.SyncDir(dir) })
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
// c99afd1c has left no marks. But if a directory waits for the journal, as a mount point does, then any
// log that was not closed is such a sign.
func checkNew(fsys vfs.FS, root string) error {
	dir := filepath.Join(root, Dir)
	if vfs.HasFile(fsys, filepath.Join(dir, segment.FrontName)) {
		return nil
	}
	has, err := fsys.List(dir)
	if slices.ContainsFunc(has, func(name string) bool { return filepath.Ext(name) == segment.Ext }) {
		return nil // wal.Open reports the damage
	}
	waits := err == nil && !slices.Contains(has, segment.LockName) // with that file, an Open was interrupted
	for log := range logsBelow(fsys, root) {
		marked, err := redo.MarkedRoot(fsys, log)
		if errors.Is(err, wal.ErrOwned) || waits && marked == "" && hasCrashed(fsys, log) {
			return fmt.Errorf("%w: %s has no journal, and %s was not closed, so it may lack its newest records. "+
				"Mount the journal's disk, or put the journal back. If it is lost or there was none, set Options.AcceptLoss", wal.ErrCorrupt, dir, log)
		}
	}
	return nil
}

// mostSearched is the number of names at which logsBelow looks. Other logs are refused when they are opened.
const mostSearched = 10_000

// logsBelow returns an iterator over the directories of the logs below root, nearest first.
func logsBelow(fsys vfs.FS, root string) iter.Seq[string] {
	return func(yield func(string) bool) {
		queue := []string{root}
		for i := 0; i < len(queue); i++ {
			if vfs.HasFile(fsys, queue[i]) {
				continue
			}
			names, _ := fsys.List(queue[i]) // a directory that cannot be read has no log that could be opened
			if slices.Contains(names, segment.FrontName) && !yield(queue[i]) {
				return
			}
			names = slices.DeleteFunc(names, segment.IsHidden) // such as the snapshots of a file system
			for _, name := range names[:min(len(names), mostSearched-len(queue))] {
				queue = append(queue, filepath.Join(queue[i], name))
			}
		}
	}
}

// hasCrashed reports whether the log in dir is neither closed nor open.
func hasCrashed(fsys vfs.FS, dir string) bool {
	plan, err := recovery.Examine(recovery.Config{FS: fsys, Dir: dir, Live: true})
	if err != nil || redo.IsAtRest(plan) {
		return false
	}
	lock, err := fsys.Lock(filepath.Join(dir, segment.LockName))
	if err == nil {
		_ = lock.Close() // it has no data
	}
	return !errors.Is(err, vfs.ErrLocked)
}
