package segment

import (
	"encoding/binary"
	"io"
	"slices"
)

// Claims describes the bytes of a segment from X on. Section 7. In a reused file, bytes after the
// rest count only if the header of a group verifies there.
type Claims struct {
	Durable int64  // the highest watermark of any header that verifies; 0: none does
	At      int64  // offset of the header that claims Durable
	Headers int    // headers that verify
	Sealed  bool   // one of them is a seal
	Last    LSN    // the highest LSN of their records; 0: they have none
	Zero    bool   // every byte is zero
	First   int64  // offset of the first byte that is not zero; 0 if there is none
	Used    int64  // offset after the last byte that is not zero; off if there is none
	Newer   string // a part of one of them that this version does not know, such as "group kind 5"
}

// sector is the unit that a disk writes whole or not at all.
const sector = 512

// Claims looks for the header of a group at every multiple of 8 in [off, size) of f, and follows no
// length on the way. A header counts if it verifies, even if its frames do not. Claims ends the
// scan of s and uses its memory. Its error is that of the file.
func (s *Scanner) Claims(f *File, off, size int64) (Claims, error) {
	c, start, h := Claims{Zero: true, Used: off}, off, f.Header
	s.Start(f, HeaderSize)
	s.own = slices.Grow(s.own[:0], int(max(0, min(scanChunk, size-off))))
	buf := s.own[:max(0, min(scanChunk, size-off))]
	rest := h.restEnd(off, size)
	for off < size {
		n, err := f.ReadAt(buf[:min(int64(len(buf)), size-off)], off)
		if err != nil && err != io.EOF {
			return c, readError(f.Path, off+int64(n), err)
		}
		end := off + int64(n)
		next := (end - GroupHeaderSize) / sector * sector // a header may begin in the last 63 bytes
		last := end >= size || next <= off
		if last {
			next = end
		}
		c.findIn(buf[:n], h, off, next)
		c.findUsed(buf[:max(0, min(int64(n), rest-off))], off)
		if last {
			break
		}
		off = next
	}
	c.Used = max(start, min(c.Used, size))
	return c, nil
}

// findIn looks for headers that begin before end in b, the bytes at off.
func (c *Claims) findIn(b []byte, h Header, off, end int64) {
	for i := 0; i+GroupHeaderSize <= len(b) && off+int64(i) < end; i += 8 {
		if binary.LittleEndian.Uint16(b[i+grpMagic:]) != groupMagic {
			continue
		}
		at := off + int64(i)
		g := decodeGroup(b[i:])
		if groupSum(b[i:], h.Salt, at) != g.Sum {
			continue
		}
		c.Headers++
		if h.Reused() {
			c.use(at, at+g.Length)
		}
		c.Sealed = c.Sealed || g.Kind == KindSeal
		if what := newerGroup(g); what != "" {
			c.Newer = what
		}
		if g.Durable > c.Durable {
			c.Durable, c.At = g.Durable, at
		}
		if g.Base > 0 {
			c.Last = max(c.Last, g.End()-1)
		}
	}
}

// findUsed notes where the bytes b at off are not zero.
func (c *Claims) findUsed(b []byte, off int64) {
	for len(b) > 0 {
		n := min(len(b), sector-int(off%sector))
		if !allZero(b[:n]) {
			first, last := 0, n
			for b[first] == 0 {
				first++
			}
			for b[last-1] == 0 {
				last--
			}
			c.use(off+int64(first), off+int64(last))
		}
		b, off = b[n:], off+int64(n)
	}
}

// use notes that the bytes from first to end are not all zero.
func (c *Claims) use(first, end int64) {
	if c.Zero || first < c.First {
		c.First = first
	}
	c.Zero = false
	c.Used = max(c.Used, end)
}
