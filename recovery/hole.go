package recovery

import (
	"io"
	"slices"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// holeReader reads a file, and zeros where the disk cannot.
type holeReader struct {
	file  io.ReaderAt
	path  string
	holes []vfs.Hole // in any order; they may overlap
}

func newHoleReader(file io.ReaderAt, path string) *holeReader {
	h := &holeReader{file: file, path: path}
	if zeroed, ok := file.(vfs.Zeroed); ok {
		h.holes = slices.Clone(zeroed.Holes())
	}
	return h
}

// ReadAt implements [io.ReaderAt].
func (h *holeReader) ReadAt(p []byte, off int64) (int, error) {
	n, holes, err := vfs.ReadAround(h.file, p, off)
	h.holes = append(h.holes, holes...)
	return n, err
}

// errorIn returns the error of the first byte in [off, end) that is known to be unreadable, or nil.
func (h *holeReader) errorIn(off, end int64) error {
	var first error
	for _, hole := range h.holes {
		if at := max(off, hole.Off); at < min(end, hole.End) {
			first = &segment.UnreadableError{Path: h.path, Offset: at, Err: hole.Err}
			end = at
		}
	}
	return first
}
