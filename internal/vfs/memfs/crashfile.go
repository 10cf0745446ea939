package memfs

import (
	"bytes"
	"maps"
	"slices"
	"sync"
)

// crashFile is an open file of a Crash.
type crashFile struct {
	*memFile
	c *Crash
}

// WriteAt implements [vfs.File].
func (f *crashFile) WriteAt(p []byte, off int64) (n int, err error) {
	f.change(func(h *history, seq *uint64) {
		n, err = f.memFile.WriteAt(p, off)
		h.reach = max(h.reach, off+int64(n))
		h.noteGrowth(seq)
		h.noteData(off, off+int64(n), true, seq)
	})
	return n, err
}

// Allocate implements [vfs.File].
func (f *crashFile) Allocate(size int64) (err error) {
	f.change(func(h *history, seq *uint64) {
		err = f.memFile.Allocate(size)
		h.noteGrowth(seq)
	})
	return err
}

// Zero implements [vfs.File].
func (f *crashFile) Zero(off, end int64) (bool, error) {
	if !f.fs.zeros {
		return false, nil
	}
	_, err := f.WriteAt(make([]byte, end-off), off)
	return true, err
}

// Clear implements [vfs.File].
func (f *crashFile) Clear(off int64) (err error) {
	f.change(func(h *history, seq *uint64) {
		err = f.memFile.Clear(off)
		h.noteData(off, h.size(), false, seq)
	})
	return err
}

// Truncate implements [vfs.File].
func (f *crashFile) Truncate(size int64) (err error) {
	f.change(func(h *history, seq *uint64) {
		old := h.size()
		err = f.memFile.Truncate(size)
		h.noteSize(fileSize{bytes: h.ino.size()}, seq)
		h.noteData(h.size(), old, false, seq)
	})
	return err
}

// Sync implements [vfs.File].
func (f *crashFile) Sync() (err error) {
	f.change(func(h *history, _ *uint64) {
		if err = f.memFile.Sync(); err == nil {
			h.sync()
			f.c.keepNamesOf(f.ino)
		}
	})
	return err
}

// change calls fn with the history of the file. If no crash can leave the file any more, fn gets a
// history that nobody uses.
func (f *crashFile) change(fn func(h *history, seq *uint64)) {
	f.c.mu.Lock()
	defer f.c.mu.Unlock()
	h := f.c.files[f.ino]
	if h == nil {
		h = &history{ino: f.ino, unit: f.c.unit, dirty: map[int64]*dirty{}, sizes: []fileSize{{}}}
	}
	h.snap = nil
	fn(h, &f.c.seq)
}

// history has the contents and sizes of a file since its last Sync. Contents of units never change
// once they are here. If one is shorter than a unit, the rest is zeros.
type history struct {
	ino  *inode
	unit int64
	name string // the path, or the last one that it had

	durable [][]byte         // by number of the unit; units beyond it are zeros
	dirty   map[int64]*dirty // units that were changed since, or lost by a failed Sync
	sizes   []fileSize       // the durable one, then the later ones
	sizeSeq uint64           // of sizes[1]
	reach   int64            // highest end of a write since the last Sync, successful or not

	// A Sync has failed after a write had grown the file. The disk may have an older size until
	// a write reaches the end again, or another call sets the size.
	sizeLost bool

	freed []byte // the content when the file last lost a name

	snap   *snapshot // of the present state, or nil
	shared bool      // a snapshot uses durable too
}

// dirty is a unit that is not durable. States share the slice versions, which only grows.
type dirty struct {
	seq      uint64
	versions [][]byte // the durable one, then the later ones
	fresh    bool     // it had no durable byte, so a crash may leave garbage
	lost     bool     // a Sync has failed; see Crash.FailSync
}

// newHistory returns the history of a durable file. Its data must be shared or empty, so that
// nobody changes it.
func newHistory(name string, ino *inode, unit int64) *history {
	data := ino.data
	h := &history{
		ino: ino, unit: unit, name: name,
		dirty: map[int64]*dirty{}, sizes: []fileSize{{bytes: int64(len(data))}},
		durable: slices.Collect(slices.Chunk(data, int(unit))),
	}
	return h
}

// noteData adds the present content of the units from off to end. If write is false, the bytes were
// cut, and units that were zeros have not changed.
func (h *history) noteData(off, end int64, write bool, seq *uint64) {
	if off >= end {
		return
	}
	h.ino.mu.RLock()
	defer h.ino.mu.RUnlock()
	size := int64(len(h.ino.data))
	for i := off / h.unit; i*h.unit < end; i++ {
		from := min(i*h.unit, size)
		now := h.ino.data[from:min(from+h.unit, size)]
		d := h.dirty[i]
		fresh := i*h.unit >= h.sizes[0].bytes
		last := h.last(i)
		same := equal(last, now)
		if d == nil && same && (!fresh || !write) {
			continue
		}
		if d == nil {
			*seq++
			d = &dirty{seq: *seq, versions: [][]byte{last}, fresh: fresh}
			h.dirty[i] = d
		}
		d.lost = false
		if !same {
			d.versions = append(d.versions, bytes.Clone(now))
		}
	}
}

// last returns the newest content of unit i in the history.
func (h *history) last(i int64) []byte {
	if d := h.dirty[i]; d != nil {
		return d.versions[len(d.versions)-1]
	}
	if i < int64(len(h.durable)) {
		return h.durable[i]
	}
	return nil
}

// sync makes the newest size and contents durable, except for those that a failed Sync has lost.
func (h *history) sync() {
	h.syncSize()
	for i, d := range h.dirty {
		if !d.lost {
			h.setDurable(i, h.last(i))
		}
	}
	maps.DeleteFunc(h.dirty, func(_ int64, d *dirty) bool { return !d.lost })
}

// fail does what a failed Sync does.
func (h *history) fail() {
	for _, d := range h.dirty {
		d.lost = true
	}
	h.sizeLost = h.sizeLost || len(h.sizes) > 1 && h.reach >= h.size()
	h.reach, h.snap = 0, nil
}

// setDurable sets the durable content of unit i.
func (h *history) setDurable(i int64, content []byte) {
	if h.shared {
		h.durable, h.shared = slices.Clone(h.durable), false
	}
	for i >= int64(len(h.durable)) {
		h.durable = append(h.durable, nil)
	}
	h.durable[i] = content
}

// equal compares two contents of a unit.
func equal(a, b []byte) bool {
	if len(a) > len(b) {
		a, b = b, a
	}
	return bytes.Equal(a, b[:len(a)]) && bytes.Equal(b[len(a):], zeros[:len(b)-len(a)])
}

// snapshot is a copy of a history. It does not change.
type snapshot struct {
	unit    int64
	name    string
	durable [][]byte
	units   []unitState // in no order
	sizes   []fileSize
	sizeSeq uint64

	once sync.Once
	base []byte // the durable content, with zeros up to the largest size
	sum  uint64 // hash of base
}

// unitState is a unit that is not durable.
type unitState struct {
	n        int64 // its number
	seq      uint64
	versions [][]byte
	fresh    bool
}

// picks returns how many contents the unit may have.
func (u *unitState) picks() int {
	if u.fresh {
		return len(u.versions) + 1
	}
	return len(u.versions)
}

func (h *history) snapshot() *snapshot {
	if h.snap != nil {
		return h.snap
	}
	h.shared = true
	h.snap = &snapshot{
		unit: h.unit, name: h.name, durable: h.durable,
		sizes: slices.Clip(h.sizes), sizeSeq: h.sizeSeq,
	}
	for i, d := range h.dirty {
		h.snap.units = append(h.snap.units, unitState{i, d.seq, slices.Clip(d.versions), d.fresh})
	}
	return h.snap
}

// content returns the durable content at the largest size, and its hash.
func (s *snapshot) content() ([]byte, uint64) {
	s.once.Do(func() {
		s.base = make([]byte, largest(s.sizes))
		for i, p := range s.durable {
			if off := int64(i) * s.unit; off < int64(len(s.base)) {
				copy(s.base[off:], p)
			}
		}
		s.sum = hash(0, s.base)
	})
	return s.base, s.sum
}

// zeros is as long as the largest unit. It is never written to.
var zeros [64 << 10]byte
