// Package draft repairs files with bad sectors. Such a sector may never take a write, and the disk may return its
// bytes later. So the old file stays as it is, and a new one takes its place.
//
// A [Dir] shows the directory as it would be then: unreadable bytes are zeros, and writes to such a file stay in memory.
// So all other repairs, and all advice, work on a draft as on damage. Only [Dir.Replace] changes such a file.
package draft

import (
	"context"
	"io"
	"maps"
	"path/filepath"
	"slices"

	"github.com/tidemark/tidemark/internal/format/raftfile"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// Dir is a file system with drafts in the place of a log's files that have bad sectors. Calls for other files pass.
// Several goroutines may read it, while none changes it.
type Dir struct {
	vfs.FS
	path   string
	abs    string              // package wal uses this name of the directory
	drafts map[string]*content // by path
}

// content is how a draft differs from its file.
type content struct {
	bad     []vfs.Hole // of the file, in order
	holes   []vfs.Hole // the parts of bad that no write has filled
	patches []patch    // oldest first
	grown   int64      // the highest end of a patch
}

type patch struct {
	off   int64
	bytes []byte
}

func isOfLog(name string) bool {
	_, isSegment := segment.ParseName(name)
	return isSegment || IsSnapshot(name) || name == segment.FrontName || name == segment.LedgerName || name == segment.ReserveName
}

// IsSnapshot reports whether the file has the snapshot of a raft node.
func IsSnapshot(path string) bool {
	name := filepath.Base(path)
	return raftfile.IsName(name) || raftfile.IsGroupName(name)
}

// chunk is how many bytes of a file are in memory at a time.
const chunk = 1 << 20

// Scan reads all files of the log in dir, and finds their bad sectors.
func Scan(ctx context.Context, fsys vfs.FS, dir string) (*Dir, error) {
	names, err := fsys.List(dir)
	if err != nil {
		return nil, err
	}
	abs, err := fsys.Abs(dir)
	if err != nil {
		return nil, err
	}
	d := &Dir{FS: fsys, path: dir, abs: abs, drafts: map[string]*content{}}
	buf := make([]byte, chunk)
	for _, name := range names {
		path := filepath.Join(dir, name)
		if !isOfLog(name) || !vfs.IsRegular(fsys, path) {
			continue
		}
		holes := findHoles(ctx, fsys, path, buf)
		if len(holes) > 0 {
			d.drafts[path] = &content{bad: holes, holes: slices.Clone(holes)}
		}
	}
	return d, ctx.Err()
}

// findHoles returns none after any other error. The next reader of the file reports that.
func findHoles(ctx context.Context, fsys vfs.FS, path string, buf []byte) (all []vfs.Hole) {
	file, err := fsys.Open(path, vfs.ReadOnly)
	if err != nil {
		return nil
	}
	defer file.Close() // it was only read
	info, err := file.Stat()
	for off := int64(0); err == nil && off < info.Size && ctx.Err() == nil; off += chunk {
		var holes []vfs.Hole
		_, holes, err = vfs.ReadAround(file, buf[:min(chunk, info.Size-off)], off)
		all = append(all, holes...)
	}
	if err != nil && err != io.EOF {
		return nil
	}
	return all
}

// Paths returns the files that have a draft, in the order of their names.
func (d *Dir) Paths() []string { return slices.Sorted(maps.Keys(d.drafts)) }

// Has reports whether the file has a draft.
func (d *Dir) Has(path string) bool { return d.drafts[path] != nil }

// Error returns the error of the first bad sector in a file that has a draft.
func (d *Dir) Error(path string) *segment.UnreadableError {
	first := d.drafts[path].bad[0]
	return &segment.UnreadableError{Path: path, Offset: first.Off, Err: first.Err}
}

// Unreadable returns how many of the bytes [from, to) of a file are in bad sectors.
func (d *Dir) Unreadable(path string, from, to int64) (n int64) {
	if !d.Has(path) {
		return 0
	}
	for _, h := range d.drafts[path].bad {
		n += max(0, min(to, h.End)-max(from, h.Off))
	}
	return n
}

// Fill gives a draft the bytes that the file from has in the place of its holes. Nothing verifies them.
func (d *Dir) Fill(path, from string) error {
	source, err := d.FS.Open(from, vfs.ReadOnly)
	if err != nil {
		return err
	}
	defer source.Close() // it was only read
	f := &file{content: d.drafts[path]}
	for _, h := range f.holes {
		if _, err := io.CopyN(io.NewOffsetWriter(f, h.Off), io.NewSectionReader(source, h.Off, h.End-h.Off), h.End-h.Off); err != nil {
			return err
		}
	}
	return nil
}

// Discard drops the draft of a file.
func (d *Dir) Discard(path string) { delete(d.drafts, path) }

// Open implements [vfs.FS]. A draft allows ReadAt, WriteAt, Sync, Stat and Close.
func (d *Dir) Open(name string, mode vfs.Mode) (vfs.File, error) {
	c := d.drafts[name]
	if filepath.Dir(name) == d.abs {
		c = d.drafts[filepath.Join(d.path, filepath.Base(name))]
	}
	if c == nil {
		return d.FS.Open(name, mode)
	}
	old, err := d.FS.Open(name, vfs.ReadOnly)
	if err != nil {
		return nil, err
	}
	return &file{File: old, content: c}, nil
}

// Rename implements [vfs.FS]. If to has bad sectors, Rename keeps that file as [Dir.Replace] does.
func (d *Dir) Rename(from, to string) error {
	if !d.Has(to) {
		return d.FS.Rename(from, to)
	}
	if err := vfs.CopyAccess(d.FS, to, from); err != nil {
		return err
	}
	return d.takePlace(from, to)
}

// RenameNew implements [vfs.FS].
func (d *Dir) RenameNew(from, to string) error {
	err := d.FS.RenameNew(from, to)
	if err == nil && d.Has(from) {
		d.drafts[to] = d.drafts[from]
		delete(d.drafts, from)
	}
	return err
}

// file is an open draft.
type file struct {
	vfs.File // with the bad sectors; it is only read
	*content
}

// Holes implements [vfs.Zeroed].
func (f *file) Holes() []vfs.Hole { return f.holes }

// ReadAt implements [io.ReaderAt]. It does not ask the disk for a bad sector again, which may take seconds.
func (f *file) ReadAt(p []byte, off int64) (n int, err error) {
	for err == nil && n < len(p) {
		at := off + int64(n)
		rest := p[n:]
		i := slices.IndexFunc(f.bad, func(h vfs.Hole) bool { return at < h.End })
		var got int
		switch {
		case i < 0:
			got, err = f.File.ReadAt(rest, at)
		case at < f.bad[i].Off:
			got, err = f.File.ReadAt(rest[:min(int64(len(rest)), f.bad[i].Off-at)], at)
		default:
			got = int(min(int64(len(rest)), f.bad[i].End-at))
			clear(rest[:got])
		}
		n += got
	}
	if end := min(int64(len(p)), f.grown-off); err == io.EOF && int64(n) < end {
		clear(p[n:end])
		n = int(end)
	}
	if n == len(p) {
		err = nil
	}
	for _, w := range f.patches {
		from := max(off, w.off)
		if end := min(off+int64(n), w.off+int64(len(w.bytes))); from < end {
			copy(p[from-off:end-off], w.bytes[from-w.off:])
		}
	}
	return n, err
}

// WriteAt implements [io.WriterAt].
func (f *file) WriteAt(p []byte, off int64) (int, error) {
	end := off + int64(len(p))
	f.grown = max(f.grown, end)
	f.patches = append(f.patches, patch{off, slices.Clone(p)})
	var left []vfs.Hole
	for _, h := range f.holes {
		if h.Off < off {
			left = append(left, vfs.Hole{Off: h.Off, End: min(h.End, off), Err: h.Err})
		}
		if end < h.End {
			left = append(left, vfs.Hole{Off: max(h.Off, end), End: h.End, Err: h.Err})
		}
	}
	f.holes = left
	return len(p), nil
}

// Stat implements [vfs.File].
func (f *file) Stat() (vfs.Info, error) {
	info, err := f.File.Stat()
	info.Size = max(info.Size, f.grown)
	return info, err
}

// Sync does nothing: see [Dir.Replace].
func (f *file) Sync() error { return nil }
