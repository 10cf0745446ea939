package segment

import (
	"encoding/binary"
	"fmt"
)

// Codec says how the data of a frame is stored. 0: as it is. This package neither encodes nor
// decodes: checksums cover the stored bytes. Section 10.
type Codec uint8

// The bits of a Codec. A frame has at most one of S2 and Zstd. FRONT may have both.
const (
	CodecS2 Codec = 1 << iota
	CodecZstd
	CodecEncrypted

	CodecCompressed = CodecS2 | CodecZstd
	allCodecs       = CodecCompressed | CodecEncrypted
)

var codecNames = [...]string{"plain", "s2", "zstd", "s2+zstd", "encrypted", "s2+encrypted", "zstd+encrypted", "s2+zstd+encrypted"}

// String returns the names of the bits, such as "zstd+encrypted".
func (c Codec) String() string {
	if c > allCodecs {
		return fmt.Sprintf("codec %d", uint8(c))
	}
	return codecNames[c]
}

// Suits reports whether this version knows frames of type t with that codec.
func (c Codec) Suits(t Type) bool {
	switch t {
	case TypeRecord:
		return c <= allCodecs && c&CodecCompressed != CodecCompressed
	case TypeMeta:
		return c&^CodecEncrypted == 0
	}
	return c == 0
}

// KeyID names a key, and does not reveal it. 0: none. Section 10.
type KeyID uint32

// String returns 8 hexadecimal digits.
func (id KeyID) String() string { return fmt.Sprintf("%08x", uint32(id)) }

const codecShift = 4 // in the flags of a frame

func codecOf(frame []byte) Codec { return Codec(frame[frmFlags] >> codecShift) }

// SetCodec says how the data of the draft that begins at b is stored. The draft had no codec.
func SetCodec(b []byte, c Codec) { b[frmFlags] |= byte(c) << codecShift }

// DraftCodec returns how the data of the draft that begins at b is stored.
func DraftCodec(b []byte) Codec { return codecOf(b) }

// EndDraft completes the draft at b[at:]. [AppendRoom] has begun it without data. Then the caller has
// appended data that is stored with the codec c.
func EndDraft(b []byte, at int, c Codec) []byte {
	n := len(b) - at - FrameHeaderSize
	binary.LittleEndian.PutUint32(b[at+frmLength:], uint32(n))
	SetCodec(b[at:], c)
	hashDraft(b[at:])
	return appendPadding(b, n)
}

// KeyOf returns the id of the key of a record that is stored with the codec c. 0: it has none.
func KeyOf(c Codec, stored []byte) KeyID {
	if c&CodecEncrypted == 0 || len(stored) < 4 {
		return 0
	}
	return KeyID(binary.LittleEndian.Uint32(stored))
}
