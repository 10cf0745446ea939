package chain

import (
	"errors"
	"fmt"

	"github.com/tidemark/tidemark/index"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// This file reads the parts of a segment that lead to its records: the head, which is the header
// and the opening group, and the index.

// LoadHead reads the head from the file and sets Header and First, if they are not known yet. If s
// was written since Open, First.Prev is not set.
func (s *Segment) LoadHead() error {
	if s.loaded.Load() {
		return nil
	}
	err := s.readHead()
	if s.chain.PassDamage && errors.Is(err, segment.ErrCorrupt) {
		err = s.rebuildHead()
	}
	s.headHidden.Store(errors.Is(err, segment.ErrUnreadable))
	s.headDamaged.Store(errors.Is(err, segment.ErrCorrupt))
	return err
}

// hasHead reports whether LoadHead succeeds. It does not try a bad sector again.
func (s *Segment) hasHead() bool {
	return s.loaded.Load() || !s.headHidden.Load() && s.LoadHead() == nil
}

func (s *Segment) readHead() error {
	header, size, err := s.readHeader()
	if err != nil {
		return err
	}
	f := segment.File{ReaderAt: s, Path: s.Path, Header: header}
	if err := f.ReadFirst(size); err != nil {
		return err
	}
	s.setHead(f, size, nil)
	return nil
}

// readHeader returns the header and the size of the file.
func (s *Segment) readHeader() (segment.Header, int64, error) {
	info, err := s.stat()
	if err != nil {
		return segment.Header{}, 0, err
	}
	h, err := segment.ReadHeader(s, s.Path, s.ID)
	if errors.Is(err, segment.ErrUnreadable) && (s.canRead(segment.HeaderSize) || s.canRead(info.Size-1)) { // else the disk may be gone
		if rebuilt, failed := recovery.RebuildHeader(recovery.Config{FS: s.chain.fs, Dir: s.chain.dir}, s.ID); failed == nil {
			h, err = rebuilt, nil
		}
	}
	if err != nil {
		return h, 0, err
	}
	return h, info.Size, s.checkLog(h)
}

// HasZerosAt reports whether the file has zeros at off, in place of a frame or a group.
func (s *Segment) HasZerosAt(off int64) bool {
	var b [segment.GroupHeaderSize]byte
	_, err := s.File.ReadAt(b[:], off)
	return err == nil && b == [len(b)]byte{}
}

func (s *Segment) canRead(off int64) bool {
	_, err := s.ReadAt(make([]byte, 1), off)
	return err == nil
}

func (s *Segment) stat() (vfs.Info, error) {
	file, err := s.acquire()
	if err != nil {
		return vfs.Info{}, err
	}
	defer s.release()
	return file.Stat()
}

// rebuildHead takes the head from the segments around s.
func (s *Segment) rebuildHead() error {
	scan, err := recovery.RebuildHead(recovery.Config{FS: s.chain.fs, Dir: s.chain.dir}, s.ID)
	if s.IsGone() { // a truncation has removed the file
		return ErrGone
	}
	if err != nil {
		return err
	}
	if err := s.checkLog(scan.Header); err != nil {
		return err
	}
	if scan.Lost != nil {
		s.End.CompareAndSwap(0, segment.HeaderSize)
	}
	s.setHead(scan.File, scan.Size, scan.Lost)
	return nil
}

// checkLog returns an error if h is of another log.
func (s *Segment) checkLog(h segment.Header) error {
	if log := s.chain.log.Load(); log != nil && h.Log != *log {
		return &segment.CorruptError{Path: s.Path, Reason: fmt.Sprintf("the segment is of log %s, want %s", h.Log, *log)}
	}
	return nil
}

func (s *Segment) setHead(f segment.File, size int64, lost *segment.CorruptError) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.loaded.Load() {
		s.Header = f.Header
		s.First = f.First
		s.size = size
		s.lost = lost
		s.loaded.Store(true)
		s.chain.Heads.Add(1)
	}
}

// Base returns the first LSN of a loaded segment.
func (s *Segment) Base() LSN { return s.First.Base }

// Salt returns the salt of s, or 0 if s is not loaded.
func (s *Segment) Salt() uint64 {
	if !s.loaded.Load() {
		return 0
	}
	return s.Header.Salt
}

// Follows returns an error unless s follows before in the log: the opening of s names the segment
// that it follows. Both must be loaded.
func (s *Segment) Follows(before *Segment) error {
	if pin := s.First.Prev; pin.ID == before.ID && pin.Salt == before.Header.Salt {
		return nil
	}
	return &segment.CorruptError{Path: s.Path, Offset: segment.HeaderSize, LSN: s.First.Base,
		Reason: "the segment does not name the one before it"}
}

// Lacks returns the error for a record that should be in the segment and is missing.
func (s *Segment) Lacks(lsn LSN) error {
	return &segment.CorruptError{Path: s.Path, Offset: s.End.Load(), LSN: lsn, Reason: "the segment does not have the record"}
}

// Index returns the index of a loaded segment. It reads the one in the seal, or builds one from the
// records.
func (s *Segment) Index() (*index.Index, error) {
	if x := s.index.Load(); x != nil {
		return x, nil
	}
	file, err := s.acquire() // so that release drops the index of a dropped segment
	if err != nil {
		return nil, err
	}
	defer s.release()
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	_, x, sealed, err := s.ReadSeal(s.End.Load(), info.Size)
	if err != nil && !errors.Is(err, segment.ErrUnreadable) {
		return nil, err
	}
	s.Sealed.Store(sealed)
	if v := s.LastSurvey(); x == nil && v != nil && !v.isStale() {
		x = v.Index
	}
	if x == nil {
		var holes vfs.Holes
		if x, err = s.around(&holes).BuildIndexFunc(s.skip(), s.End.Load(), func(LSN) {}); err != nil {
			return nil, err
		}
		if x.Len() == 0 && len(holes.All()) > 0 { // the whole disk may be gone for a moment
			return x, nil
		}
	}
	s.index.Store(x)
	s.chain.Indexes.add(s)
	return x, nil
}

// around returns the file of the loaded segment s, with zeros for the bytes that it notes in holes.
func (s *Segment) around(holes *vfs.Holes) *segment.File {
	f := s.File
	f.ReaderAt = holes.Around(f.ReaderAt)
	return &f
}

// Retire notes that the segment takes no more appends. From now on Indexes may drop the index.
func (s *Segment) Retire() { s.chain.Indexes.add(s) }

// ForgetIndex drops the index, so that the next reader reads the one in the seal.
func (s *Segment) ForgetIndex() { s.chain.Indexes.forget(s) }
