// Package restoremark has the mark of a log that may be in an earlier state than it once was: a backup, a restore, an
// import, or a log that has given up records. The table of kinds says what each owner does about it.
//
// The mark is a FRONT that ends the log. The file [Mark] stands for it where FRONT cannot: in a damaged log, and from the
// first Open until the owner has dealt with it. A set passes the mark on to its raft nodes: see [OfStream].
package restoremark

import (
	"errors"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/vfs"
)

// Files in the directory of a log.
const (
	Mark     = ".giving-up" // empty
	Restored = ".restored"  // a note in JSON that says where the log came from. It outlasts the mark

	streamPrefix = ".restored-stream-"
)

// The notes of walctl. That of an archive names the piece.
const (
	NoteOfLoss  = "{}\n"               // the log has lost records
	NoteOfPoint = "{\"point\":true}\n" // the operator has chosen where it ends
)

// Has reports whether a log with that FRONT and these hidden files has the mark.
func Has(front frontfile.Front, names []string) bool {
	return front.Ended || slices.Contains(names, Mark)
}

// IsChosenPoint reports whether the note in dir is that of a restore to a point that the operator has chosen.
func IsChosenPoint(fsys vfs.FS, dir string) (bool, error) {
	file, err := fsys.Open(filepath.Join(dir, Restored), vfs.ReadOnly)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	defer file.Close() // it was only read
	n, err := file.ReadAt(make([]byte, len(NoteOfLoss)+1), 0)
	if err != nil && err != io.EOF {
		return false, err
	}
	return n > len(NoteOfLoss), nil
}

// OfStream returns the name of the empty file that marks the stream with that id.
func OfStream(id uint64) string { return streamPrefix + strconv.FormatUint(id, 10) }

// StreamsAmong returns the names that [OfStream] has made.
func StreamsAmong(names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !strings.HasPrefix(name, streamPrefix) })
}

// IsName reports whether a log that opens may have a file of this package with that name.
func IsName(name string) bool {
	return name == Mark || name == Restored || strings.HasPrefix(name, streamPrefix)
}

// Set durably creates the file [Mark] in dir. It comes before a step that loses records, or that changes an ended FRONT.
func Set(fsys vfs.FS, dir string) error { return Create(fsys, dir, Mark) }

// Clear durably removes the file [Mark], if it is there.
func Clear(fsys vfs.FS, dir string) error { return Remove(fsys, dir, Mark) }

// Create durably creates empty files in dir. They may exist.
func Create(fsys vfs.FS, dir string, names ...string) error {
	for _, name := range names {
		file, err := fsys.Create(filepath.Join(dir, name))
		if err == nil {
			err = errors.Join(file.Sync(), file.Close())
		}
		if err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	return fsys.SyncDir(dir)
}

// Remove durably removes files from dir. They may be missing.
func Remove(fsys vfs.FS, dir string, names ...string) error {
	for _, name := range names {
		if err := fsys.Remove(filepath.Join(dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return fsys.SyncDir(dir)
}
