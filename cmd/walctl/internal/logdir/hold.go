package logdir

import (
	"errors"
	"fmt"

	"github.com/tidemark/tidemark/internal/format/holdmark"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/wal"
)

// This file has the hold by which a log remembers its archive.

// ArchiveHold is what a log keeps for its archive.
type ArchiveHold struct {
	Bytes int64 // of the files of dropped segments
	Most  int64 // the limit for those, in bytes; 0: none
}

// ArchiveHold returns nil if the log remembers no archive.
func (d Dir) ArchiveHold() (*ArchiveHold, error) {
	mark, files, err := holdmark.Read(d.FS, d.Path)
	if err != nil || len(files) == 0 {
		return nil, err
	}
	s, err := d.Survey()
	if err != nil {
		return nil, err
	}
	h := &ArchiveHold{Most: mark.Most}
	for i := 1; i < len(s.Segments); i++ {
		held, next := s.Segments[i-1], s.Segments[i]
		if held.ID >= max(mark.From, s.Front.Oldest) && next.OpeningErr == nil && next.First.Base != 0 && next.First.Base <= s.Front.First {
			h.Bytes += held.Size
		}
	}
	return h, nil
}

// EndArchive makes the closed log forget its archive, and reports whether it had one. It needs no key, and no sound log.
func (d Dir) EndArchive() (had bool, err error) {
	_, err = d.Survey() // the lock would add a file to a directory without a log
	if err != nil {
		return false, err
	}
	err = d.whileLocked(func(d Dir) error {
		had, err = holdmark.Remove(d.FS, d.Path)
		return err
	})
	if errors.Is(err, vfs.ErrLocked) {
		return false, fmt.Errorf("%w: %s: stop its program first", wal.ErrLocked, d.Path)
	}
	return had, err
}
