package vfs

import (
	"cmp"
	"errors"
	"io"
	"slices"
	"sync"
	"syscall"
)

// This file reads around the bytes that a disk cannot read.

// IsUnreadable reports whether a read has failed because of the disk, as at a bad sector.
func IsUnreadable(err error) bool {
	for _, errno := range unreadable {
		if errors.Is(err, errno) {
			return true
		}
	}
	return errors.Is(err, syscall.EIO)
}

// Hole is the bytes of a file in [Off, End), which cannot be read.
type Hole struct {
	Off, End int64
	Err      error // of the first read that has failed there
}

// Zeroed is a file that returns zeros, and no error, for the bytes that the disk cannot read.
type Zeroed interface{ Holes() []Hole }

// A kernel fails whole pages, and a disk whole sectors. In bytes.
const (
	holePage   = 4 << 10
	holeSector = 512
)

// ReadAround is r.ReadAt, and gives zeros for the bytes that the disk cannot read. It returns those as holes, in
// order. err is io.EOF, or an error for which [IsUnreadable] is false. p should end within the file, since
// a hole hides the end of the file too.
//
// A bad sector may take seconds to fail. So ReadAround calls r only four times for a page that is bad as a whole.
func ReadAround(r io.ReaderAt, p []byte, off int64) (n int, holes []Hole, err error) {
	return (&around{file: r}).read(p, off)
}

// ReadUpToHole is [ReadAround], and ends at the first hole. It returns the bytes before that, and the error of the hole.
func ReadUpToHole(r io.ReaderAt, p []byte, off int64) (n int, err error) {
	n, holes, err := (&around{file: r, stops: true}).read(p, off)
	if len(holes) > 0 {
		return int(holes[0].Off - off), holes[0].Err
	}
	return n, err
}

// Holes notes the holes of one file, for a scan that treats them as zeros. The zero value has none. It is safe
// for concurrent use.
type Holes struct {
	mu   sync.Mutex
	list []Hole
}

// mostLost is after how many unreadable bytes a scan gives up, since the whole disk may be gone.
const mostLost = 16 << 20

// Around returns a reader of r that is [ReadAround], and notes the holes in h.
func (h *Holes) Around(r io.ReaderAt) io.ReaderAt { return holed{r, h} }

// First returns the first hole that has a byte of [off, end).
func (h *Holes) First(off, end int64) (first Hole, ok bool) {
	for _, hole := range h.All() {
		if max(hole.Off, off) < min(hole.End, end) {
			return hole, true
		}
	}
	return Hole{}, false
}

// All returns the holes in order. They do not touch each other.
func (h *Holes) All() []Hole {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.list)
}

// add returns an error if the file has too many holes.
func (h *Holes) add(found []Hole) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	all := slices.Concat(h.list, found)
	slices.SortFunc(all, func(a, b Hole) int { return cmp.Compare(a.Off, b.Off) })
	h.list = nil
	var lost int64
	for _, hole := range all {
		if last := len(h.list) - 1; last >= 0 && hole.Off <= h.list[last].End {
			lost += max(0, hole.End-h.list[last].End)
			h.list[last].End = max(h.list[last].End, hole.End)
		} else {
			lost += hole.End - hole.Off
			h.list = append(h.list, hole)
		}
	}
	if lost > mostLost {
		return found[0].Err
	}
	return nil
}

type holed struct {
	file  io.ReaderAt
	holes *Holes
}

func (r holed) ReadAt(p []byte, off int64) (int, error) {
	n, found, err := ReadAround(r.file, p, off)
	if len(found) == 0 {
		return n, err
	}
	if tooMany := r.holes.add(found); tooMany != nil {
		return 0, tooMany
	}
	return n, err
}

type around struct {
	file  io.ReaderAt
	stops bool // at the first hole
	holes []Hole
}

func (a *around) read(p []byte, off int64) (int, []Hole, error) {
	n, err := a.file.ReadAt(p, off)
	if err == nil || !IsUnreadable(err) {
		return n, nil, err
	}
	for err = nil; err == nil && n < len(p) && (!a.stops || a.holes == nil); {
		at := off + int64(n)
		page := p[n:min(len(p), n+holePage-int(at%holePage))]
		var got int
		got, err = a.file.ReadAt(page, at)
		if IsUnreadable(err) {
			got, err = a.halve(page, at, holePage, err)
		}
		n += got
	}
	return n, a.holes, err
}

// halve reads what it can of p, whose read has failed with cause. p lies within an aligned block of size bytes.
func (a *around) halve(p []byte, off, size int64, cause error) (int, error) {
	if size == holeSector {
		return a.lose(p, off, cause)
	}
	size /= 2
	middle := size - off%size
	if middle >= int64(len(p)) {
		return a.halve(p, off, size, cause)
	}
	left, right := p[:middle], p[middle:]
	n, leftErr := a.file.ReadAt(left, off)
	if leftErr != nil && !IsUnreadable(leftErr) {
		return n, leftErr
	}
	m, rightErr := a.file.ReadAt(right, off+middle)
	switch {
	case leftErr != nil && IsUnreadable(rightErr):
		return a.lose(p, off, cause)
	case leftErr != nil:
		if n, leftErr = a.halve(left, off, size, leftErr); leftErr != nil {
			return n, leftErr
		}
	case IsUnreadable(rightErr):
		m, rightErr = a.halve(right, off+middle, size, rightErr)
	}
	return n + m, rightErr
}

// lose makes p a hole.
func (a *around) lose(p []byte, off int64, cause error) (int, error) {
	clear(p)
	end := off + int64(len(p))
	if last := len(a.holes) - 1; last >= 0 && a.holes[last].End == off {
		a.holes[last].End = end
	} else {
		a.holes = append(a.holes, Hole{off, end, cause})
	}
	return len(p), nil
}
