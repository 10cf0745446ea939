package journal

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/warnings"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/redo"
)

// lacksOnlyDeadRecords reports whether the journal in dir is sound, except for bad sectors with dead records. A log does not open
// then, since they may hide a newer meta. But a journal never changes its meta.
func lacksOnlyDeadRecords(fsys vfs.FS, dir string) bool {
	log, err := wal.Open(dir, &wal.Options{FS: vfs.Journaled{FS: fsys}, ReadOnly: true, PassDamage: true, Logger: warnings.Nobody})
	if err != nil {
		return false
	}
	defer log.Close() // it was only read
	_, err = new(redo.Writes).Read(redo.LogOf(log), dir, log.FirstLSN())
	report := log.Recovery()
	return err == nil && log.Err() == nil && len(report.Passed) == 0 && !report.EndUnknown
}

// replay writes the records to their segments, and truncates the journal.
func (j *Journal) replay() error {
	var writes redo.Writes
	end, err := writes.Read(redo.LogOf(j.log), filepath.Join(j.root, Dir), j.log.FirstLSN())
	if err != nil || end == j.log.FirstLSN() {
		return err
	}
	targets := writes.Targets()
	err = inParallel(targets, cap(j.calls), func(t target) error {
		if err := j.rewrite(t, writes.To(t)); vfs.IsFull(err) {
			return fmt.Errorf("%w: replay: %w", wal.ErrNoSpace, err)
		} else if err != nil {
			j.owe(t, err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	j.options.Logger.Info("journal: replayed", "records", end-j.log.FirstLSN(), "segments", len(targets))

	if j.mu.owed.isEmpty() {
		return j.log.TruncateFront(end)
	}
	j.bytes.Add(writes.Bytes)
	return j.cancelReplayed(targets)
}

// cancelReplayed is for a journal whose records stay. A later replay must not undo what the other logs
// write from now on.
func (j *Journal) cancelReplayed(targets []target) error {
	return inParallel(targets, cap(j.calls), func(t target) (err error) {
		if j.mu.owed.why[t] == nil {
			_, err = j.append(t.Record(redo.KindCancel), nil)
		}
		return err
	})
}

// rewrite makes writes to a segment durable. If the log there has another segment or none of that
// name, its recovery judges the loss. A directory without FRONT counts as missing: wal.Open creates
// one even if it then cannot lock it. A server never puts one log in the place of another. So there
// such a log is an older copy, and the segment counts as missing too.
func (j *Journal) rewrite(t target, writes []extent) error {
	path := t.Path(j.root)
	f, err := j.files.Open(path, vfs.ReadWrite)
	found := err == nil
	if errors.Is(err, fs.ErrNotExist) {
		if names, failed := j.files.List(filepath.Dir(path)); failed != nil || slices.Contains(names, segment.FrontName) {
			err = failed
		}
	} else if err == nil {
		defer f.Close() // after the sync, its error means nothing
		found, err = t.IsIn(f)
	}
	if err != nil {
		return err
	} else if !found && kind.IsServer(j.files, j.root) {
		return &fs.PathError{Op: "find", Path: path, Err: fs.ErrNotExist}
	} else if !found {
		j.options.Logger.Warn("journal: dropping the records of a segment that was removed or replaced", "path", path)
		return nil
	}
	for _, e := range writes {
		if _, err := f.WriteAt(e.Data, e.Off); err != nil {
			return err
		}
	}
	return f.Sync()
}
