package redo

import (
	"bytes"
	"cmp"
	"io"
	"slices"
	"time"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// lookEvery is how often a read-only log looks for new records.
const lookEvery = time.Millisecond

// overlay is a segment with the bytes that only the journal has.
type overlay struct {
	vfs.File
	journals *Journals
	view     *view
	path     string
	salt     uint64
}

func (f *overlay) Stat() (vfs.Info, error) {
	_, size := f.writes(0, 0)
	info, err := f.File.Stat()
	info.Size = max(info.Size, size)
	return info, err
}

// ReadAt reads the journal before the file. A checkpoint in between has written the file.
func (f *overlay) ReadAt(p []byte, off int64) (n int, err error) {
	end := off + int64(len(p))
	writes, size := f.writes(off, end)
	for {
		if n, err = f.File.ReadAt(p, off); err != nil && err != io.EOF {
			return 0, err // the bytes before the error lack the writes
		} else if !slices.ContainsFunc(writes, func(w pending) bool { return f.mayBeAhead(w, Extent{off, p[:n]}) }) {
			break
		}
		// A write that covers those bytes gets a record before it is acknowledged.
		time.Sleep(lookEvery)
		before := writes
		if writes, size = f.writes(off, end); slices.EqualFunc(before, writes, pending.equal) {
			break
		}
	}
	if known := int(min(size, end) - off); known > n {
		clear(p[n:known])
		n = known
		if n == len(p) {
			err = nil
		}
	}
	for _, w := range writes {
		copy(p[w.Off-off:], w.Data)
	}
	return n, err
}

// mayBeAhead reports whether the file has w, and other bytes in the place of its zeros. read is a part of the file.
func (f *overlay) mayBeAhead(w pending, read Extent) bool {
	if len(bytes.TrimRight(read.Within(w.last.End(), w.End()).Data, "\x00")) == 0 {
		return false
	}
	got := make([]byte, len(w.last.Data))
	_, err := f.File.ReadAt(got, w.last.Off)
	return err == nil && bytes.Equal(got, w.last.Data)
}

// pending is a part of an extent in the journal. The extent may end in zeros that mark the end of the
// segment. The owner writes its next group there.
type pending struct {
	Extent
	last Extent // the bytes before these zeros
}

func (w pending) equal(o pending) bool { return w.Off == o.Off && bytes.Equal(w.Data, o.Data) }

// writes returns copies of the writes from off to end that the journal has now, and where all writes end.
func (f *overlay) writes(off, end int64) (writes []pending, size int64) {
	j := f.journals
	j.mu.Lock()
	defer j.mu.Unlock()
	j.err = cmp.Or(j.err, f.view.refresh())
	for _, e := range f.view.writesTo(f.path, f.salt) {
		if part := e.Within(off, end); part.Data != nil {
			zeros := e.Off + int64(len(bytes.TrimRight(e.Data, "\x00")))
			last := e.Within(zeros-segment.GroupHeaderSize, zeros)
			writes = append(writes, pending{Extent{part.Off, slices.Clone(part.Data)}, Extent{zeros - int64(len(last.Data)), slices.Clone(last.Data)}})
		}
		size = max(size, e.End())
	}
	return writes, size
}
