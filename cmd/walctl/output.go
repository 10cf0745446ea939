package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/tidemark/tidemark/internal/vfs"
)

// put prints v. With -json that is a line with the object. Without it, it is the text of v, which
// may have several lines, or none. v is a struct whose fields have the tags "json" and "doc". The
// help prints them.
func (t *tool) put(v fmt.Stringer) error {
	if !t.json {
		_, err := t.stdout.WriteString(v.String())
		return err
	}
	enc := json.NewEncoder(t.stdout)
	enc.SetEscapeHTML(false)
	return enc.Encode(v)
}

// say prints a line for people. With -json it prints nothing.
func (t *tool) say(format string, args ...any) {
	if !t.json {
		fmt.Fprintf(t.stdout, format+"\n", args...)
	}
}

// packages are the names of packages with which errors begin.
var packages = regexp.MustCompile(`(^|: )((wal|segment|recovery|archive|queue): )+`)

// plain returns the text of err without the names of packages. They say nothing to a person who runs
// a log.
func plain(err error) string {
	return inWords.Replace(packages.ReplaceAllString(err.Error(), "$1"))
}

// inWords turns advice for a program into advice for a person.
var inWords = strings.NewReplacer("set Options.NewTimeline to", "run walctl archive -new-timeline", "no keys were given", "no keys were given: pass -keys FILE",
	": if it is older than the first key, set CodecOptions.AcceptPlain",
	": only the log's program can turn encryption on, with CodecOptions.AcceptPlain",
	". Run walctl verify, which names the repair, or restore a copy", "")

// outFile is a file that a command writes. It gets its name only when it is complete.
type outFile struct {
	fsys vfs.FS
	path string
	temp string
	file vfs.File
	off  int64
}

// outExt ends the name of a file that is not complete yet.
const outExt = ".part"

// createOut begins to write the file at path. The error is fs.ErrExist if it is there already.
func (t *tool) createOut(path string) (*outFile, error) {
	if file, err := t.fsys.Open(path, vfs.ReadOnly); err == nil {
		_ = file.Close() // nothing was read
		return nil, &fs.PathError{Op: "create", Path: path, Err: fs.ErrExist}
	}
	o := &outFile{fsys: t.fsys, path: path, temp: path + outExt}
	var err error
	o.file, err = t.fsys.Create(o.temp)
	if errors.Is(err, fs.ErrExist) { // an earlier run was killed
		if err = t.fsys.Remove(o.temp); err == nil {
			o.file, err = t.fsys.Create(o.temp)
		}
	}
	return o, err
}

// Write appends p to the file.
func (o *outFile) Write(p []byte) (int, error) {
	n, err := o.file.WriteAt(p, o.off)
	o.off += int64(n)
	return n, err
}

// finish makes the file durable and gives it its name if err is nil. Otherwise it removes the file
// and returns err.
func (o *outFile) finish(err error) error {
	if err == nil {
		err = o.file.Sync()
	}
	if cerr := o.file.Close(); err == nil {
		err = cerr
	}
	if err == nil {
		err = o.fsys.RenameNew(o.temp, o.path)
	}
	if err != nil {
		_ = o.fsys.Remove(o.temp) // err is the cause
		return err
	}
	if err = o.fsys.SyncDir(filepath.Dir(o.path)); vfs.NoDirSync(err) {
		return nil
	}
	return err
}

// isTerminal reports whether w is a terminal or another character device.
func isTerminal(w any) bool {
	file, ok := w.(*os.File)
	if !ok {
		return false
	}
	info, err := file.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}
