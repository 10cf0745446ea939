package memfs

import (
	"cmp"
	"path/filepath"
	"slices"

	"github.com/tidemark/tidemark/internal/vfs"
)

// This file has more that a system may do with pages that it could not write: see [Crash.FailSync].

// RevertSync does to the file what a failed Sync does on systems that drop the pages: content and
// size are those of the last successful Sync. A [Handler] calls it to make a Sync fail. The error
// is fs.ErrNotExist if there is no such file.
func (c *Crash) RevertSync(name string) error {
	if err := c.FailSync(name); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	h := c.files[c.find(filepath.Clean(name))]
	if err := h.file(c).Truncate(h.sizes[0].bytes); err != nil { // no space, if the file must grow
		return err
	}
	h.sizes, h.snap = h.sizes[:1], nil
	for i := range h.dirty {
		h.setDurable(i, h.dirty[i].versions[0])
		h.restore(c, i)
	}
	return nil
}

// Evict drops pages that a failed Sync has left in the page cache. For each of them, pick returns
// which of n contents the disk has: 0 for the durable one, then the later ones, and last garbage,
// if the unit had no durable byte. Programs read that content from then on, and every crash leaves
// it. If pick returns a negative number, the page stays.
func (c *Crash) Evict(pick func(name string, off int64, n int) int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var files []*history
	for _, h := range c.files {
		files = append(files, h)
	}
	slices.SortFunc(files, func(a, b *history) int { return cmp.Compare(a.name, b.name) })
	for _, h := range files {
		var lost []int64
		for i, d := range h.dirty {
			if d.lost {
				lost = append(lost, i)
			}
		}
		slices.Sort(lost)
		for _, i := range lost {
			u := unitState{n: i, versions: h.dirty[i].versions, fresh: h.dirty[i].fresh}
			if n := pick(h.name, i*h.unit, u.picks()); n >= 0 {
				block := make([]byte, h.unit)
				u.fill(block, i*h.unit, n, c.stale)
				h.setDurable(i, block)
				h.restore(c, i)
			}
		}
	}
}

// Forget implements [vfs.File]. Bytes that a failed Sync has lost then read as the disk has them.
func (f *crashFile) Forget(off, end int64) {
	f.change(func(h *history, _ *uint64) {
		for i := off / h.unit; i*h.unit < end; i++ {
			if d := h.dirty[i]; d != nil && d.lost {
				h.setDurable(i, d.versions[0])
				h.restore(f.c, i)
			}
		}
	})
}

// restore makes programs read unit i as it is on the disk.
func (h *history) restore(c *Crash, i int64) {
	h.snap = nil
	delete(h.dirty, i)
	size := h.ino.size()
	if off := i * h.unit; off < size {
		block := make([]byte, min(h.unit, size-off))
		copy(block, h.durable[i])
		h.ino.mu.Lock()
		defer h.ino.mu.Unlock()
		h.ino.own()
		copy(h.ino.data[off:], block) // takes no space, since the size stays
	}
}

// file returns an open file whose changes the history does not note.
func (h *history) file(c *Crash) *memFile {
	return &memFile{fs: c.mem, ino: h.ino, name: h.name, mode: vfs.ReadWrite}
}
