package redo

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// This file reads the mark by which an open log names its journal, and its own place below the root.

// Root is the directory of a journal and its logs.
type Root struct {
	Path     string
	RealPath string // without symbolic links
	journal  segment.LogID

	spellings *spellings
}

// rootAt returns the root at path, without the id of its journal.
func rootAt(fsys vfs.FS, path string) Root {
	return Root{Path: path, RealPath: vfs.RealPath(fsys, path), spellings: new(spellings)}
}

// ReadRoot reads the id of the journal in the root at path.
func ReadRoot(fsys vfs.FS, path string) (Root, error) {
	front, err := readFront(fsys, filepath.Join(path, Dir))
	root := rootAt(fsys, path)
	root.journal = front.Log
	return root, err
}

// Resolve returns the one path that r knows dir by. It has no symbolic links, and its part below r is spelled as on the disk.
func (r Root) Resolve(fsys vfs.FS, dir string) string {
	return r.respell(fsys, vfs.RealPath(fsys, dir))
}

func (r Root) respell(fsys vfs.FS, realDir string) string {
	name, ok := NameBelow(r.RealPath, realDir)
	if !ok {
		return realDir
	}
	path := r.RealPath
	for element := range strings.SplitSeq(name, "/") {
		path = r.spellings.of(fsys, path, element)
	}
	return path
}

// Names returns the names that dir has below r, with slashes. That of [Root.Resolve] comes first, since a
// link may lead elsewhere later. Older releases have marked a log with one of the others.
func (r Root) Names(fsys vfs.FS, dir string) (names []string) {
	realDir := vfs.RealPath(fsys, dir)
	for _, pair := range [][2]string{{r.RealPath, r.respell(fsys, realDir)}, {r.RealPath, realDir}, {r.Path, dir}} {
		if name, ok := NameBelow(pair[0], pair[1]); ok {
			names = append(names, name)
		}
	}
	return slices.Compact(names)
}

// NameBelow returns the name of path below root, with slashes. ok is false if path is elsewhere.
func NameBelow(root, path string) (name string, ok bool) {
	name, err := filepath.Rel(root, path)
	return filepath.ToSlash(name), err == nil && filepath.IsLocal(name)
}

// Mark returns the mark of the log with that name.
func (r Root) Mark(name string) string {
	return fmt.Sprintf("%s%s-%016x", segment.JournalMarkPrefix, r.journal, segment.Hash([]byte(name)))
}

// HasMarked reports whether mark is that of a log in dir. A renamed log or a copy has another one.
func (r Root) HasMarked(fsys vfs.FS, dir, mark string) bool {
	return slices.ContainsFunc(r.Names(fsys, dir), func(name string) bool { return r.Mark(name) == mark })
}

// SelfMark is an empty file in the directory of a journal, which has no meta before its first record.
const SelfMark = kind.JournalFile

// MarkAmong returns the mark of a log among the names in a directory, or "".
func MarkAmong(names []string) string {
	for _, name := range names {
		if strings.HasPrefix(name, segment.JournalMarkPrefix) && name != SelfMark {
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

// MarkedRoot returns the root that has marked the log in dir, or "" if the log has no mark. If the log is
// not at its place below that root, the error is ErrNeedsJournal.
func MarkedRoot(fsys vfs.FS, dir string) (string, error) {
	names, err := fsys.List(dir)
	mark := BindingMark(fsys, dir, names)
	if mark == "" {
		return "", err
	}
	var unread error
	for _, path := range Roots(fsys, dir) {
		root, err := ReadRoot(fsys, path)
		if err == nil && root.HasMarked(fsys, dir, mark) {
			return path, nil
		}
		unread = cmp.Or(unread, err)
	}
	return "", cmp.Or(unread, Separated(dir))
}

// Separated returns the error for the log in dir, which is not where its mark says.
func Separated(dir string) error {
	return fmt.Errorf("%w: %s was not closed, and its newest records may be only in a journal. That journal is missing, or the log had another path. "+
		"Put both back, and use journal.Open and Journal.FS. To give those records up, run walctl drop on the log", ErrNeedsJournal, dir)
}

func readFront(fsys vfs.FS, dir string) (frontfile.Front, error) {
	path := filepath.Join(dir, segment.FrontName)
	file, err := fsys.Open(path, vfs.ReadOnly)
	if err != nil {
		return frontfile.Front{}, err
	}
	defer file.Close() // it was only read
	front, _, err := frontfile.Read(file, path)
	return front, err
}
