package segment

import (
	"io"
	"slices"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment/internal/readahead"
)

// This file reads the bytes that a Scanner verifies.

// A scan reads scanChunk bytes at first, then growth times as many each time, up to maxChunk.
// Callers that may need little begin with less: see [Scanner.SetFirstChunk].
const (
	scanChunk = 256 << 10
	maxChunk  = 1 << 20
	growth    = 4

	againChunk = 4 << 10 // the first read of Again: the bytes may be the same as before
)

// SetChunk makes the scan read n bytes at a time.
func (s *Scanner) SetChunk(n int64) { s.chunk, s.most = n, n }

// SetFirstChunk makes the scan read n bytes at first, and then more each time.
func (s *Scanner) SetFirstChunk(n int64) { s.chunk = n }

// NextChunk returns how many bytes the scan reads next, if there are so many.
func (s *Scanner) NextChunk() int64 { return s.chunk }

// BufferEnd returns the LSN of the first record that Next cannot reach without a read. It verifies the records before it.
func (s *Scanner) BufferEnd() LSN {
	trial := *s
	trial.limit = min(s.limit, s.bufOff+int64(len(s.buf)))
	for trial.Next() != StepEnd {
	}
	return trial.next
}

// window returns the n bytes at off. If it cannot read them, it ends the scan and returns nil.
// off+n is at most the limit.
func (s *Scanner) window(off, n int64) []byte {
	at := off - s.bufOff
	if have := int64(len(s.buf)); at >= 0 && at+n <= have {
		return s.buf[at:][:n]
	}
	if bad := s.hole; bad != nil && off <= bad.Offset && bad.Offset < off+n { // a second try may take seconds
		s.end(Stop{Kind: StopRead, Off: off, Err: bad})
		return nil
	}
	err := s.fill(off, n)
	if int64(len(s.buf)) < n && vfs.IsUnreadable(err) {
		err = s.fillUpToHole(off, n)
	}
	if int64(len(s.buf)) >= n {
		return s.buf[:n]
	}
	if err == nil || err == io.EOF {
		s.invalid(off, "the file is shorter than it was", 0, 0)
	} else {
		s.end(Stop{Kind: StopRead, Off: off, Err: err})
	}
	return nil
}

// fill makes the window begin at off, and tries to give it at least n bytes.
func (s *Scanner) fill(off, n int64) (err error) {
	var kept []byte
	if at := off - s.bufOff; at >= 0 && at <= int64(len(s.buf)) {
		kept = s.buf[at:]
	} else { // the scan has skipped bytes, and may do so again
		s.chunk = min(s.chunk, scanChunk)
	}
	s.bufOff = off
	from := off + int64(len(kept))
	if n > readahead.Room { // more large frames may follow, and each would waste the pieces
		s.aheadFrom = off + n + 4*readahead.Reach
	}
	if f, ok := s.file.ReaderAt.(readahead.File); ok && s.readsAhead(off) {
		if s.ahead == nil {
			s.ahead = readahead.New()
		}
		s.buf, err = s.ahead.Next(f, kept, from, s.limit)
		return err
	}
	want := min(max(n, s.chunk), s.limit-off)
	s.chunk = min(growth*s.chunk, s.most)
	if int64(cap(s.own)) < want {
		s.own = make([]byte, want)
	}
	copy(s.own[:want], kept)
	got, err := s.file.ReadAt(s.own[len(kept):want], from)
	s.buf = s.own[:len(kept)+got]
	return err
}

// fillUpToHole is fill after a read error, which may be of bytes that the scan does not need.
func (s *Scanner) fillUpToHole(off, n int64) error {
	want := min(max(n, scanChunk), s.limit-off)
	s.own = slices.Grow(s.own[:0], int(want))
	got, err := vfs.ReadUpToHole(s.file, s.own[:want], off)
	s.buf = s.own[:got]
	if !vfs.IsUnreadable(err) {
		return err
	}
	s.hole = &UnreadableError{Path: s.file.Path, Offset: off + int64(got), Err: err}
	return s.hole
}

// readsAhead reports whether the scan is long enough at off to read ahead.
func (s *Scanner) readsAhead(off int64) bool {
	return s.chunk == maxChunk && off >= s.aheadFrom && (s.ahead != nil || s.limit-off >= 2*readahead.Reach)
}
