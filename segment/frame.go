package segment

import (
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"
)

// Sizes in bytes. Section 4.
const (
	GroupHeaderSize = 64
	FrameHeaderSize = 16
	MaxData         = 1 << 30
)

// Kind is the kind of a group. Section 4.
type Kind uint8

// The kinds of group.
const (
	KindGroup   Kind = 1
	KindOpening Kind = 2
	KindMark    Kind = 3
	KindSeal    Kind = 4
)

// Flags of a group. Section 4.
const (
	FlagClean     = 1 << 0
	flagCompacted = 1 << 1
	flagCut       = 1 << 2
)

// Type is the type of a frame. Section 4.
type Type uint8

// The types of frame.
const (
	TypeRecord  Type = 1
	TypeMeta    Type = 2
	typeOpening Type = 3
	typeSeal    Type = 4
	typeIndex   Type = 5
)

// flagMore says that the next frame belongs to the same batch. Section 4.
const flagMore = 1 << 0

const (
	groupMagic   = 0xf71d
	firstSkipped = 128 // readers skip kinds and types from here on
)

// Group is the header of a group. Section 4.
type Group struct {
	Kind    Kind
	Flags   uint8
	Frames  uint32
	Length  int64 // bytes, with the header
	Records uint32
	Base    LSN
	Durable int64
	Chain   uint64
	body    uint64
	Sum     uint64
}

// End returns the LSN after the last record of the group.
func (g Group) End() LSN {
	if g.Kind >= firstSkipped {
		return g.Base
	}
	return g.Base + LSN(g.Records)
}

// Offsets in a group's header. Section 4.
const (
	grpKind    = 0
	grpFlags   = 1
	grpMagic   = 2
	grpFrames  = 4
	grpLength  = 8
	grpRecords = 12
	grpBase    = 16
	grpDurable = 24
	grpChain   = 32
	grpBody    = 40
	grpZero    = 48
	grpSum     = 56
)

// ReadSum returns the checksum in the header of the group at off. It verifies nothing. The error is
// that of r, and io.EOF if the file ends before.
func ReadSum(r io.ReaderAt, off int64) (uint64, error) {
	var b [8]byte
	if n, err := r.ReadAt(b[:], off+grpSum); n < len(b) {
		return 0, err
	}
	return binary.LittleEndian.Uint64(b[:]), nil
}

// encode writes the header of a group at off into b, and sets g.Sum.
func (g *Group) encode(b []byte, salt uint64, off int64) {
	b = b[:GroupHeaderSize]
	b[grpKind] = byte(g.Kind)
	b[grpFlags] = g.Flags
	binary.LittleEndian.PutUint16(b[grpMagic:], groupMagic)
	binary.LittleEndian.PutUint32(b[grpFrames:], g.Frames)
	binary.LittleEndian.PutUint32(b[grpLength:], uint32(g.Length/8))
	binary.LittleEndian.PutUint32(b[grpRecords:], g.Records)
	binary.LittleEndian.PutUint64(b[grpBase:], uint64(g.Base))
	binary.LittleEndian.PutUint64(b[grpDurable:], uint64(g.Durable))
	binary.LittleEndian.PutUint64(b[grpChain:], g.Chain)
	binary.LittleEndian.PutUint64(b[grpBody:], g.body)
	binary.LittleEndian.PutUint64(b[grpZero:], 0)
	g.Sum = groupSum(b, salt, off)
	binary.LittleEndian.PutUint64(b[grpSum:], g.Sum)
}

// decodeGroup reads the header in b. It checks nothing.
func decodeGroup(b []byte) Group {
	return Group{
		Kind:    Kind(b[grpKind]),
		Flags:   b[grpFlags],
		Frames:  binary.LittleEndian.Uint32(b[grpFrames:]),
		Length:  int64(binary.LittleEndian.Uint32(b[grpLength:])) * 8,
		Records: binary.LittleEndian.Uint32(b[grpRecords:]),
		Base:    LSN(binary.LittleEndian.Uint64(b[grpBase:])),
		Durable: int64(min(binary.LittleEndian.Uint64(b[grpDurable:]), math.MaxInt64)),
		Chain:   binary.LittleEndian.Uint64(b[grpChain:]),
		body:    binary.LittleEndian.Uint64(b[grpBody:]),
		Sum:     binary.LittleEndian.Uint64(b[grpSum:]),
	}
}

// isGroup reports whether b begins with the header of a group, and not with a frame.
func isGroup(b []byte) bool { return b[grpMagic+1] >= 0x80 }

func groupSum(b []byte, salt uint64, off int64) uint64 {
	var in [8 + 8 + grpSum]byte
	binary.LittleEndian.PutUint64(in[0:], salt)
	binary.LittleEndian.PutUint64(in[8:], uint64(off))
	copy(in[16:], b[:grpSum])
	return xxhash.Sum64(in[:])
}

// newerGroup returns the part of a header that this version does not know, or "". The checksum of
// the header is right.
func newerGroup(g Group) string {
	if g.Kind == 0 || g.Kind > KindSeal && g.Kind < firstSkipped {
		return fmt.Sprintf("group kind %d", g.Kind)
	}
	if g.Flags&^FlagClean != 0 {
		return fmt.Sprintf("group flags %#x", g.Flags)
	}
	return ""
}

// Frame is a frame that a [Scanner] has verified.
type Frame struct {
	Off   int64 // of its header
	Type  Type
	More  bool
	Codec Codec
	LSN   LSN    // of a record; else 0
	Data  []byte // as it is stored, in the scanner's memory
	sum   uint64
}

// End returns the offset after the frame and its padding.
func (f Frame) End() int64 { return f.Off + frameSize(int64(len(f.Data))) }

// Offsets in a frame's header. Section 4.
const (
	frmLength = 0
	frmType   = 4
	frmFlags  = 5
	frmSkip   = 6
	frmSum    = 8
)

// frameSize returns the bytes that a frame with n bytes of data takes.
func frameSize(n int64) int64 { return FrameHeaderSize + align(n, 8) }

// FrameSize returns the bytes that a frame with n bytes of data takes in a segment: a header of 16,
// the data, and 0 to 7 bytes of padding.
func FrameSize(n int) int { return int(frameSize(int64(n))) }

// Hash returns H(data), the only part of a frame's checksum that takes long to compute.
func Hash(data []byte) uint64 { return xxhash.Sum64(data) }

// AppendDraft appends a draft of a frame to dst. A draft is a frame with the [Hash] of its data in
// the place of its checksum. A [Writer] makes it a frame, since it knows the offset and the LSN.
// AppendDraft hashes its copy of data. So the frame verifies even if the caller changes data
// meanwhile.
func AppendDraft(dst []byte, t Type, more bool, data []byte) []byte {
	at := len(dst)
	dst = appendDraftHeader(dst, t, more, len(data), 0)
	dst = append(dst, data...)
	hashDraft(dst[at:])
	return appendPadding(dst, len(data))
}

// AppendParts is [AppendDraft] for a single record whose data is the concatenation of parts.
func AppendParts(dst []byte, parts [][]byte) []byte {
	at, n := len(dst), 0
	for _, part := range parts {
		n += len(part)
	}
	dst = slices.Grow(dst, FrameSize(n))
	dst = appendDraftHeader(dst, TypeRecord, false, n, 0)
	for _, part := range parts {
		dst = append(dst, part...)
	}
	hashDraft(dst[at:])
	return appendPadding(dst, n)
}

func appendDraftHeader(dst []byte, t Type, more bool, n int, hash uint64) []byte {
	var flags byte
	if more {
		flags = flagMore
	}
	dst = binary.LittleEndian.AppendUint32(dst, uint32(n))
	dst = append(dst, byte(t), flags, 0, 0)
	return binary.LittleEndian.AppendUint64(dst, hash)
}

func appendPadding(dst []byte, n int) []byte {
	var zeros [8]byte
	return append(dst, zeros[:align(int64(n), 8)-int64(n)]...)
}

// frameSum returns the checksum of the frame at off with the first 8 bytes b[:8] and data that
// hashes to hash. lsn is 0 if the frame is no record.
func frameSum(b []byte, salt uint64, off int64, lsn LSN, hash uint64) uint64 {
	var in [8 + 8 + 8 + frmSum + 8]byte
	binary.LittleEndian.PutUint64(in[0:], salt)
	binary.LittleEndian.PutUint64(in[8:], uint64(off))
	binary.LittleEndian.PutUint64(in[16:], uint64(lsn))
	copy(in[24:], b[:frmSum])
	binary.LittleEndian.PutUint64(in[24+frmSum:], hash)
	return xxhash.Sum64(in[:])
}

// newerFrame returns the part of a frame that this version does not know, or "". The checksum of
// the frame is right.
func newerFrame(b []byte) string {
	if t := Type(b[frmType]); t == 0 || t > typeIndex && t < firstSkipped {
		return fmt.Sprintf("frame type %d", t)
	}
	if f := b[frmFlags]; f > flagMore && (f%(1<<codecShift) > flagMore || !codecOf(b).Suits(Type(b[frmType]))) {
		return fmt.Sprintf("frame flags %#x", f)
	}
	if s := binary.LittleEndian.Uint16(b[frmSkip:]); s != 0 {
		return fmt.Sprintf("a gap of %d LSNs", s)
	}
	return ""
}

// AppendRoom appends a draft with n zero bytes of data. The caller fills [DraftData] and then calls
// [Redraft].
func AppendRoom(dst []byte, t Type, more bool, n int) []byte {
	dst = appendDraftHeader(dst, t, more, n, 0)
	at := len(dst)
	size := int(align(int64(n), 8))
	if cap(dst)-at < size {
		dst = append(dst, make([]byte, size)...)
	} else {
		dst = dst[:at+size]
		clear(dst[at:])
	}
	return dst
}

// DraftData returns the data of the draft that begins at b.
func DraftData(b []byte) []byte {
	n := binary.LittleEndian.Uint32(b[frmLength:])
	return b[FrameHeaderSize:][:n:n]
}

// hashDraft sets the hash of the draft that begins at b to that of its data.
func hashDraft(b []byte) {
	binary.LittleEndian.PutUint64(b[frmSum:], Hash(DraftData(b)))
}

// Redraft makes the frames in b drafts again, after the write that had finished them failed.
func Redraft(b []byte) {
	for len(b) > 0 {
		hashDraft(b)
		b = b[FrameSize(len(DraftData(b))):]
	}
}

// EndBatch makes the draft that begins at b the last of its batch.
func EndBatch(b []byte) { b[frmFlags] &^= flagMore }
