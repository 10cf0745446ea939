package segment

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/cespare/xxhash/v2"

	"github.com/tidemark/tidemark/internal/vfs"
)

// HeaderSize is the size in bytes of both copies of a segment's header. The opening group follows
// them. Section 3.
const HeaderSize = 2 * headerCopy

const (
	headerCopy = 2048
	version    = 1

	minUnit = 8
	maxUnit = 4096
)

// headerMagic begins each copy of a header.
var headerMagic = [8]byte{'T', 'I', 'D', 'E', 'M', 'A', 'R', 'K'}

// MostRecordsBefore returns how many records of a segment can begin before off.
func MostRecordsBefore(off int64) LSN { return LSN(max(0, off-HeaderSize) / FrameHeaderSize) }

// LogID tells the files of one log from those of another.
type LogID [16]byte

// String returns 32 hexadecimal digits.
func (id LogID) String() string { return fmt.Sprintf("%x", id[:]) }

// Header is the content of a segment's header. Section 3.
type Header struct {
	Log     LogID
	ID      uint64
	Salt    uint64
	Unit    int64 // bytes; a power of two from 8 to 4096
	Created int64 // nanoseconds since 1970
	Compat  uint64
	Size    int64 // bytes that were reserved for the file when it was made
}

// CompatReused is a bit of [Header.Compat]: the file may have bytes of an older segment after the
// rest. Section 3.
const CompatReused = 1 << 1

// Reused reports whether the file has bytes of an older segment after the rest. Section 2.
func (h Header) Reused() bool { return h.Compat&CompatReused != 0 }

// restPage: the rest of a reused file ends at a multiple of it, in bytes. Section 2.
const restPage = 4 << 10

// restEnd returns the end of the rest that begins at off, in a file of size bytes. Section 2.
func (h Header) restEnd(off, size int64) int64 {
	if !h.Reused() {
		return size
	}
	return max(off, min(align(off+GroupHeaderSize, restPage), size))
}

// Offsets in a copy of the header. Section 3.
const (
	hdrVersion  = 8
	hdrUnit     = 10
	hdrIncompat = 16
	hdrCompat   = 24
	hdrLog      = 32
	hdrID       = 48
	hdrSalt     = 56
	hdrCreated  = 64
	hdrOrigin   = 72
	hdrSize     = 120
	hdrSum      = headerCopy - 8
)

// Encode returns both copies of the header.
func (h Header) Encode() []byte {
	buf := make([]byte, HeaderSize)
	b := buf[:headerCopy]
	copy(b, headerMagic[:])
	binary.LittleEndian.PutUint16(b[hdrVersion:], version)
	b[hdrUnit] = log2(h.Unit)
	binary.LittleEndian.PutUint64(b[hdrCompat:], h.Compat)
	copy(b[hdrLog:], h.Log[:])
	binary.LittleEndian.PutUint64(b[hdrID:], h.ID)
	binary.LittleEndian.PutUint64(b[hdrSalt:], h.Salt)
	binary.LittleEndian.PutUint64(b[hdrCreated:], uint64(h.Created))
	binary.LittleEndian.PutUint64(b[hdrSize:], uint64(h.Size))
	binary.LittleEndian.PutUint64(b[hdrSum:], xxhash.Sum64(b[:hdrSum]))
	copy(buf[headerCopy:], b)
	return buf
}

// ReadHeader reads the header of segment id. The error is a [VersionError] if the header is of a
// newer version, and a [CorruptError] if neither copy is valid or the header is that of another
// segment. If no copy is valid, and one cannot be read, it is an [UnreadableError]. Any other error is that of r.
func ReadHeader(r io.ReaderAt, path string, id uint64) (Header, error) {
	buf, hole, err := readCopies(r, path)
	if err != nil {
		return Header{}, err
	}
	h, err := DecodeHeader(buf, path)
	if hole != nil && errors.Is(err, ErrCorrupt) {
		return Header{}, hole
	}
	if err != nil {
		return Header{}, err
	}
	if h.ID != id {
		return Header{}, &CorruptError{Path: path, Offset: hdrID, Reason: fmt.Sprintf("header is of segment %d", h.ID)}
	}
	return h, nil
}

// readCopies returns the bytes of both copies, with zeros for those that the disk cannot read. hole is the error for those.
func readCopies(r io.ReaderAt, path string) (buf []byte, hole, err error) {
	buf = make([]byte, HeaderSize)
	n, holes, err := vfs.ReadAround(r, buf, 0)
	if len(holes) > 0 {
		hole = readError(path, holes[0].Off, holes[0].Err)
	}
	if err == io.EOF {
		err = nil
	}
	return buf[:n], hole, err
}

// RebuildHeader sets f.Header for a segment whose header cannot be read, if the opening group verifies with
// that salt. The file has size bytes. The header lacks Created and Size, and says that the file may be reused.
func (f *File) RebuildHeader(log LogID, id, salt uint64, size int64) bool {
	const trial = 64 << 10 // bytes that show the unit
	var best Header
	var s Scanner
	reached := int64(HeaderSize)
	for unit := int64(minUnit); unit <= maxUnit; unit *= 2 {
		try := &File{ReaderAt: f.ReaderAt, Header: Header{Log: log, ID: id, Salt: salt, Unit: unit, Compat: CompatReused}}
		for s.Start(try, min(size, trial)); s.Next() != StepEnd; {
		}
		if s.off > reached {
			best, reached = try.Header, s.off
		}
	}
	if best.Unit != 0 {
		f.Header = best
	}
	return best.Unit != 0
}

// DecodeHeader reads a header from the first bytes of a file. It fails as [ReadHeader] does, with
// path in the errors.
func DecodeHeader(buf []byte, path string) (Header, error) {
	var newer *VersionError
	for off := 0; off+headerCopy <= len(buf); off += headerCopy {
		b := buf[off : off+headerCopy]
		v := checkHeader(b)
		switch v {
		case "":
			return decodeHeader(b), nil
		case damaged:
		default:
			newer = &VersionError{Path: path, Offset: int64(off), What: v}
		}
		if off == headerCopy {
			break
		}
	}
	if newer != nil {
		return Header{}, newer
	}
	return Header{}, &CorruptError{Path: path, Reason: "neither copy of the header verifies"}
}

// VerifyHeader reads both copies of a header. If one is damaged, or they differ, it returns a [CorruptError],
// although [ReadHeader] needs only one copy. Any other error is an [UnreadableError], or that of r.
func VerifyHeader(r io.ReaderAt, path string) error {
	buf, hole, err := readCopies(r, path)
	if err != nil || hole != nil {
		return cmp.Or(err, hole)
	}
	bad := &CorruptError{Path: path, Reason: "a copy of the header does not verify"}
	if len(buf) < headerCopy || checkHeader(buf[:headerCopy]) != "" {
		return bad
	}
	if !bytes.Equal(buf[:headerCopy], buf[headerCopy:]) {
		bad.Offset = headerCopy
		return bad
	}
	return nil
}

// checkHeader returns damaged for bytes that do not verify.
const damaged = "damaged"

// checkHeader returns "" if the copy is valid, damaged, or the part that this version does not
// know. Section 3, "A copy is valid".
func checkHeader(b []byte) string {
	if [8]byte(b[:8]) != headerMagic {
		return damaged
	}
	if v := binary.LittleEndian.Uint16(b[hdrVersion:]); v != version {
		return fmt.Sprintf("version %d", v)
	}
	if xxhash.Sum64(b[:hdrSum]) != binary.LittleEndian.Uint64(b[hdrSum:]) {
		return damaged
	}
	if f := binary.LittleEndian.Uint64(b[hdrIncompat:]); f != 0 {
		return fmt.Sprintf("feature word %#x", f)
	}
	if !allZero(b[hdrOrigin:hdrSize]) {
		return "a rewritten segment"
	}
	if u := b[hdrUnit]; u < log2(minUnit) || u > log2(maxUnit) {
		return damaged
	}
	if binary.LittleEndian.Uint64(b[hdrSize:]) > uint64(maxSegmentBytes) {
		return damaged
	}
	return ""
}

func decodeHeader(b []byte) Header {
	return Header{
		Log:     LogID(b[hdrLog:hdrID]),
		ID:      binary.LittleEndian.Uint64(b[hdrID:]),
		Salt:    binary.LittleEndian.Uint64(b[hdrSalt:]),
		Unit:    1 << b[hdrUnit],
		Created: int64(binary.LittleEndian.Uint64(b[hdrCreated:])),
		Compat:  binary.LittleEndian.Uint64(b[hdrCompat:]),
		Size:    int64(binary.LittleEndian.Uint64(b[hdrSize:])),
	}
}

func log2(unit int64) (n byte) {
	for ; unit > 1; unit /= 2 {
		n++
	}
	return n
}

// align returns off rounded up to a multiple of unit, which is a power of two.
func align(off, unit int64) int64 { return (off + unit - 1) &^ (unit - 1) }

func allZero(b []byte) bool {
	for len(b) >= 8 {
		if binary.LittleEndian.Uint64(b) != 0 {
			return false
		}
		b = b[8:]
	}
	for _, c := range b {
		if c != 0 {
			return false
		}
	}
	return true
}
