package logdir

import (
	"errors"
	"io/fs"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// The states of a segment. "walctl help ls" describes them.
const (
	Active     = "active"
	Sealed     = "sealed"
	Ended      = "ended"
	Parted     = "parted"
	Ready      = "ready"
	Dead       = "dead"
	Foreign    = "foreign"
	Damaged    = "damaged"
	Newer      = "newer version"
	Unreadable = "unreadable"
)

// Status is the state of a segment, and how much of its file it uses.
type Status struct {
	State string
	Why   error // of Damaged, Newer and Unreadable
	Used  int64 // where its records end, in bytes; 0: not known

	First, Last segment.LSN // First is 0 if they are not known
}

// Open opens the file of h, so that h can be read. The caller closes it. The error is fs.ErrNotExist if a
// writer has removed the file since the survey.
func (s *Survey) Open(h *Head) (vfs.File, error) {
	file, err := s.Dir.FS.Open(h.Path, vfs.ReadOnly)
	if err == nil {
		h.ReaderAt = file
	}
	return file, err
}

// Status reads the end of h. After an error, the result has what was found before.
func (s *Survey) Status(h *Head) (Status, error) {
	if h.HeaderErr != nil {
		return Status{State: StateOf(h.HeaderErr), Why: h.HeaderErr}, nil
	}
	file, err := s.Open(h)
	if err != nil {
		return Status{}, err
	}
	defer file.Close()
	extent, err := h.Extent()
	switch {
	case h.Begun():
		return Status{State: stateOfBegun(h, extent), Used: extent.Used, First: h.First.Base, Last: extent.Last}, err
	case err != nil:
		return Status{}, err
	case extent.Unused:
		return Status{State: Ready, Used: segment.HeaderSize}, nil
	}
	return Status{State: StateOf(h.OpeningErr), Why: h.OpeningErr}, nil
}

func stateOfBegun(h *Head, extent Extent) string {
	switch {
	case h.Foreign:
		return Foreign
	case h.Dead:
		return Dead
	case extent.Sealed:
		return Sealed
	case h.Parted:
		return Parted
	case h.End != nil:
		return Ended
	}
	return Active
}

// StateOf returns the state of a segment whose header or opening group has the error err.
func StateOf(err error) string {
	if errors.Is(err, segment.ErrVersion) {
		return Newer
	}
	if fileError(err) != nil {
		return Unreadable
	}
	return Damaged
}

// StartOfLast returns the LSN from which a reader gets the last n records of the log.
func (s *Survey) StartOfLast(n uint64) (segment.LSN, error) {
	for len(s.Live) > 0 {
		last, err := s.lastOf(s.Live[len(s.Live)-1])
		if !errors.Is(err, fs.ErrNotExist) || s.Single {
			return CountBack(last, n), err
		}
		s, err = s.Dir.Survey() // the writer has dropped that segment
		if err != nil {
			return 0, err
		}
	}
	return s.First, nil
}

func (s *Survey) lastOf(h *Head) (segment.LSN, error) {
	if h.End != nil {
		return h.End.Last, nil
	}
	status, err := s.Status(h)
	return status.Last, err
}

// CountBack returns the first of the n records that end with record last, and at least 1.
func CountBack(last segment.LSN, n uint64) segment.LSN {
	return max(last+1, segment.LSN(n)+1) - segment.LSN(n)
}
