package redo

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/tidemark/tidemark/internal/unfinished"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// ErrNeedsJournal is wal.ErrNeedsJournal.
var ErrNeedsJournal = errors.New("the log needs its journal")

// Roots returns the directories, from dir upwards, that have a log with the name of a journal. It
// looks along the path as it is spelled, and then along the real one. No log is its own journal.
func Roots(fsys vfs.FS, dir string) (roots []string) {
	realDir := vfs.RealPath(fsys, dir)
	seen := []string{realDir}
	for _, path := range slices.Compact([]string{dir, realDir}) {
		for root, below := path, ""; root != below; below, root = root, filepath.Dir(root) {
			isThere := func(name string) bool { return vfs.HasFile(fsys, filepath.Join(root, Dir, name)) }
			if !isThere(segment.FrontName) && !isThere(unfinished.Name) { // a repair may have set FRONT aside
				continue
			}
			if found := vfs.RealPath(fsys, filepath.Join(root, Dir)); !slices.Contains(seen, found) {
				seen = append(seen, found)
				roots = append(roots, root)
			}
		}
	}
	return roots
}

// MayNeedJournal is false if no journal can have records of the log in dir. It reads no file. plan
// describes the log, and may be nil.
func MayNeedJournal(fsys vfs.FS, dir string, plan *recovery.Plan) bool {
	switch {
	case plan == nil:
		if names, _ := fsys.List(dir); MarkAmong(names) != "" { // the caller has an error to report already
			return true
		}
	case plan.JournalMark == SelfMark:
		return false
	case plan.JournalMark != "":
		return !plan.Front.Ended
	case IsAtRest(plan):
		return false
	}
	return len(Roots(fsys, dir)) > 0 // older releases left no marks
}

// IsAtRest reports whether the log is a checkpoint, has no segment, or has begun none since a Close.
func IsAtRest(plan *recovery.Plan) bool {
	next := plan.NextID
	if plan.Ready != nil {
		next = plan.Ready.ID
	}
	return plan.Front.Ended || next == plan.Pin.ID+1 && (plan.Report.Closed || plan.Last == nil)
}

// CheckWhole returns ErrNeedsJournal if a journal in one of the roots has writes to the log in dir, or to one that
// is missing there.
func CheckWhole(fsys vfs.FS, dir string, roots []string, open Opener) error {
	for _, root := range roots {
		v, err := openView(fsys, root, open)
		if v == nil {
			continue
		}
		if err == nil {
			err = errors.Join(v.refresh(), v.close())
		}
		if err != nil {
			return fmt.Errorf("%s may lack records, since the journal above it cannot be read: %w", dir, err)
		}
		lacks := fmt.Errorf("%w: the journal in %s has records that %s lacks: call journal.Open on that root, and pass Journal.FS as Options.FS",
			ErrNeedsJournal, root, dir)
		if v.waitsFor(dir) {
			return lacks
		}
		err = EachSegment(fsys, dir, v.writes.Targets, func(path string, salt uint64) error {
			if v.writesTo(path, salt) != nil {
				return lacks
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// EachSegment calls visit for each segment in dir that has a sound header, until one call fails. If a header cannot
// be read, the salt is that of one of the targets, or 0.
func EachSegment(fsys vfs.FS, dir string, targets func() []Target, visit func(path string, salt uint64) error) error {
	names, err := fsys.List(dir)
	for _, name := range names {
		if _, ok := segment.ParseName(name); !ok {
			continue
		}
		path := filepath.Join(dir, name)
		salt, err := saltAt(fsys, path, targets)
		if errors.Is(err, segment.ErrCorrupt) { // recovery judges that
			continue
		}
		if err != nil {
			return err
		}
		if err := visit(path, salt); err != nil {
			return err
		}
	}
	return err
}

func saltAt(fsys vfs.FS, path string, targets func() []Target) (uint64, error) {
	file, err := fsys.Open(path, vfs.ReadOnly)
	if err != nil {
		return 0, err
	}
	defer file.Close() // it was only read
	return saltAmong(file, path, targets)
}
