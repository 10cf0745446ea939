package vfs

import (
	"errors"
	"io"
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
// A bad sector may take seconds to fail. So ReadAround tries a page that is bad as a whole only four times.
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
