package redo

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// ErrOwned is wal.ErrOwned.
var ErrOwned = errors.New("the log has another owner")

// Roots returns the directories above dir that have a log with the name of a journal, nearest first. It
// looks along the path as it is spelled, and then along the real one. No log is its own journal.
func Roots(fsys vfs.FS, dir string) (roots []string) {
	realDir := vfs.RealPath(fsys, dir)
	seen := []string{realDir}
	for _, below := range slices.Compact([]string{dir, realDir}) {
		for root := filepath.Dir(below); root != below; below, root = root, filepath.Dir(root) {
			if !vfs.HasFile(fsys, filepath.Join(root, Dir, segment.FrontName)) {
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
	case plan.JournalMark != "":
		return !plan.Front.Ended
	case IsAtRest(plan):
		return false
	}
	return len(Roots(fsys, dir)) > 0 // c99afd1c has left no marks
}

// IsAtRest reports whether the log is a checkpoint, has no segment, or has begun none since a Close.
func IsAtRest(plan *recovery.Plan) bool {
	return plan.Front.Ended || plan.NextID == plan.Pin.ID+1 && (plan.Report.Closed || plan.Last == nil)
}

// MarkOf returns the name of the mark of the journal in root.
func MarkOf(fsys vfs.FS, root string) (string, error) {
	front, err := readFront(fsys, filepath.Join(root, Dir))
	return segment.JournalMarkPrefix + front.Log.String(), err
}

// MarkAmong returns the mark among the names in a directory, or "".
func MarkAmong(names []string) string {
	for _, name := range names {
		if strings.HasPrefix(name, segment.JournalMarkPrefix) {
			return name
		}
	}
	return ""
}

// BindingMark is MarkAmong for the names in dir. It ignores the mark that a crash has left in a
// checkpoint, or in a directory without a log.
func BindingMark(fsys vfs.FS, dir string, names []string) string {
	mark := MarkAmong(names)
	if mark == "" {
		return ""
	}
	if front, err := readFront(fsys, dir); errors.Is(err, fs.ErrNotExist) || err == nil && front.Ended {
		return ""
	}
	return mark
}

// MarkedRoot returns the root of the journal that the log in dir names, or "" if it names none. If that
// journal is not above dir, the error is ErrOwned.
func MarkedRoot(fsys vfs.FS, dir string) (string, error) {
	names, err := fsys.List(dir)
	mark := BindingMark(fsys, dir, names)
	if mark == "" {
		return "", err
	}
	var unread error
	for _, root := range Roots(fsys, dir) {
		has, err := MarkOf(fsys, root)
		if err == nil && has == mark {
			return root, nil
		}
		unread = cmp.Or(unread, err)
	}
	return "", cmp.Or(unread, Separated(dir, mark))
}

// Separated returns the error for the log in dir, which lacks the journal that its mark names.
func Separated(dir, mark string) error {
	return fmt.Errorf("%w: %s was not closed, and its newest records may be only in the journal %s. "+
		"Open it below the root of that journal, with journal.Open and Journal.FS. To give those records up, run walctl drop on the log",
		ErrOwned, dir, strings.TrimPrefix(mark, segment.JournalMarkPrefix))
}

// CheckWhole returns ErrOwned if a journal in one of the roots has writes to the log in dir.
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
		err = EachSegment(fsys, dir, func(path string, salt uint64) error {
			if v.writesTo(path, salt) == nil {
				return nil
			}
			return fmt.Errorf("%w: the journal in %s has records that %s lacks: call journal.Open on that root, and pass Journal.FS as Options.FS",
				ErrOwned, root, dir)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// EachSegment calls visit for each segment in dir that has a sound header, until one call fails.
func EachSegment(fsys vfs.FS, dir string, visit func(path string, salt uint64) error) error {
	names, err := fsys.List(dir)
	for _, name := range names {
		if _, ok := segment.ParseName(name); !ok {
			continue
		}
		path := filepath.Join(dir, name)
		salt, err := saltAt(fsys, path)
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

func saltAt(fsys vfs.FS, path string) (uint64, error) {
	file, err := fsys.Open(path, vfs.ReadOnly)
	if err != nil {
		return 0, err
	}
	defer file.Close() // it was only read
	return SaltOf(file)
}

func readFront(fsys vfs.FS, dir string) (segment.Front, error) {
	path := filepath.Join(dir, segment.FrontName)
	file, err := fsys.Open(path, vfs.ReadOnly)
	if err != nil {
		return segment.Front{}, err
	}
	defer file.Close() // it was only read
	front, _, err := segment.ReadFront(file, path)
	return front, err
}
