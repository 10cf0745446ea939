package recovery

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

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
func examineUnflipped(cfg Config) (*Plan, []Place, error) {
	var flipped []Place
	for {
		p, err := Examine(cfg)
		if err != nil || len(flipped) == flipsMost || !p.mayUnflip() {
			return p, flipped, err
		}
		off, ok, err := p.unflip()
		if err != nil {
			return nil, nil, fmt.Errorf("recovery: look for a flipped bit in the tail, and flip it back: %w", err)
		}
		if !ok {
			return p, flipped, nil
		}
		flipped = append(flipped, Place{p.cut.path, off})
	}
}

// mayUnflip reports whether the tail is ambiguous, and whether that may be all that is wrong. The
// log may be refused because it ends too early, or because FRONT names a segment whose opening group is
// that tail.
func (p *Plan) mayUnflip() bool {
	elsewhere := func(e *segment.CorruptError) bool { return e.Path != p.cut.path || p.cut.off != segment.HeaderSize }
	found := p.Report.Corruptions
	if p.overall {
		found = found[:len(found)-1]
	}
	return p.cut.tail == TailAmbiguous && p.cfg.Mode != Paranoid && !slices.ContainsFunc(found, elsewhere)
}

// unflip looks for one bit that makes the first damage in the file of the tail verify. It flips that
// bit back, and syncs the file.
func (p *Plan) unflip() (off int64, ok bool, err error) {
	id, _ := segment.ParseName(filepath.Base(p.cut.path))
	c, err := p.open(id)
	if err != nil {
		return 0, false, err
	}
	defer c.close()
	s := &p.scanner
	for s.Start(&c.File, c.Size); s.Next() != segment.StepEnd; {
	}
	if stop := s.Stop(); stop.Kind == segment.StopRead {
		return 0, false, stop.Err
	}
	flip, ok, err := s.FindFlip(flipData)
	if !ok {
		return 0, false, err
	}
	b := make([]byte, 1)
	if _, err := c.ReadAt(b, flip.Off); err != nil {
		return 0, false, err
	}
	b[0] ^= flip.Mask
	return flip.Off, true, writeSynced(p.cfg.FS, c.Path, b, flip.Off)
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
