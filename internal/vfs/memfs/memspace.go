package memfs

import (
	"errors"
	"sync"
	"syscall"

	"github.com/tidemark/tidemark/internal/vfs"
)

// This file counts the space that the files of a [Mem] take.

// disk is the space that the files of one Mem share.
type disk struct {
	copies copies
	paged  bool // see NewPaged

	mu    sync.Mutex
	limit int64
	used  int64

	// See [Mem.FreeLater].
	delay int
	calls int     // of reserve
	late  []freed // in the order of at
}

// freed is space that becomes free at call number at of reserve.
type freed struct {
	at    int
	bytes int64
}

// copies says when a write to a block goes to a new block, which takes space.
type copies uint8

const (
	never  copies = iota
	shared        // if a copy of the file shares it, as on XFS
	always        // as on btrfs, where Allocate reserves nothing either
)

// blockSize is the size in bytes of a block that a write copies.
const blockSize = 4 << 10

// SetLimit limits the sum of the sizes of all files to that many bytes. 0 is no limit. A file with
// several names counts once, and a file without a name counts until it is closed. Existing bytes
// stay, even if they are more. A WriteAt or Allocate beyond the limit does what fits and then fails
// with syscall.ENOSPC, for which [vfs.IsNoSpace] is true. A Truncate that grows a file does all or
// nothing.
func (m *Mem) SetLimit(bytes int64) {
	m.disk.mu.Lock()
	defer m.disk.mu.Unlock()
	m.disk.limit = bytes
}

// Used returns the sum of the sizes of all files, as SetLimit counts it.
func (m *Mem) Used() int64 {
	m.disk.mu.Lock()
	defer m.disk.mu.Unlock()
	return m.disk.used
}

// CopyOnWrite makes m and its later clones behave like btrfs: a write to existing bytes needs a
// free block, and Allocate reserves nothing. Call it before m is used.
func (m *Mem) CopyOnWrite() { m.disk.copies = always }

// Share makes all files share their blocks with a copy that does not count, as cp --reflink does.
// Then the first write to each block takes a new block. Call Share once before m is used, and then
// at any time.
func (m *Mem) Share() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.disk.copies == never {
		m.disk.copies = shared
	}
	for _, dir := range m.dirs {
		for _, ino := range dir {
			if ino != nil {
				ino.mu.Lock()
				ino.blocks.lent, ino.blocks.own = ino.blocks.held, nil
				ino.mu.Unlock()
			}
		}
	}
}

// FreeLater delays when the space of a removed file or of a copied block becomes free, as on file
// systems that free it in the background. That many calls that need space do not get it. The next
// one does.
func (m *Mem) FreeLater(calls int) {
	m.disk.mu.Lock()
	defer m.disk.mu.Unlock()
	m.disk.delay = calls
}

// reserve takes n bytes, or as many as are free, and returns how many.
func (d *disk) reserve(n int64) int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.calls++
	for len(d.late) > 0 && d.late[0].at <= d.calls {
		d.used -= d.late[0].bytes
		d.late = d.late[1:]
	}
	if d.limit > 0 {
		n = max(0, min(n, d.limit-d.used))
	}
	d.used += n
	return n
}

func (d *disk) release(n int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.used -= n
}

// releaseLater is release with the delay of [Mem.FreeLater].
func (d *disk) releaseLater(n int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.delay == 0 {
		d.used -= n
		return
	}
	d.late = append(d.late, freed{d.calls + d.delay + 1, n})
}

// blocks is the space that a file takes.
type blocks struct {
	held  int64          // bytes [0, held) have space; the others are a hole
	lent  int64          // a copy shares bytes [0, lent), except for the blocks in own
	own   map[int64]bool // numbers of blocks that were written to since
	spare int64          // bytes: see [vfs.File.Spare]
}

// space finds space for a write from off to end. It grows the data as extend does, and takes new
// blocks if blocks are copied. It returns where the space ends.
func (ino *inode) space(off, end int64) int64 {
	b, held := &ino.blocks, ino.blocks.held
	end = ino.extend(off, end)
	for at := off / blockSize * blockSize; ino.disk.copies != never && at < min(end, held); at += blockSize {
		alone := at >= b.lent || b.own[at/blockSize]
		if alone && ino.disk.copies != always {
			continue
		}
		got := ino.disk.reserve(blockSize)
		switch {
		case got < blockSize:
			ino.disk.release(got)
			return max(off, at)
		case alone: // the old block is free again
			ino.disk.releaseLater(got)
		case b.own == nil:
			b.own = map[int64]bool{}
			fallthrough
		default:
			b.own[at/blockSize] = true
		}
	}
	return end
}

// extend grows the data to end, or as far as there is space. If that is not beyond off, the data
// does not grow. extend returns end, or the size if that is less.
func (ino *inode) extend(off, end int64) int64 {
	b := &ino.blocks
	if end <= b.held {
		return end
	}
	got := ino.disk.reserve(end - b.held)
	if end = b.held + got; end <= off {
		ino.disk.release(got)
		return b.held
	}
	b.held = end
	ino.grow(end)
	return end
}

// grow makes the data at least size bytes long. The new bytes are a hole.
func (ino *inode) grow(size int64) {
	if size > ino.length() {
		ino.resize(size)
	}
}

// cut shrinks the data to size, and clears the bytes after it.
func (ino *inode) cut(size int64) {
	ino.disk.release(ino.free(size))
	ino.clearFrom(size)
	ino.resize(size)
}

// free makes all bytes from off on a hole. It returns how much space becomes free, which does not
// include blocks that a copy shares.
func (ino *inode) free(off int64) (bytes int64) {
	b := &ino.blocks
	for at := off / blockSize * blockSize; at < b.lent; at += blockSize {
		if !b.own[at/blockSize] {
			bytes -= min(at+blockSize, b.lent) - max(at, off) // a copy still has the block
		}
	}
	if off < b.held {
		bytes += b.held - off
		b.held, b.lent = off, min(b.lent, off)
	}
	return bytes
}

// keepSpare implements [vfs.File.Spare].
func (ino *inode) keepSpare(size int64) error {
	if ino.disk.copies == never {
		return errors.ErrUnsupported
	}
	b := &ino.blocks
	ino.disk.release(b.spare)
	if b.spare = ino.disk.reserve(size); b.spare < size {
		ino.disk.release(b.spare)
		b.spare = 0
		return syscall.ENOSPC
	}
	return nil
}

// space answers [vfs.SpaceOf].
func (m *Mem) space(string) (vfs.Space, error) {
	m.disk.mu.Lock()
	defer m.disk.mu.Unlock()
	if m.disk.limit == 0 {
		return vfs.Space{}, errors.ErrUnsupported
	}
	return vfs.Space{Free: max(0, m.disk.limit-m.disk.used), Total: m.disk.limit}, nil
}
