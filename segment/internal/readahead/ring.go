// Package readahead lets an idle processor read the next pieces of a file during a long scan.
package readahead

import (
	"io"

	"github.com/tidemark/tidemark/internal/spin"
)

// Sizes in bytes.
const (
	Piece = 256 << 10           // of one read
	Room  = 32 << 10            // before each piece, for the end of the previous one
	Reach = (depth + 1) * Piece // a Ring reads no further than this from its caller's offset
)

// depth is how many pieces a Ring reads ahead.
const depth = 3

// A helper that takes turns with the caller on one processor only costs time. So if the two have not
// worked at the same time for patience pieces, the caller reads the next rest pieces alone.
const (
	patience = 6
	rest     = 96
)

// File is a file that another goroutine may still read after the scan has ended. Its owner must
// wait for such a read before it closes or reuses the file.
type File interface {
	io.ReaderAt
	AllowsLateReads()
}

// Ring reads a file in pieces, for one caller at a time.
//
// A helper goroutine reads the wanted pieces, and ends when there are none. So a Ring needs no Close.
// The caller never waits for a read of the helper: it reads a late piece itself. So a scan is no
// slower if the helper gets no processor.
type Ring struct {
	current []byte // the caller has it until its next call
	helper  func() // help; a go statement with a method would allocate

	mu struct {
		spin.Mutex
		slots   [depth]slot
		helping bool
		helped  bool // the helper has read a piece since the last call of Next
		alone   int  // calls of Next since one has found the helper at work
	}
}

// slot has a piece that is wanted, being read, or done.
type slot struct {
	file File // nil: nobody wants the piece
	off  int64

	reading bool // a goroutine fills buf. The slot takes no other piece meanwhile
	done    bool
	buf     []byte
	size    int // with done: bytes that were read
	err     error
}

// New returns a Ring, with all its memory.
func New() *Ring {
	r := &Ring{current: make([]byte, Room+Piece)}
	r.helper = r.help
	for i := range r.mu.slots {
		r.mu.slots[i].buf = make([]byte, Room+Piece)
	}
	return r
}

// Next returns kept, followed by the piece of f at off. The error is that of the read. kept has at most
// Room bytes, and may be a part of the last result. The result is valid until the next call of Next.
//
// The Ring reads nothing at or after limit. If the file or its bytes have changed, call Forget first.
func (r *Ring) Next(f File, kept []byte, off, limit int64) ([]byte, error) {
	start := Room - len(kept)
	var size int
	var err error

	r.mu.Lock()
	end := min(limit, off+r.reach())
	s := r.find(off)
	for s != nil && s.reading && r.readOne() { // the caller is faster than the helper, so they share the reads
	}
	ready := s != nil && s.done && s.err == nil // the cause of an old error may be gone
	if ready {
		r.current, s.buf = s.buf, r.current
		size = s.size
	}
	copy(r.current[start:], kept) // before the helper can get the buffer of kept
	needsHelper := r.wantAfter(f, off, end) && !r.mu.helping
	r.mu.helping = r.mu.helping || needsHelper
	r.mu.Unlock()

	if needsHelper {
		go r.helper()
	}
	if !ready {
		size, err = f.ReadAt(r.current[Room:][:min(Piece, limit-off)], off)
	}
	return r.current[start : Room+size], err
}

// Forget drops all pieces, also one that is being read. r may be nil.
func (r *Ring) Forget() {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range r.mu.slots {
		r.mu.slots[i].file = nil
	}
}

// reach counts a call of Next, and returns how many bytes to read from its offset on. Requires mu.
func (r *Ring) reach() int64 {
	r.mu.alone = (r.mu.alone + 1) % (patience + rest)
	if r.mu.helping && r.mu.helped {
		r.mu.alone = 0
	}
	r.mu.helped = false
	if r.mu.alone >= patience {
		return Piece
	}
	return Reach
}

// find returns the slot with the piece at off, or nil. Requires mu.
func (r *Ring) find(off int64) *slot {
	for i := range r.mu.slots {
		if s := &r.mu.slots[i]; s.file != nil && s.off == off {
			return s
		}
	}
	return nil
}

// wantAfter drops the pieces up to the one at off, and asks for the next ones before end. It reports
// whether it has asked for any. Requires mu.
func (r *Ring) wantAfter(f File, off, end int64) (asked bool) {
	next := off + Piece
	for i := range r.mu.slots {
		s := &r.mu.slots[i]
		if s.off <= off {
			s.file = nil
		}
		for r.find(next) != nil {
			next += Piece
		}
		if s.file == nil && !s.reading && next+Piece <= end {
			*s = slot{file: f, off: next, buf: s.buf}
			asked = true
		}
	}
	return asked
}

func (r *Ring) help() {
	r.mu.Lock()
	for r.readOne() {
		r.mu.helped = true
	}
	r.mu.helping = false
	r.mu.Unlock()
}

// readOne reads the first wanted piece, and reports whether there was one. Requires mu, and releases
// it meanwhile.
func (r *Ring) readOne() bool {
	var first *slot
	for i := range r.mu.slots {
		s := &r.mu.slots[i]
		if s.file != nil && !s.reading && !s.done && (first == nil || s.off < first.off) {
			first = s
		}
	}
	if first == nil {
		return false
	}
	first.reading = true
	f, buf, off := first.file, first.buf, first.off
	r.mu.Unlock()
	size, err := f.ReadAt(buf[Room:], off)
	r.mu.Lock()
	first.size, first.err = size, err
	first.reading = false
	first.done = true
	return true
}
