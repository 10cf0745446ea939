package memfs

// This file has the two ways in which an inode keeps its bytes. The simulation of crashes needs one slice for each file.
// A program that keeps a log in memory must not pay for the space that the log only reserves, so its files have pages.

// NewPaged returns a Mem whose files take memory only for the bytes that were written. Its clones have slices.
func NewPaged() *Mem {
	m := NewMem()
	m.disk.paged = true
	return m
}

// pageSize is the most bytes of a page.
const pageSize = 32 << 10

// pages is the content of a file. Bytes that no page has are zeros.
type pages struct {
	size int64
	at   map[int64][]byte // by the offset, a multiple of pageSize. A page may be shorter
}

// read fills p from off, which is at least len(p) bytes before the end.
func (s *pages) read(p []byte, off int64) {
	for len(p) > 0 {
		skip := off % pageSize
		piece := p[:min(int64(len(p)), pageSize-skip)]
		page := s.at[off-skip]
		n := copy(piece, page[min(skip, int64(len(page))):])
		clear(piece[n:])
		p = p[len(piece):]
		off += int64(len(piece))
	}
}

// write copies p to off, which is at least len(p) bytes before the end.
func (s *pages) write(p []byte, off int64) {
	if s.at == nil {
		s.at = map[int64][]byte{}
	}
	for len(p) > 0 {
		skip := off % pageSize
		start := off - skip
		page := s.at[start]
		if lacks := min(pageSize, s.size-start) - int64(len(page)); lacks > 0 {
			page = append(page, make([]byte, lacks)...)
			s.at[start] = page
		}
		n := copy(page[skip:], p)
		p = p[n:]
		off += int64(n)
	}
}

// clearFrom drops all bytes from off on. The size stays.
func (s *pages) clearFrom(off int64) {
	for start, page := range s.at {
		switch {
		case start >= off:
			delete(s.at, start)
		case start+int64(len(page)) > off:
			s.at[start] = page[:off-start]
		}
	}
}

// The following methods hide which of the two ways an inode uses. They require mu.

func (ino *inode) length() int64 {
	if ino.disk.paged {
		return ino.pages.size
	}
	return int64(len(ino.data))
}

// read fills p from off, which is at least len(p) bytes before the end.
func (ino *inode) read(p []byte, off int64) {
	if ino.disk.paged {
		ino.pages.read(p, off)
	} else {
		copy(p, ino.data[off:])
	}
}

// write copies p to off, which is at least len(p) bytes before the end.
func (ino *inode) write(p []byte, off int64) {
	if ino.disk.paged {
		ino.pages.write(p, off)
	} else {
		copy(ino.data[off:], p)
	}
}

// clearFrom sets the bytes from off, which is before the end, to zero.
func (ino *inode) clearFrom(off int64) {
	if ino.disk.paged {
		ino.pages.clearFrom(off)
	} else {
		clear(ino.data[off:])
	}
}

// resize sets the size. Bytes that it cuts must be zeros.
func (ino *inode) resize(size int64) {
	switch {
	case ino.disk.paged:
		ino.pages.size = size
	case size == 0:
		ino.data = nil
	case size <= int64(cap(ino.data)):
		ino.data = ino.data[:size]
	default:
		grown := max(size, int64(cap(ino.data))*3/2, 1024)
		data := make([]byte, size, min(grown, maxFileSize))
		copy(data, ino.data)
		ino.data = data
	}
}

// flat returns the content as one slice, which the caller must not change.
func (ino *inode) flat() []byte {
	if !ino.disk.paged {
		return ino.data
	}
	data := make([]byte, ino.pages.size)
	ino.pages.read(data, 0)
	return data
}
