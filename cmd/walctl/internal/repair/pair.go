package repair

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"

	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/lineage"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// pair is a segment of the log, and its twin: the file with the same name in the copy. This file decides whether
// the twin is that segment. gaps.go moves the bytes.
type pair struct {
	// Set at the beginning.
	ctx      context.Context
	target   *target
	front    frontfile.Front
	link     lineage.Link
	isNewest bool // no later segment has begun

	log, twin *pairFile
	refusal   error // why nothing may be taken from twin

	// The results.
	isUnused bool  // neither the file nor the log shows that the segment had begun, so it stays as it is
	hasTaken bool  // the segment got bytes
	left     *Left // the first damage that stays; nil: none does
}

// These say why the log cannot vouch for the records of a sound twin.
var (
	errEndUnknown  = errors.New("nothing is left that says where the newest segment ended, so the copy may lack records")
	errNextDamaged = errors.New("the next segment is damaged too, and only that says whether a truncation has dropped these records")
)

// repair takes from the copy what the segment lacks. Then p.log.First is its opening, if that is known.
func (p *pair) repair(source logdir.Dir) error {
	p.log = openPairFile(p.target.FS, segment.Path(p.target.Path, p.link.ID))
	p.twin = openPairFile(source.FS, segment.Path(source.Path, p.link.ID))
	defer p.log.close()
	defer p.twin.close()
	log, twin := p.log, p.twin
	if err := p.findHeader(); err != nil {
		p.leave(0, err)
		return nil
	}
	twin.Header = log.Header
	opens := log.ReadFirst(log.info.Size) == nil
	if !opens && p.link.End == nil {
		hasGroups, err := recovery.HasLaterGroups(&log.File, log.info.Size)
		p.isUnused = !hasGroups && !p.link.WasBegun
		if err != nil || p.isUnused {
			return err
		}
		if !hasGroups && !p.isClosed() { // an old copy would make the log look whole
			p.refusal = cmp.Or(p.refusal, errEndUnknown)
		}
	}
	if p.link.End == nil && !p.isNewest {
		p.refusal = cmp.Or(p.refusal, errNextDamaged)
	}
	if log.err != nil && p.refusal == nil {
		if err := p.take(bytes.NewReader(log.Header.Encode()), 0, segment.HeaderSize, p.fromTwin()); err != nil {
			return err
		}
	}
	if !opens && p.refusal == nil {
		if err := twin.ReadFirst(twin.info.Size); err == nil {
			log.First = twin.First
		}
	}
	err := p.fillGaps()
	if errors.Is(err, errUnreadable) {
		p.leave(0, err)
		return nil
	}
	return err
}

// findHeader makes p.log.Header that of the segment, or says why it cannot. It sets p.refusal if the
// copy does not have that segment.
func (p *pair) findHeader() error {
	log, twin := p.log, p.twin
	var salt uint64
	switch {
	case log.err != nil && !log.damaged:
		return log.err
	case p.link.End != nil:
		salt = p.link.End.Salt
	case log.err == nil:
		salt = log.Header.Salt
	case twin.err != nil:
	case log.hasTraceOf(twin.Header.Salt):
		salt = twin.Header.Salt
	default: // a seal is no proof: a restored log may keep one that names a segment of the original
		return fmt.Errorf("nothing in the log shows that %s is this segment, and not one with the same name from a restore", twin.Path)
	}
	isOther := func(s *pairFile) bool {
		return s.err == nil && (s.Header.Log != p.front.Log || s.Header.ID != p.link.ID || s.Header.Salt != salt)
	}
	switch {
	case isOther(log):
		return errors.New("the file has another segment than the log names: move it out of the directory, and try again")
	case errors.Is(twin.err, fs.ErrNotExist):
		p.refusal = fmt.Errorf("there is no %s: the copy is too old, or has dropped that segment", twin.Path)
	case isOther(twin) && twin.Header.Log != p.front.Log:
		p.refusal = fmt.Errorf("%s is a segment of another log", twin.Path)
	case isOther(twin):
		p.refusal = fmt.Errorf("%s is another segment with the same name: "+
			"the log or the copy was restored, and has gone its own way", twin.Path)
	case twin.err != nil && (log.err != nil || !twin.damaged):
		p.refusal = twin.err
	}
	p.refusal = cmp.Or(log.refuseLink(twin), p.refusal)
	if log.err == nil {
		return nil
	}
	log.Header = twin.Header
	return p.refusal
}

// leave notes why the damage at off stays.
func (p *pair) leave(off int64, why error) {
	if p.left == nil {
		p.left = &Left{Path: p.log.Path, Offset: off, Why: why.Error()}
	}
}

// pairFile is the file of a segment, in the log or in the copy. A missing file reads as an empty one.
type pairFile struct {
	segment.File
	info    vfs.Info
	file    vfs.File // nil: it is not open
	err     error    // why the header is not known
	damaged bool     // err says that the file is missing, or that neither copy of its header verifies
}

func openPairFile(fsys vfs.FS, path string) *pairFile {
	s := &pairFile{File: segment.File{ReaderAt: bytes.NewReader(nil), Path: path}}
	file, err := fsys.Open(path, vfs.ReadOnly)
	if err == nil {
		s.file = file
		s.ReaderAt = file
		s.info, err = file.Stat()
	}
	head := make([]byte, min(s.info.Size, segment.HeaderSize))
	if err == nil {
		_, err = io.ReadFull(io.NewSectionReader(s, 0, s.info.Size), head)
	}
	if err == nil {
		s.Header, err = segment.DecodeHeader(head, path)
	}
	s.err = err // damage to the version looks like a newer one
	s.damaged = errors.Is(err, fs.ErrNotExist) || errors.Is(err, segment.ErrCorrupt) || errors.Is(err, segment.ErrVersion)
	return s
}

func (s *pairFile) close() {
	if s.file != nil {
		_ = s.file.Close() // it was only read
	}
}

// hasTraceOf reports whether a group in s verifies with that salt.
func (s *pairFile) hasTraceOf(salt uint64) bool {
	return slices.ContainsFunc(segment.FindTraces(s, s.info.Size), func(t segment.Trace) bool { return t.Fits(salt) })
}

// refuseLink returns an error if s and twin are one file.
func (s *pairFile) refuseLink(twin *pairFile) error {
	if s.info.ID == (vfs.FileID{}) || s.info.ID != twin.info.ID {
		return nil
	}
	return fmt.Errorf("%s is a hard link to this file, so it has the same damage: "+
		"use a copy from another disk, or leave -from out", twin.Path)
}
