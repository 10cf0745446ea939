package client

import (
	"encoding/binary"
	"slices"
)

// metadataKey is the key under which the collector's queue keeps its state.
const metadataKey = "qmv0"

// metadata is that state: the message PersistentMetadata of exporterhelper, in the encoding of Protocol Buffers.
type metadata struct {
	read, write uint64   // the keys of the next item to send, and of the next new one
	dispatched  []uint64 // the keys of the items that are being sent
	others      []byte   // all other fields, encoded
}

// The wire types, and the tags of the fields.
const (
	wireVarint  = 0
	wireFixed64 = 1
	wireBytes   = 2
	wireFixed32 = 5

	readTag       = 3<<3 | wireFixed64
	writeTag      = 4<<3 | wireFixed64
	dispatchedTag = 5<<3 | wireBytes
)

func decodeMetadata(b []byte) (m metadata, ok bool) {
	for len(b) > 0 {
		tag, value, rest, ok := cutField(b)
		switch {
		case !ok, tag == dispatchedTag && len(value)%8 != 0:
			return metadata{}, false
		case tag == readTag:
			m.read = binary.LittleEndian.Uint64(value)
		case tag == writeTag:
			m.write = binary.LittleEndian.Uint64(value)
		case tag == dispatchedTag:
			for ; len(value) > 0; value = value[8:] {
				m.dispatched = append(m.dispatched, binary.LittleEndian.Uint64(value))
			}
		default:
			m.others = append(m.others, b[:len(b)-len(rest)]...)
		}
		b = rest
	}
	return m, true
}

// withoutDispatched returns the encoded metadata b without its list of dispatched items.
func withoutDispatched(b []byte) []byte {
	for field := b; ; {
		tag, _, rest, ok := cutField(field)
		if !ok {
			return b
		}
		if tag == dispatchedTag {
			return slices.Concat(b[:len(b)-len(field)], rest)
		}
		field = rest
	}
}

func cutField(b []byte) (tag uint64, value, rest []byte, ok bool) {
	tag, n := binary.Uvarint(b)
	if n <= 0 || tag>>3 == 0 {
		return 0, nil, nil, false
	}
	b = b[n:]
	size, n := binary.Uvarint(b)
	switch wire := tag & 7; {
	case wire == wireFixed64:
		size = 8
	case wire == wireFixed32:
		size = 4
	case wire == wireVarint && n > 0:
		size = uint64(n)
	case wire == wireBytes && n > 0:
		b = b[n:]
	default:
		return 0, nil, nil, false
	}
	if size > uint64(len(b)) {
		return 0, nil, nil, false
	}
	return tag, b[:size], b[size:], true
}

func (m metadata) encode() []byte {
	b := append([]byte(nil), m.others...)
	b = binary.LittleEndian.AppendUint64(append(b, readTag), m.read)
	b = binary.LittleEndian.AppendUint64(append(b, writeTag), m.write)
	b = binary.AppendUvarint(append(b, dispatchedTag), uint64(8*len(m.dispatched)))
	for _, n := range m.dispatched {
		b = binary.LittleEndian.AppendUint64(b, n)
	}
	return b
}
