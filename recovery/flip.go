package recovery

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// This file repairs a flipped bit that makes the tail ambiguous. It is a step before the recovery:
// the examination knows nothing of it, and only ever judges the bytes that are in the files.

const (
	// flipData is the size in bytes of the largest record or meta in whose data Settle looks for a
	// flipped bit. Power losses often leave ambiguous tails, and the time for a search rises with the
	// square of the size.
	flipData = 16 << 10

	// flipsMost is the most bits that Settle flips back, each in another header or frame.
	flipsMost = 4
)

// Place is a byte of a file.
type Place struct {
	Path string
	Off  int64
}

// examineUnflipped is [Examine], after it has flipped back the bits that explain an ambiguous tail.
// It tries them in memory first, so a log that is refused stays as it is.
func examineUnflipped(cfg Config, accept func(*Plan) error) (*Plan, []Place, error) {
	trial := cfg
	if cfg.Mode == PointInTime { // in that mode, any damage begins the tail
		trial.Mode = Strict
	}
	p, view, err := tryFlips(trial)
	if err == nil && trial.Mode != cfg.Mode {
		cfg.FS = view
		p, err = Examine(cfg)
	}
	if err == nil && p.refusal == nil {
		err = accept(p)
	}
	if err != nil || p.refusal != nil {
		return p, nil, err
	}
	for i, at := range view.places {
		if err := writeSynced(view.FS, at.Path, view.right[i:i+1], at.Off); err != nil {
			return nil, nil, fmt.Errorf("recovery: flip a bit in the tail back: %w", err)
		}
	}
	p.cfg.FS = view.FS
	return p, view.places, nil
}

// tryFlips returns a view in which the flipped bits of an ambiguous tail are right, and its plan.
func tryFlips(cfg Config) (*Plan, *unflipped, error) {
	p, err := Examine(cfg)
	if err != nil {
		return nil, nil, err
	}
	view := &unflipped{FS: p.cfg.FS}
	cfg.FS = view
	for p.cut.tail == TailAmbiguous && cfg.Mode != Paranoid && len(view.places) < flipsMost {
		off, right, ok, err := p.findFlip()
		if err != nil {
			return nil, nil, fmt.Errorf("recovery: look for a flipped bit in the tail: %w", err)
		}
		if !ok {
			break
		}
		view.places, view.right = append(view.places, Place{p.cut.path, off}), append(view.right, right)
		if p, err = Examine(cfg); err != nil {
			return nil, nil, err
		}
	}
	return p, view, nil
}

// findFlip looks for one bit that makes the first damage in the file of the tail verify. It returns
// the offset of that byte, and its right value.
func (p *Plan) findFlip() (off int64, right byte, ok bool, err error) {
	id, _ := segment.ParseName(filepath.Base(p.cut.path))
	c, err := p.open(id)
	if err != nil {
		return 0, 0, false, err
	}
	defer c.close()
	s := &p.scanner
	for s.Start(&c.File, c.Size); s.Next() != segment.StepEnd; {
	}
	if stop := s.Stop(); stop.Kind == segment.StopRead {
		return 0, 0, false, stop.Err
	}
	flip, ok, err := s.FindFlip(flipData)
	if !ok {
		return 0, 0, false, err
	}
	var b [1]byte
	_, err = c.ReadAt(b[:], flip.Off)
	return flip.Off, b[0] ^ flip.Mask, err == nil, err
}

// unflipped is a file system whose files read as if some bytes were right.
type unflipped struct {
	vfs.FS
	places []Place
	right  []byte // for each place
}

func (u *unflipped) Open(path string, mode vfs.Mode) (vfs.File, error) {
	file, err := u.FS.Open(path, mode)
	if err != nil {
		return nil, err
	}
	return unflippedFile{file, path, u}, nil
}

type unflippedFile struct {
	vfs.File
	path string
	view *unflipped
}

func (f unflippedFile) ReadAt(b []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(b, off)
	for i, at := range f.view.places {
		if at.Path == f.path && off <= at.Off && at.Off < off+int64(n) {
			b[at.Off-off] = f.view.right[i]
		}
	}
	return n, err
}

// writeSynced writes b to the file at path, and syncs it.
func writeSynced(fsys vfs.FS, path string, b []byte, off int64) error {
	file, err := fsys.Open(path, vfs.ReadWrite)
	if err != nil {
		return err
	}
	if _, err = file.WriteAt(b, off); err == nil {
		err = file.Sync()
	}
	return errors.Join(err, file.Close())
}
