package backup

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// This file reads and verifies the files of the source and of the target.

// file is a file that is open for reading. Its reads fail once the source has stopped the call.
type file struct {
	content io.ReaderAt
	path    string // for errors; a staged file has that of the source
	size    int64
	stopped func() error

	lostHeader error // why head had to rebuild the header; nil: it has not
}

func (f *file) ReadAt(p []byte, off int64) (int, error) {
	if err := f.stopped(); err != nil {
		return 0, err
	}
	return f.content.ReadAt(p, off)
}

// with returns f with other bytes.
func (f file) with(content io.ReaderAt) *file {
	f.content = content
	return &f
}

// read opens the file at path and calls do with it.
func (t *target) read(fsys vfs.FS, path string, do func(*file) error) error {
	f, err := fsys.Open(path, vfs.ReadOnly)
	if err != nil {
		return err
	}
	defer f.Close() // it was only read
	info, err := f.Stat()
	if err != nil {
		return err
	}
	return do(&file{content: f, path: path, size: info.Size, stopped: t.src.Stopped})
}

// head reads the header and the opening of f, which must be the segment that end names. If end has
// only an id, any salt is right. If the header cannot be read, the salt in end stands in for it.
func (t *target) head(f *file, end segment.Pin) (s *segment.File, err error) {
	s = &segment.File{ReaderAt: f, Path: f.path}
	s.Header, err = segment.ReadHeader(f, f.path, end.ID)
	if errors.Is(err, segment.ErrUnreadable) && s.RebuildHeader(t.front.Log, end.ID, end.Salt, f.size) {
		f.lostHeader = err
	} else if err != nil {
		return nil, err
	}
	if end.Length > 0 && s.Header.Salt != end.Salt {
		return nil, &segment.CorruptError{Path: f.path, Reason: "the log names another segment with this id"}
	}
	return s, s.ReadFirst(f.size)
}

// readParts returns the segments of the source, oldest first. Dropped ones may be missing, since the checkpoint does not
// need them.
func (t *target) readParts(front frontfile.Front) (parts []part, err error) {
	hasAll := false // parts has all records of the log
	for end := front.End; end.ID >= front.Oldest && err == nil; {
		err = t.read(t.src.FS, segment.Path(t.src.Dir, end.ID), func(f *file) error {
			s, err := t.head(f, end)
			if err != nil {
				return err
			}
			parts = append(parts, part{end, s.First.Base, s.First.Opening})
			end = s.First.Prev
			hasAll = hasAll || s.First.Base <= front.First
			return nil
		})
	}
	slices.Reverse(parts)
	if hasAll {
		return parts, t.src.Stopped()
	}
	return parts, err
}

// contents is what a scan has found in a segment.
type contents struct {
	log    segment.LogID
	first  segment.First
	end    segment.Pin   // of the bytes that verify
	meta   []byte        // in force at the end, as it is stored
	codec  segment.Codec // of meta
	newest int64         // offset of the last record or meta after the opening; 0: there is none

	hidesMeta error // damage to dropped records that may hide a newer meta; nil: there is none
}

// scanFile is scan for the segment in dir.
func (t *target) scanFile(fsys vfs.FS, dir string, end segment.Pin, first segment.LSN) (c contents, err error) {
	err = t.read(fsys, segment.Path(dir, end.ID), func(f *file) error {
		c, err = t.scan(f, end, first)
		return err
	})
	return c, err
}

// scan verifies the segment f up to end. If end has only an id, the segment ends at its seal, or
// with the last frame that verifies. scan passes damage to the records before first, which are dropped.
func (t *target) scan(f *file, end segment.Pin, first segment.LSN) (contents, error) {
	s, err := t.head(f, end)
	if err != nil {
		return contents{}, err
	}
	sc := &t.scanner
	sc.Start(s, cmp.Or(end.Length, f.size))
	c := walk(sc, s, first, end)
	switch err := sc.Err(); {
	case end.Length == 0 && (err == nil || errors.Is(err, segment.ErrCorrupt)):
	case err != nil:
		return c, err
	case c.end.Length != end.Length || c.end.Chain != end.Chain || c.end.Last != end.Last:
		return c, &segment.CorruptError{Path: f.path, Offset: c.end.Length, LSN: c.end.Last + 1,
			Reason: fmt.Sprintf("the segment does not end as the log says: at %d, with LSN %d", end.Length, end.Last)}
	case c.hidesMeta != nil && end == t.front.End && t.front.MetaSum != frontfile.SumMeta(end.Salt, c.meta):
		return c, c.hidesMeta
	}
	return c, nil
}

// walk moves sc through the segment s, until the scan ends or comes to a seal. For first and end, see scan.
func walk(sc *segment.Scanner, s *segment.File, first segment.LSN, end segment.Pin) contents {
	c := contents{log: s.Header.Log, first: s.First, end: segment.Pin{ID: s.Header.ID, Salt: s.Header.Salt}}
	var after segment.LSN
	if end.Length > 0 {
		after = end.Last + 1
	}
	for {
		switch step := sc.Next(); {
		case sc.Group().Kind == segment.KindSeal:
			return c
		case step == segment.StepFrame:
			c.take(sc.Frame())
		case step == segment.StepEnd:
			damage := sc.Stop()
			passed, mayHideMeta := sc.PassDropped(first, after)
			if !passed {
				return c
			}
			c.newest = damage.Off
			if mayHideMeta {
				c.hidesMeta = damage.Err
			}
		}
		c.end.Length = sc.Off()
		c.end.Chain = cmp.Or(sc.Chain(), end.Chain)
		c.end.Last = sc.NextLSN() - 1
	}
}

func (c *contents) take(f *segment.Frame) {
	if f.Type == segment.TypeMeta {
		c.meta, c.codec = append([]byte{}, f.Data...), f.Codec
		c.hidesMeta = nil
	}
	if f.Off >= c.first.End {
		c.newest = f.Off
	}
}
