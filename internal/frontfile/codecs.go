package frontfile

import (
	"encoding/binary"

	"github.com/tidemark/tidemark/segment"
)

// This file has the part of FRONT that names the codecs of a log. Section 10.

const (
	allCodecs   = segment.CodecCompressed | segment.CodecEncrypted
	codecsShift = 1 // in the word incompat
)

func (f Front) encodeCodecs(b []byte) {
	b[frtIncompat] |= byte(f.Codecs) << codecsShift
	binary.LittleEndian.PutUint32(b[frtKey:], uint32(f.Key))
}

func decodeCodecs(b []byte) (all segment.Codec, key segment.KeyID) {
	all = segment.Codec(b[frtIncompat]>>codecsShift) & allCodecs
	if all&segment.CodecEncrypted != 0 {
		key = segment.KeyID(binary.LittleEndian.Uint32(b[frtKey:]))
	}
	return all, key
}
