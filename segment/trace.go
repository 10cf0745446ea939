package segment

import (
	"encoding/binary"
	"io"
)

// Trace is the header of a group in a file that has lost its own header. Nothing says which salt the
// file had, so the trace may be none. Section 4.
type Trace struct {
	off  int64
	head [GroupHeaderSize]byte
}

// mostTraces is how many traces of a file are of use. In a reused file, those of the newer segment
// come first.
const mostTraces = 64

// FindTraces returns the first traces in the size bytes of r, at most 64. It returns none, and not
// nil, for a file without traces, and for the part of a file that cannot be read.
func FindTraces(r io.ReaderAt, size int64) []Trace {
	list := []Trace{}
	buf := make([]byte, max(0, min(scanChunk, size-HeaderSize)))
	for off := int64(HeaderSize); off+GroupHeaderSize <= size; off += scanChunk - GroupHeaderSize + 8 {
		n, err := r.ReadAt(buf[:min(scanChunk, size-off)], off)
		for b := buf[:n]; len(b) >= GroupHeaderSize; b = b[8:] {
			if binary.LittleEndian.Uint16(b[grpMagic:]) != groupMagic {
				continue
			}
			list = append(list, Trace{off + int64(n-len(b)), [GroupHeaderSize]byte(b)})
			if len(list) == mostTraces {
				return list
			}
		}
		if err != nil {
			break
		}
	}
	return list
}

// Fits reports whether the header verifies in a segment with that salt.
func (t Trace) Fits(salt uint64) bool {
	b := t.head[:]
	return groupSum(b, salt, t.off) == decodeGroup(b).Sum
}

// FindSalt examines a file whose header does not verify. If a copy of the header still has the salt of
// the opening group, FindSalt returns that salt, and otherwise likely. next is the LSN after the groups that
// follow one another from the opening group on, or 0 if there is none. It needs no salt: each header has the
// checksum of the one before it. The error is that of r.
func FindSalt(r io.ReaderAt, likely uint64) (salt uint64, next LSN, err error) {
	b := make([]byte, HeaderSize+GroupHeaderSize)
	_, err = r.ReadAt(b, 0)
	t := Trace{HeaderSize, [GroupHeaderSize]byte(b[HeaderSize:])}
	salt = likely
	for _, off := range []int{hdrSalt, headerCopy + hdrSalt} {
		if stored := binary.LittleEndian.Uint64(b[off:]); t.Fits(stored) {
			salt = stored
		}
	}
	for last := (Group{}); err == nil; {
		g := decodeGroup(t.head[:])
		follows := next == 0 && g.Kind == KindOpening || g.Chain == last.Sum && g.Base == next
		fits := GroupHeaderSize+FrameHeaderSize*int64(g.Records) <= g.Length
		if binary.LittleEndian.Uint16(t.head[grpMagic:]) != groupMagic || !follows || !fits {
			break
		}
		last, next = g, g.End()
		t.off += g.Length
		_, err = r.ReadAt(t.head[:], t.off)
	}
	if err == io.EOF {
		err = nil
	}
	return salt, next, err
}
