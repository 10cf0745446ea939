package engine

import (
	"encoding/binary"
	"fmt"
)

// Op is a change of the table. A record of the log is one Op:
//
//	off  field   type
//	0    kind    u8
//	1    length  u32   of the key, in bytes; little-endian
//	5    key
//	     value         the rest of the record; a delete has none
type Op struct {
	Kind       byte
	Key, Value string
}

// The kinds of Op.
const (
	Put    = 'P'
	Delete = 'D'
)

const headerSize = 5

// Record encodes o.
func (o Op) Record() []byte {
	record := make([]byte, 0, headerSize+len(o.Key)+len(o.Value))
	record = append(record, o.Kind)
	record = binary.LittleEndian.AppendUint32(record, uint32(len(o.Key)))
	record = append(record, o.Key...)
	return append(record, o.Value...)
}

// ParseOp decodes a record, and keeps no reference to it.
func ParseOp(record []byte) (Op, error) {
	if len(record) < headerSize {
		return Op{}, fmt.Errorf("record of %d bytes, want at least %d", len(record), headerSize)
	}
	rest := string(record[headerSize:])
	size := uint64(binary.LittleEndian.Uint32(record[1:]))
	if size > uint64(len(rest)) {
		return Op{}, fmt.Errorf("key of %d bytes in a record of %d bytes", size, len(record))
	}
	o := Op{Kind: record[0], Key: rest[:size], Value: rest[size:]}
	if o.Kind != Put && (o.Kind != Delete || o.Value != "") {
		return Op{}, fmt.Errorf("record of kind %#x, want a put or a delete without value", o.Kind)
	}
	return o, nil
}
