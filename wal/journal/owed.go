package journal

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"

	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/shellquote"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/redo"
)

// owed has the segments that lack bytes which only the journal has. Their records stay until a later
// Open has written them, or until Drop.
type owed struct {
	root string
	why  map[target]error

	// The indexes may have duplicates, and segments that have left why. See current.
	byDir  map[string][]target // under each directory above the segment
	bySalt map[uint64][]target
}

func newOwed(root string) owed {
	return owed{root: root, why: map[target]error{}, byDir: map[string][]target{}, bySalt: map[uint64][]target{}}
}

func (o *owed) add(t target, why error) {
	o.why[t] = why
	o.bySalt[t.Salt] = append(o.bySalt[t.Salt], t)
	for _, dir := range dirsAbove(t.Path(o.root)) {
		o.byDir[dir] = append(o.byDir[dir], t)
	}
}

func (o *owed) remove(t target) {
	delete(o.why, t)
	if o.isEmpty() {
		clear(o.byDir)
		clear(o.bySalt)
	}
}

func (o *owed) below(dir string) []target     { return o.current(o.byDir[dir]) }
func (o *owed) withSalt(salt uint64) []target { return o.current(o.bySalt[salt]) }

// current returns the segments of an index that are still owed, in order.
func (o *owed) current(indexed []target) []target {
	list := slices.DeleteFunc(slices.Clone(indexed), func(t target) bool { return o.why[t] == nil })
	slices.SortFunc(list, target.Compare)
	return slices.Compact(list)
}

func (o *owed) isEmpty() bool { return len(o.why) == 0 }

// firstError returns why the segment with the lowest name is owed, or nil.
func (o *owed) firstError() error {
	if o.isEmpty() {
		return nil
	}
	return o.why[slices.MinFunc(slices.Collect(maps.Keys(o.why)), target.Compare)]
}

func dirsAbove(path string) (dirs []string) {
	for dir := filepath.Dir(path); dir != path; path, dir = dir, filepath.Dir(dir) {
		dirs = append(dirs, dir)
	}
	return dirs
}

// owe notes that a segment lacks bytes that only the journal has.
func (j *Journal) owe(t target, cause error) {
	path := t.Path(j.root)
	err := fmt.Errorf("journal: it has records that %s lacks, and keeps them for the next start: %w", path, cause)
	if errors.Is(cause, fs.ErrNotExist) && kind.IsServer(j.files, j.root) {
		err = fmt.Errorf("%w; run tidemark verify %s", err, shellquote.Word(j.root))
	} else if errors.Is(cause, fs.ErrNotExist) {
		err = fmt.Errorf("%w. Put the log back, or give the records up with Journal.Drop or walctl drop on %s", err, filepath.Dir(path))
	}
	if vfs.IsUnreadable(cause) { // a write to a part of a page reads that page
		err = fmt.Errorf("%w: %w: if that lasts, stop the program, replace the file by a copy with zeros for the bytes that cannot be read, "+
			"as ddrescue makes it, and run walctl repair %s", wal.ErrUnreadable, err, shellquote.Word(filepath.Dir(path)))
	}
	j.options.Logger.Error("journal: a segment cannot be written", "err", err)
	j.mu.Lock()
	defer j.mu.Unlock()
	j.mu.owed.add(t, err)
}

func (j *Journal) owesNothing() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.mu.owed.isEmpty()
}

// owedBelow returns the owed segments below dir, which is absolute.
func (j *Journal) owedBelow(dir string) []target {
	if j.owesNothing() {
		return nil
	}
	name, isBelow := redo.NameBelow(j.place.RealPath, j.place.Resolve(j.files, dir))
	j.mu.Lock()
	defer j.mu.Unlock()
	list := j.mu.owed.below(dir)
	if len(list) == 0 && isBelow {
		list = j.mu.owed.below(filepath.Join(j.root, name))
	}
	return list
}

func (j *Journal) allOwed() []target {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.Collect(maps.Keys(j.mu.owed.why))
}

func (j *Journal) whyOwed(t target) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.mu.owed.why[t]
}

// checkNotOwed returns an error if the journal keeps records for the log in dir, under any name.
func (j *Journal) checkNotOwed(dir string) error {
	if j.owesNothing() {
		return nil
	}
	if list := j.owedBelow(dir); len(list) > 0 {
		return j.whyOwed(list[0])
	}
	return redo.EachSegment(j.files, dir, j.allOwed, func(path string, salt uint64) error {
		j.mu.Lock()
		copies := j.mu.owed.withSalt(salt)
		j.mu.Unlock()
		for _, t := range copies {
			if why := j.whyOwed(t); why != nil && t.IsAt(j.files, j.root, path) {
				// why is not wrapped: fs.ErrNotExist would say that dir has no log.
				return fmt.Errorf("%w: %s had another path when it was written: %v", wal.ErrNeedsJournal, dir, why)
			}
		}
		return nil
	})
}

// Awaits returns an error if the journal keeps records for a log in or below dir, because Open could not write them.
// So dir is not empty, even if it has no files. The error is fs.ErrNotExist if a segment is missing.
func (j *Journal) Awaits(dir string) error {
	dir, err := j.files.Abs(dir)
	if err != nil {
		return err
	}
	if list := j.owedBelow(dir); len(list) > 0 {
		return j.whyOwed(list[0])
	}
	return nil
}

// Drop gives up the records that the journal keeps for the logs in and below dir, which must be
// closed. Call it before you delete a log. Otherwise the journal may wait for that log, and never
// become empty. The errors are those of [wal.Log.Append].
func (j *Journal) Drop(dir string) error {
	dir, err := j.files.Abs(dir)
	if err != nil {
		return err
	}
	for _, t := range j.owedBelow(dir) {
		if _, err := j.append(t.Record(redo.KindCancel), nil); err != nil {
			return fmt.Errorf("journal: %w", err)
		}
		j.mu.Lock()
		j.mu.owed.remove(t)
		j.plan()
		j.mu.Unlock()
	}
	return nil
}

// checkNotAwaited returns an error if the journal keeps records of a segment in dir itself.
func (j *Journal) checkNotAwaited(dir string) error {
	for _, t := range j.owedBelow(dir) {
		if filepath.Dir(t.Path(j.root)) == dir {
			return j.whyOwed(t)
		}
	}
	return nil
}
