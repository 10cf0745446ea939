package recovery

import (
	"io"

	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/segment"
)

// This file finds a flipped bit in the parts that a log keeps twice, for [FindRepairs].

// findHeaderFlip looks for one flipped bit in a segment's header of which no copy is valid. The error is that of r.
func findHeaderFlip(r io.ReaderAt) (flip segment.Flip, ok bool, err error) {
	return findCopyFlip(r, segment.HeaderSize/2, func(b []byte, _ int64) bool {
		_, err := segment.DecodeHeader(b, "")
		return err == nil
	})
}

// findFrontFlip does the same for the slots of FRONT.
func findFrontFlip(r io.ReaderAt) (flip segment.Flip, ok bool, err error) {
	return findCopyFlip(r, frontfile.Size/2, frontfile.IsValidSlot)
}

// findCopyFlip returns the first bit that makes a damaged copy valid. r begins with two copies of size bytes each.
func findCopyFlip(r io.ReaderAt, size int64, isValid func(b []byte, off int64) bool) (flip segment.Flip, ok bool, err error) {
	buf := make([]byte, 2*size)
	n, err := r.ReadAt(buf, 0)
	if err != nil && err != io.EOF {
		return segment.Flip{}, false, err
	}
	for off := int64(0); off+size <= int64(n); off += size {
		b := buf[off : off+size]
		if isValid(b, off) {
			continue
		}
		for bit := range 8 * size {
			at, mask := bit/8, byte(1)<<(bit%8)
			b[at] ^= mask
			if isValid(b, off) {
				return segment.Flip{Off: off + at, Mask: mask}, true, nil
			}
			b[at] ^= mask
		}
	}
	return segment.Flip{}, false, nil
}
