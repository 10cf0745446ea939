// Package holdmark has the file by which a log remembers its archive. The file is empty, and its name says everything:
//
//	HOLD-archive-ID-VERSION-FROM-LENGTH-MOST
//
// The parts are the fields of [Mark], and the numbers are decimal. A change is one rename. So no crash tears a mark, no bad
// sector hides it, and it needs no block of a full disk. Releases that do not know the file leave it alone.
package holdmark

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/tidemark/tidemark/internal/vfs"
)

const prefix = "HOLD-archive-"

// HowToEnd is the remedy in each message about a hold that its user may no longer want.
const HowToEnd = `call archive.End or run "walctl archive -end DIR"`

// Mark is the hold of an archive. The zero value keeps all segments, for any archive.
type Mark struct {
	ID      string // of the archive, in letters and digits; "": none has accepted the log yet
	Version uint64 // rises as the archive goes on, so an older copy of the directory has a lower one
	From    uint64 // id of the oldest segment that the archive may lack
	Length  int64  // the archive has at least that many bytes of it
	Most    int64  // the most bytes that the log keeps for the archive; 0: no limit
}

// Name returns the name of the file.
func (m Mark) Name() string {
	return fmt.Sprintf("%s%s-%d-%d-%d-%d", prefix, m.ID, m.Version, m.From, m.Length, m.Most)
}

// IsName reports whether a file with that name is a mark. It may be a damaged one.
func IsName(name string) bool { return strings.HasPrefix(name, prefix) }

// parse returns the zero Mark for a damaged name.
func parse(name string) (m Mark) {
	parts := strings.Split(strings.TrimPrefix(name, prefix), "-")
	if len(parts) != 5 {
		return Mark{}
	}
	m.ID = parts[0]
	m.Version, _ = strconv.ParseUint(parts[1], 10, 64)
	m.From, _ = strconv.ParseUint(parts[2], 10, 64)
	m.Length, _ = strconv.ParseInt(parts[3], 10, 64)
	m.Most, _ = strconv.ParseInt(parts[4], 10, 64)
	if m.Name() != name { // also if a part is no number
		return Mark{}
	}
	return m
}

// Find returns the mark among the names of a directory, and all files that are marks. Repeated runs of rsync leave several,
// and then the newest one counts. If no file is returned, the log has no hold.
func Find(names []string) (newest Mark, files []string) {
	files = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !IsName(name) })
	for _, name := range files {
		if m := parse(name); m.Version > newest.Version || newest == (Mark{}) {
			newest = m
		}
	}
	return newest, files
}

// Read is [Find] for the directory dir.
func Read(fsys vfs.FS, dir string) (_ Mark, files []string, err error) {
	names, err := fsys.List(dir)
	m, files := Find(names)
	return m, files, err
}

// Write durably makes m the only mark in dir. The caller has locked dir. After an error dir has m or the earlier mark.
func Write(fsys vfs.FS, dir string, m Mark) error {
	_, files, err := Read(fsys, dir)
	if err != nil {
		return err
	}
	path := filepath.Join(dir, m.Name())
	switch at := slices.Index(files, m.Name()); {
	case at >= 0:
		files = slices.Delete(files, at, at+1)
	case len(files) > 0:
		err = fsys.Rename(filepath.Join(dir, files[0]), path)
		files = files[1:]
	default:
		err = create(fsys, path)
	}
	if err == nil {
		err = fsys.SyncDir(dir)
	}
	if err != nil || len(files) == 0 {
		return err
	}
	return remove(fsys, dir, files)
}

func create(fsys vfs.FS, path string) error {
	file, err := fsys.Create(path)
	if err != nil {
		return err
	}
	return file.Close()
}

// Remove durably removes the mark in dir, and reports whether there was one. The caller has locked dir.
func Remove(fsys vfs.FS, dir string) (had bool, err error) {
	_, files, err := Read(fsys, dir)
	if err != nil {
		return false, err
	}
	return len(files) > 0, remove(fsys, dir, files)
}

func remove(fsys vfs.FS, dir string, files []string) error {
	for _, name := range files {
		err := fsys.Remove(filepath.Join(dir, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return fsys.SyncDir(dir)
}
