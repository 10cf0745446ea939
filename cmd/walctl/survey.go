package main

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"slices"
	"time"

	"github.com/tidemark/tidemark/internal/archivefile"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// segmentFile is a segment with what its own file says about it, and what the next segment
// does.
type segmentFile struct {
	segment.File
	id   uint64 // from the name of the file, or, for a single file, from the header
	size int64  // of the file, in bytes

	headerErr  error // the header is damaged or of a newer version
	openingErr error // the opening group is damaged or of a newer version

	next uint64       // the segment that follows this one; 0: none
	end  *segment.Pin // where the next segment, or the FRONT of a checkpoint, ends this one; nil if neither does

	dead    bool // no longer part of the log: truncated, reset or cut off
	foreign bool // of another log, or another segment than the one that belongs here
	parted  bool // the log goes on, but the segment after this one is missing or damaged
}

// begun reports whether the segment has a valid opening group. Without one it has no records.
func (p *segmentFile) begun() bool { return p.headerErr == nil && p.openingErr == nil }

// sameAs reports whether p and q are the same segment, and not only files of the same name.
func (p *segmentFile) sameAs(q *segmentFile) bool {
	return p.id == q.id && p.Header.Salt == q.Header.Salt
}

// survey is what a directory holds.
type survey struct {
	segments []*segmentFile // oldest first
	single   bool           // there is only one file, and no directory

	front    segment.Front
	whole    bool  // both slots of FRONT verify
	frontErr error // FRONT is missing, damaged or of a newer version

	plan *recovery.Plan
	err  error // why there is no plan
}

// look surveys dir. It returns an error if dir cannot be read or has no log. Damage is no
// error: it is in the survey.
func (t *tool) look(dir string) (*survey, error) {
	s, err := t.readFiles(dir)
	if err == nil {
		s.plan, s.err = recovery.Examine(recovery.Config{FS: t.fsys, Dir: dir, Live: true})
	}
	return s, err
}

// readFiles is look without a plan. It reads the beginning of each file, and FRONT. A writer may drop
// or begin segments meanwhile, which looks like a gap. So a gap counts only if two surveys in a row have it.
func (t *tool) readFiles(dir string) (*survey, error) {
	for before := []uint64(nil); ; {
		s, err := t.readFilesOnce(dir)
		if err != nil || s.frontErr != nil {
			return s, err
		}
		gaps := s.lacking()
		if len(gaps) == 0 || slices.Equal(gaps, before) {
			return s, nil
		}
		before = gaps
	}
}

func (t *tool) readFilesOnce(dir string) (*survey, error) {
	names, err := t.fsys.List(dir)
	if err != nil {
		return nil, err
	}
	s := new(survey)
	for _, name := range names {
		id, ok := segment.ParseName(name)
		if !ok {
			continue
		}
		p, err := t.readSegment(filepath.Join(dir, name), id)
		if errors.Is(err, fs.ErrNotExist) {
			continue // a writer removed it meanwhile
		}
		if err != nil { // one unreadable file does not hide the others
			p = &segmentFile{File: segment.File{Path: filepath.Join(dir, name)}, id: id, headerErr: err}
		}
		s.segments = append(s.segments, p)
	}
	t.readFront(s, filepath.Join(dir, segment.FrontName))
	if errors.Is(s.frontErr, fs.ErrNotExist) && len(s.segments) == 0 {
		return nil, t.notLog(dir)
	}
	if errors.Is(s.frontErr, segment.ErrCorrupt) && len(s.segments) == 0 {
		return nil, fmt.Errorf("%s has no segments, and its %s is damaged or belongs to another program: %w", dir, segment.FrontName, s.frontErr)
	}
	for _, p := range s.segments {
		s.linkPrevious(p)
	}
	for _, p := range s.segments {
		if end := s.front.End; end.ID == p.id && end.Salt == p.Header.Salt {
			p.next, p.end = 0, &end
		}
	}
	s.findDead()
	return s, nil
}

// findDead sets dead and foreign of all segments. Each opening names the segment before it, and
// ends all segments between the two.
func (s *survey) findDead() {
	var pin segment.Pin // of the next newer segment of the log
	limit, oldest := uint64(math.MaxUint64), uint64(0)
	if s.frontErr == nil {
		oldest = s.front.Oldest
		if pin = s.front.End; s.front.Ended {
			limit = pin.ID
		}
	}
	for _, p := range slices.Backward(s.segments) {
		switch known := p.headerErr == nil; {
		case known && s.frontErr == nil && p.Header.Log != s.front.Log, known && p.id == pin.ID && p.Header.Salt != pin.Salt:
			p.foreign = true
		case p.id > limit || p.id < oldest:
			p.dead = true
		case p.begun():
			p.parted = p.end == nil && pin.ID != 0
			pin = p.First.Prev
			limit = pin.ID
		}
	}
}

// live returns the segments of the log, oldest first. The newest one has a valid opening group. An
// older one may be damaged.
func (s *survey) live() (list []*segmentFile) {
	for _, p := range s.segments {
		if !p.dead && !p.foreign {
			list = append(list, p)
		}
	}
	for len(list) > 0 && !list[len(list)-1].begun() {
		list = list[:len(list)-1]
	}
	return list
}

// lacking returns the ids of the segments that the log needs, and that are missing or have no valid opening.
func (s *survey) lacking() (ids []uint64) {
	live := s.live()
	if len(live) == 0 {
		return []uint64{s.front.Oldest}
	}
	for i, p := range live {
		switch prev := p.First.Prev.ID; {
		case !p.begun():
			ids = append(ids, p.id)
		case prev >= max(s.front.Oldest, 1) && (i == 0 || live[i-1].id != prev):
			ids = append(ids, prev)
		}
	}
	return ids
}

// size returns the bytes of the files of the log.
func (s *survey) size() (n int64) {
	for _, p := range s.live() {
		n += p.size
	}
	return n
}

// first returns the first LSN of the log. If it has no record, that is the next LSN.
func (s *survey) first() segment.LSN {
	live := s.live()
	if s.frontErr != nil || len(live) > 0 && live[0].begun() && live[0].First.Prev.ID == 0 && live[0].id > s.front.Newest {
		if len(live) == 0 || !live[0].begun() {
			return 0 // not known
		}
		return live[0].First.Base
	}
	return s.front.First
}

// endedBy returns the name of the segment or the file that ends p.
func (p *segmentFile) endedBy() string {
	if p.next == 0 {
		return segment.FrontName
	}
	return fmt.Sprintf("segment %d", p.next)
}

func (t *tool) notLog(dir string) error {
	switch {
	case t.has(dir, archivefile.Restoring):
		return fmt.Errorf("a restore to %s runs, or has not finished: wait for it, or run it again", dir)
	case t.has(dir, archivefile.Head) && t.has(dir, archivefile.Lock):
		return fmt.Errorf("%s has an archive, not a log: \"walctl restore\" makes a log of it", dir)
	}
	return fmt.Errorf("no log in %s: the directory has no %s and no segments", dir, segment.FrontName)
}

// has reports whether dir has a file with that name.
func (t *tool) has(dir, name string) bool {
	file, err := t.fsys.Open(filepath.Join(dir, name), vfs.ReadOnly)
	if err == nil {
		_ = file.Close() // nothing was read
	}
	return err == nil
}

// notOpen returns err, with which the log in dir could not be opened, and says what to do.
func (t *tool) notOpen(dir string, err error) error {
	if errors.Is(err, wal.ErrLocked) {
		return fmt.Errorf("a program has the log in %s open: end it first", dir)
	}
	isCorrupt := errors.Is(err, segment.ErrCorrupt)
	if isCorrupt || errors.Is(err, fs.ErrNotExist) {
		if _, lookErr := t.readFiles(dir); lookErr != nil {
			return lookErr
		}
	}
	if isCorrupt {
		return fmt.Errorf("%w; \"walctl verify\" says more", err)
	}
	return err
}

func (t *tool) readFront(s *survey, path string) {
	file, err := t.fsys.Open(path, vfs.ReadOnly)
	if err != nil {
		s.frontErr = err
		return
	}
	defer file.Close()
	s.front, s.whole, s.frontErr = segment.ReadFront(file, path)
}

// linkPrevious sets next and end of the segment that p follows. An opening names that segment
// by id and salt, since a file that took its place may have the same id.
func (s *survey) linkPrevious(p *segmentFile) {
	if p.headerErr != nil || p.openingErr != nil {
		return
	}
	for _, before := range s.segments {
		if pin := p.First.Prev; before.headerErr == nil && before.id == pin.ID && before.Header.Salt == pin.Salt {
			before.next, before.end = p.id, &pin // the newest p wins
		}
	}
}

// readSegment reads the header and the opening group of the segment at path. With id 0 it takes
// the id from the header.
func (t *tool) readSegment(path string, id uint64) (*segmentFile, error) {
	file, err := t.fsys.Open(path, vfs.ReadOnly)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	p := &segmentFile{File: segment.File{ReaderAt: file, Path: path}, id: id, size: info.Size}
	if id != 0 {
		p.Header, err = segment.ReadHeader(file, path, id)
	} else {
		buf := make([]byte, min(info.Size, segment.HeaderSize))
		if _, err := file.ReadAt(buf, 0); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		p.Header, err = segment.DecodeHeader(buf, path)
		p.id = p.Header.ID
	}
	if err != nil {
		p.headerErr = err
		return p, fileError(err)
	}
	p.openingErr = p.ReadFirst(p.size)
	return p, fileError(p.openingErr)
}

// fileError returns err if it comes from the file system. It returns nil if err reports damage
// or a newer version.
func fileError(err error) error {
	if errors.Is(err, segment.ErrCorrupt) || errors.Is(err, segment.ErrVersion) {
		return nil
	}
	return err
}

// notSound returns the state of a segment whose header or opening group has the error err.
func notSound(err error) string {
	if errors.Is(err, segment.ErrVersion) {
		return "newer version"
	}
	if fileError(err) != nil {
		return "unreadable"
	}
	return "damaged"
}

// single returns a survey of one segment, under whatever name.
func (t *tool) single(path string) (*survey, error) {
	p, err := t.readSegment(path, 0)
	if err != nil {
		return nil, err
	}
	if p.headerErr != nil {
		return nil, p.headerErr
	}
	return &survey{single: true, segments: []*segmentFile{p}, frontErr: fs.ErrNotExist}, nil
}

func stamp(nanoseconds int64) string {
	return time.Unix(0, nanoseconds).UTC().Format("2006-01-02T15:04:05.000Z")
}
