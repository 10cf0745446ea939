// Package unfinished has the mark of a directory whose log is being made or replaced. While the mark is there, the files
// may be those of two logs, or a part of one. So package recovery refuses the directory, and with it every reader and writer.
//
// The mark is the file [Name]. It is empty while a checkpoint or a restore of the library fills a directory that had no log.
// Otherwise walctl has written a [Mark] to it, as one object of JSON.
package unfinished

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"path/filepath"
	"slices"

	"github.com/tidemark/tidemark/internal/shellquote"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// Name is that of the mark. It looks like a misnamed segment, so releases that do not know the mark refuse the directory too.
const Name = "UNFINISHED" + segment.Ext

// Workshop is the directory in which walctl makes the new log.
const Workshop = ".import"

// Restoring is the mark of a restore up to 1a442383. That release marks an import only by [Workshop]. Beside a FRONT, neither counts.
const Restoring = "RESTORING"

// Mark says which command has begun, and how to undo its work.
type Mark struct {
	Command []string `json:"command,omitempty"` // its words; nil: it is a call of the library
	In      string   `json:"in,omitempty"`      // its working directory
	Dir     string   `json:"dir,omitempty"`     // the word of the command that names the directory
	Choice  string   `json:"choice,omitempty"`  // what the operator has agreed to; "": the command loses nothing

	Replaces bool     `json:"replaces,omitempty"` // the directory had a log before
	Outside  bool     `json:"outside,omitempty"`  // the command also changes a file elsewhere, which an undo does not bring back
	Aside    string   `json:"aside,omitempty"`    // name of the directory to which the old files go
	New      []string `json:"new,omitempty"`      // the new files, once all old ones are aside
}

// Error is the error for a directory that has the mark.
type Error struct {
	Dir string
	Mark
}

// Error implements error.
func (e *Error) Error() string {
	if e.Command == nil {
		return fmt.Sprintf("a backup, a restore or an import to %s runs, or has not finished: wait for it, or run it again", e.Dir)
	}
	return fmt.Sprintf("a command that changes %s runs, or has not finished: wait for it, or run it again in %s: %s",
		e.Dir, shellquote.Word(e.In), shellquote.Command(e.Command))
}

// Among reports whether a directory with these names has the mark.
func Among(names []string) bool {
	isOlder := slices.Contains(names, Restoring) || slices.Contains(names, Workshop)
	return slices.Contains(names, Name) || isOlder && !slices.Contains(names, segment.FrontName)
}

// Check returns an [*Error] if dir has the mark. names are those in dir.
func Check(fsys vfs.FS, dir string, names []string) error {
	if !Among(names) {
		return nil
	}
	mark, err := Read(fsys, filepath.Join(dir, Name))
	if err != nil {
		return fmt.Errorf("a command that changes %s has not finished: %w", dir, err)
	}
	if abs, err := fsys.Abs(dir); err == nil {
		mark.moveTo(abs)
	}
	return &Error{dir, mark}
}

// moveTo lets the command name the directory at the absolute path dir. That may be a copy, or have moved.
func (m *Mark) moveTo(dir string) {
	for at, word := range slices.Backward(m.Command) {
		if word != m.Dir {
			continue
		}
		if filepath.Clean(word) != dir && filepath.Join(m.In, word) != dir {
			m.Command[at] = dir
		}
		return
	}
}

// CheckCopy is [Check] for a checkpoint or a restore, which takes over the work of another one.
func CheckCopy(fsys vfs.FS, dir string, names []string) error {
	err := Check(fsys, dir, names)
	if e := (*Error)(nil); errors.As(err, &e) && e.Command == nil {
		return nil
	}
	return err
}

// Read returns the mark in the file at path. It is zero if the file is empty or missing.
func Read(fsys vfs.FS, path string) (mark Mark, err error) {
	file, err := fsys.Open(path, vfs.ReadOnly)
	if errors.Is(err, fs.ErrNotExist) {
		return mark, nil
	}
	if err != nil {
		return mark, err
	}
	defer file.Close() // it was only read
	err = json.NewDecoder(io.NewSectionReader(file, 0, math.MaxInt64)).Decode(&mark)
	if err != nil && err != io.EOF {
		return Mark{}, fmt.Errorf("%s: %w", path, err)
	}
	for _, name := range append(slices.Clip(mark.New), mark.Aside) {
		if name != "" && (!filepath.IsLocal(name) || name == "." || filepath.Base(name) != name) {
			return Mark{}, fmt.Errorf("%s: %.40q is no name of a file", path, name)
		}
	}
	return mark, nil
}

// Write durably puts the mark into dir. A crash leaves this one, or the one before.
func Write(fsys vfs.FS, dir string, mark Mark) error {
	text, err := json.Marshal(mark)
	if err != nil {
		return err
	}
	temp := filepath.Join(dir, ".unfinished"+segment.TempExt)
	_ = fsys.Remove(temp) // if a crash has left it, and it stays, Create fails
	file, err := fsys.Create(temp)
	if err != nil {
		return err
	}
	_, err = file.WriteAt(append(text, '\n'), 0)
	if err == nil {
		err = file.Sync()
	}
	err = errors.Join(err, file.Close())
	if err == nil {
		err = fsys.Rename(temp, filepath.Join(dir, Name))
	}
	if err != nil {
		_ = fsys.Remove(temp) // err is the cause
		return err
	}
	return fsys.SyncDir(dir)
}
