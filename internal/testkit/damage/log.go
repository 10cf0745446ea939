// Package damage damages logs, for tests. [Kinds] lists what happens to logs on bad days, one small
// function each. [Random] does anything to any file.
package damage

import (
	"io"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/internal/testkit/refdecoder"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// Front is the name of the file FRONT.
const Front = "FRONT"

// Log has the files of a log.
type Log struct {
	Files  map[string][]byte // by their names. The contents never change, only the map does
	Denied map[string]bool   // files that nobody may open
	Middle string            // the segment that a kind damages in place of the one in the middle
}

// Read reads the files in dir.
func Read(fsys vfs.FS, dir string) (*Log, error) {
	names, err := fsys.List(dir)
	if err != nil {
		return nil, err
	}
	l := &Log{Files: map[string][]byte{}}
	for _, name := range names {
		if l.Files[name], err = read(fsys, filepath.Join(dir, name)); err != nil {
			return nil, err
		}
	}
	return l, nil
}

func read(fsys vfs.FS, name string) ([]byte, error) {
	f, err := fsys.Open(name, vfs.ReadOnly)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	b := make([]byte, info.Size)
	_, err = io.ReadFull(io.NewSectionReader(f, 0, info.Size), b)
	return b, err
}

// Clone returns a copy.
func (l *Log) Clone() *Log { return &Log{maps.Clone(l.Files), maps.Clone(l.Denied), l.Middle} }

// Write writes the files into a new file system in memory, into the new directory dir.
func (l *Log) Write(dir string) (*memfs.Mem, error) {
	mem := memfs.NewMem()
	if err := mem.Mkdir(dir); err != nil {
		return nil, err
	}
	for name, data := range l.Files {
		f, err := mem.Create(filepath.Join(dir, name))
		if err != nil {
			return nil, err
		}
		if _, err := f.WriteAt(data, 0); err != nil {
			return nil, err
		}
		if err := f.Close(); err != nil {
			return nil, err
		}
	}
	return mem, nil
}

// Deny returns base without the permission to open the files in l.Denied.
func (l *Log) Deny(base vfs.FS) vfs.FS {
	if len(l.Denied) == 0 {
		return base
	}
	return vfs.Wrap(base, func(c vfs.Call, do func(int) (int, error)) (int, error) {
		if c.Op == vfs.Open && l.Denied[filepath.Base(c.Name)] {
			return 0, &fs.PathError{Op: "open", Path: c.Name, Err: fs.ErrPermission}
		}
		return do(int(c.Size))
	})
}

// Salvage returns the records that the second decoder finds. It cannot open files in l.Denied
// either.
func (l *Log) Salvage() []refdecoder.Record {
	files := maps.Clone(l.Files)
	maps.DeleteFunc(files, func(name string, _ []byte) bool { return l.Denied[name] })
	return refdecoder.Salvage(files[Front], files)
}

// Segments returns the names of the segments, oldest first.
func (l *Log) Segments() []string {
	names := slices.Sorted(maps.Keys(l.Files))
	return slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, ".seg") })
}

// segment returns the name of a segment: 0 is the oldest, 1 the newest, and 0.5 one in the middle.
func (l *Log) segment(at float64) string {
	if at == .5 && l.Middle != "" {
		return l.Middle
	}
	names := l.Segments()
	return names[int(at*float64(len(names)-1))]
}

// groups returns the groups of a segment, without the marks.
func (l *Log) groups(name string) []refdecoder.Group {
	h, _ := refdecoder.DecodeHeader(l.Files[name])
	list := refdecoder.Groups(l.Files[name], h.Salt)
	return slices.DeleteFunc(list, func(g refdecoder.Group) bool { return g.Kind == 3 })
}

// change changes the bytes [from, to) of a file, as far as they are there.
func (l *Log) change(name string, from, to int64, change func(b []byte)) {
	b := slices.Clone(l.Files[name])
	size := int64(len(b))
	change(b[min(from, size):min(to, size)])
	l.Files[name] = b
}

// zero makes the bytes [from, to) zero.
func (l *Log) zero(name string, from, to int64) {
	l.change(name, from, to, func(b []byte) { clear(b) })
}

// flip flips one bit of the byte at off.
func (l *Log) flip(name string, off int64) {
	l.change(name, off, off+1, func(b []byte) {
		for i := range b {
			b[i] ^= 4
		}
	})
}

// cut makes a file shorter.
func (l *Log) cut(name string, size int) {
	l.Files[name] = l.Files[name][:min(size, len(l.Files[name]))]
}

// rename gives a file another name. A file that has it is lost.
func (l *Log) rename(from, to string) {
	l.Files[to] = l.Files[from]
	delete(l.Files, from)
}
