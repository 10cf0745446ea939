package chain

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// This file keeps the damaged bytes of a segment in a file beside it, which the log never deletes.
//
// That file is the segment with holes: it has the head and the damaged places, as they are stored and at their offsets.
// So it takes little space, the checksums stay valid, and walctl repairs and reads it like any segment. A hard link to the
// whole segment takes its place if the disk is full, or if the damage hides all records.

// extent is the bytes of a file in [off, end).
type extent struct{ off, end int64 }

// place is damage, after the bytes from which a scan learns its LSN: the header of its group, and the record before it.
type place struct{ group, rest extent }

// KeepEnd keeps the damage in segment id aside, also that after its end. It is for a log that has lost its newest records,
// which no read will ask for.
func (c *Chain) KeepEnd(id uint64) error {
	s := c.List().named(segment.Name(id))
	if c.mender.logger == nil || s == nil {
		return nil
	}
	c.mender.mu.Lock()
	defer c.mender.mu.Unlock()
	info, err := s.stat()
	switch {
	case errors.Is(err, segment.ErrCorrupt): // the file is missing
		return nil
	case err != nil:
		return err
	case s.isHidden():
		return s.keepWhole()
	}
	return s.keepDamage(info.Size, 0)
}

// keepWhole keeps all of s.
func (s *Segment) keepWhole() error {
	info, err := s.stat()
	if err != nil {
		return err
	}
	all := extent{0, info.Size}
	return s.keep([]place{{rest: all}}, func(_ []place, path string) error {
		if s.chain.fs.Link(s.Path, path) == nil {
			return nil
		}
		return s.copyTo(path, []extent{all})
	})
}

// keepDamage keeps the places before end that do not verify. It also keeps record lsn, since the codec may have refused it.
func (s *Segment) keepDamage(end int64, lsn LSN) error {
	info, err := s.stat()
	if err != nil {
		return err
	}
	places, err := s.findDamage(min(end, info.Size), lsn)
	if err != nil {
		return err
	}
	return s.keep(places, func(places []place, path string) error {
		extents := []extent{{0, max(segment.HeaderSize, s.First.End)}}
		for _, p := range places {
			extents = append(extents, p.group, p.rest)
		}
		err := s.copyTo(path, extents)
		if err != nil && s.chain.fs.Link(s.Path, path) == nil {
			return nil
		}
		return err
	})
}

func (s *Segment) findDamage(end int64, lsn LSN) (places []place, err error) {
	var sc segment.Scanner
	sc.Start(s.around(new(vfs.Holes)), max(end, segment.HeaderSize))
	sc.Between(s.Base(), 0)
	var group extent
	from := int64(segment.HeaderSize)
	for {
		switch sc.Next() {
		case segment.StepGroup:
			group = extent{sc.GroupOff(), sc.GroupOff() + segment.GroupHeaderSize}
			from = group.end
		case segment.StepFrame:
			f := sc.Frame()
			if f.LSN != 0 {
				from = f.Off
			}
			if f.LSN != 0 && f.LSN == lsn {
				places = append(places, place{group, extent{f.Off, f.End()}})
			}
		case segment.StepEnd:
			if !errors.Is(sc.Err(), segment.ErrCorrupt) {
				return places, sc.Err()
			}
			if sc.Resume() {
				places = append(places, place{group, extent{from, sc.Off()}})
				continue
			}
			if !errors.Is(sc.Err(), segment.ErrCorrupt) {
				return nil, sc.Err()
			}
			return append(places, place{group, extent{from, max(from, end)}}), nil
		}
	}
}

// keep makes sure that a durable file has each place. write makes a file at path for those that none has yet. So neither
// a restart nor a further reader adds a file.
func (s *Segment) keep(places []place, write func(lacking []place, path string) error) error {
	if len(places) == 0 {
		return nil
	}
	c := s.chain
	names, err := c.fs.List(c.dir)
	if err != nil {
		return err
	}
	prefix := segment.Name(s.ID) + segment.DamagedMark
	var holders []string
	for _, name := range names {
		if strings.HasPrefix(name, prefix) && strings.HasSuffix(name, segment.QuarantinedExt) {
			path, before := filepath.Join(c.dir, name), len(places)
			places = s.lackedBy(path, places)
			if len(places) < before {
				holders = append(holders, path)
			}
		}
	}
	if len(places) > 0 {
		name := prefix + segment.QuarantinedExt
		for n := 2; slices.Contains(names, name); n++ {
			name = fmt.Sprint(prefix, n, segment.QuarantinedExt)
		}
		path := filepath.Join(c.dir, name)
		if err := write(places, path); err != nil {
			return err
		}
		holders = append(holders, path)
	}
	if err := c.fs.SyncDir(c.dir); err != nil {
		return err
	}
	for _, path := range holders {
		c.mender.logger.Warn(fmt.Sprintf("wal: damaged bytes are kept in a file until you delete it. Run walctl verify %s, "+
			"which says how to get records from it", c.dir), "path", path)
	}
	return nil
}

// lackedBy returns the places that the file at path does not have.
func (s *Segment) lackedBy(path string, places []place) []place {
	file, err := s.chain.fs.Open(path, vfs.ReadOnly)
	if err != nil {
		return places
	}
	defer file.Close() // it was only read
	kept := new(vfs.Holes).Around(file)
	var buf []byte
	return slices.DeleteFunc(places, func(p place) bool {
		return nil == s.eachChunk(p.rest, func(chunk []byte, off int64) error {
			buf = slices.Grow(buf[:0], len(chunk))[:len(chunk)]
			n, _ := kept.ReadAt(buf, off) // after an error, n is too low
			s.correct(buf[:n], off)
			if !bytes.Equal(buf[:n], chunk) {
				return io.ErrUnexpectedEOF
			}
			return nil
		})
	})
}

// copyTo makes a file at path that has these extents of s, and holes between them.
func (s *Segment) copyTo(path string, extents []extent) error {
	fsys, temp := s.chain.fs, segment.TempPath(s.Path)
	_ = fsys.Remove(temp) // if an earlier try has left it, and it stays, Create fails
	file, err := fsys.Create(temp)
	if err != nil {
		return err
	}
	err = errors.Join(s.writeExtents(file, extents), file.Close())
	if err == nil {
		err = fsys.RenameNew(temp, path)
	}
	if err != nil {
		_ = fsys.Remove(temp) // or the next Open does
	}
	return err
}

func (s *Segment) writeExtents(file vfs.File, extents []extent) error {
	var size int64
	for _, e := range extents {
		size = max(size, e.end)
		err := s.eachChunk(e, func(chunk []byte, off int64) error {
			_, err := file.WriteAt(bytes.TrimRight(chunk, "\x00"), off)
			return err
		})
		if err != nil {
			return err
		}
	}
	if err := file.Truncate(size); err != nil {
		return err
	}
	return file.Sync()
}

// eachChunk calls visit with the bytes of e that the file has, until it returns an error. A bad sector reads as zeros.
func (s *Segment) eachChunk(e extent, visit func(chunk []byte, off int64) error) error {
	const chunkSize = 64 << 10
	file := new(vfs.Holes).Around(s)
	buf := make([]byte, min(chunkSize, e.end-e.off))
	for off := e.off; off < e.end; off += chunkSize {
		n, err := file.ReadAt(buf[:min(chunkSize, e.end-off)], off)
		if err != nil && err != io.EOF {
			return err
		}
		if err := visit(buf[:n], off); err != nil {
			return err
		}
	}
	return nil
}
