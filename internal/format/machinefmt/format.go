// Package machinefmt is format 1 of package wal/machine: the meta and the records of its log or stream.
// All numbers are little endian.
//
// # The root
//
// The meta is the root. It has no data of the user, so an encrypted log leaves it visible.
//
//	magic    8 bytes  "\xffTMSTATE"
//	version  u8       1
//	kind     u8       1: the log has the snapshots; 2: a store saves the state elsewhere
//	covered  u64      the replay begins after this LSN; a store names its own
//	first    u64      LSN of the first chunk of the snapshot; 0: there is no snapshot
//	last     u64      LSN of its last chunk
//	size     u64      bytes of the snapshot
//
// # Records
//
// A record of the user is stored as it is, unless it begins with the magic. All others begin with the magic
// and a byte for their type:
//
//	type 1, escaped  a record of the user follows
//	type 2, chunk    covered u64, as in the root; offset u64 in the snapshot; then bytes of the snapshot
//	type 3, end      nothing. It is in one batch with the root that names a snapshot, so that a log
//	                 that is restored up to its last LSN has that root
//
// Records of the user may lie between the chunks. The snapshot has none of these records:
//
//	LSN     7        8      9     10     11    12    13
//	        put      chunk  put   chunk  put   end   chunk
//	root    covered  first        last
//
// A chunk outside of first to last, such as 13, belongs to a save that did not finish. A replay skips it.
package machinefmt

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/tidemark/tidemark/segment"
)

const (
	magic   = "\xffTMSTATE"
	version = 1

	typeEscaped = 1
	typeChunk   = 2
	typeEnd     = 3

	rootSize = len(magic) + 2 + 4*8

	// ChunkHeaderSize is the number of bytes before the data of a chunk.
	ChunkHeaderSize = len(magic) + 1 + 2*8
)

// Kind says where a machine saves its state.
type Kind uint8

// The kinds.
const (
	InLog   Kind = 1
	InStore Kind = 2
)

// Root is the meta of a machine.
type Root struct {
	Kind        Kind
	Covered     segment.LSN
	First, Last segment.LSN
	Size        int64
}

// IsRoot reports whether meta is that of a machine, of any version.
func IsRoot(meta []byte) bool { return HasMagic(meta) }

// HasMagic is false for a record of the user that is stored as it is.
func HasMagic(b []byte) bool { return len(b) >= len(magic) && string(b[:len(magic)]) == magic }

// Append appends the encoded root to dst.
func (r Root) Append(dst []byte) []byte {
	dst = append(dst, magic...)
	dst = append(dst, version, byte(r.Kind))
	for _, n := range []uint64{uint64(r.Covered), uint64(r.First), uint64(r.Last), uint64(r.Size)} {
		dst = binary.LittleEndian.AppendUint64(dst, n)
	}
	return dst
}

// ParseRoot decodes a root. The errors are segment.ErrVersion and segment.ErrCorrupt.
func ParseRoot(meta []byte) (Root, error) {
	if !IsRoot(meta) || len(meta) == len(magic) {
		return Root{}, fmt.Errorf("%w: the meta is not the root of a machine", segment.ErrCorrupt)
	}
	b := meta[len(magic):]
	if b[0] != version {
		return Root{}, fmt.Errorf("%w: the machine has format %d, want %d", segment.ErrVersion, b[0], version)
	}
	if len(meta) != rootSize {
		return Root{}, fmt.Errorf("%w: the machine's root has %d bytes, want %d", segment.ErrCorrupt, len(meta), rootSize)
	}
	r := Root{Kind: Kind(b[1]), Covered: lsnAt(b[2:]), First: lsnAt(b[10:]), Last: lsnAt(b[18:]), Size: sizeAt(b[26:])}
	if !r.valid() {
		return Root{}, fmt.Errorf("%w: the machine's root %+v is not valid", segment.ErrCorrupt, r)
	}
	return r, nil
}

func (r Root) valid() bool {
	if r.First == 0 {
		return (r.Kind == InLog || r.Kind == InStore) && r.Last == 0 && r.Size == 0 && r.Covered < math.MaxUint64
	}
	return r.Kind == InLog && r.Covered < r.First && r.First <= r.Last && r.Size >= 0
}

// Escape returns a record of the user as it is stored. Most often that is record itself.
func Escape(record []byte) []byte {
	if !HasMagic(record) {
		return record
	}
	return append(append([]byte(magic), typeEscaped), record...)
}

// AppendChunkHeader appends the start of a chunk to dst.
func AppendChunkHeader(dst []byte, covered segment.LSN, off int64) []byte {
	dst = append(dst, magic...)
	dst = append(dst, typeChunk)
	dst = binary.LittleEndian.AppendUint64(dst, uint64(covered))
	return binary.LittleEndian.AppendUint64(dst, uint64(off))
}

// End returns the record that ends a snapshot.
func End() []byte { return append([]byte(magic), typeEnd) }

// Record is a record of the user, a chunk, or the end of a snapshot.
type Record struct {
	Data    []byte
	IsChunk bool
	IsEnd   bool
	Covered segment.LSN // of a chunk
	Offset  int64       // of a chunk
}

// ParseRecord decodes a stored record. Data is a part of stored. The error is segment.ErrCorrupt.
func ParseRecord(stored []byte) (Record, error) {
	if !HasMagic(stored) {
		return Record{Data: stored}, nil
	}
	b := stored[len(magic):]
	switch {
	case len(b) > 0 && b[0] == typeEscaped && HasMagic(b[1:]):
		return Record{Data: b[1:]}, nil
	case len(b) == 1 && b[0] == typeEnd:
		return Record{IsEnd: true}, nil
	case len(stored) >= ChunkHeaderSize && b[0] == typeChunk:
		return Record{Data: stored[ChunkHeaderSize:], IsChunk: true, Covered: lsnAt(b[1:]), Offset: sizeAt(b[9:])}, nil
	}
	return Record{}, fmt.Errorf("%w: no machine writes a record that begins with %.12q", segment.ErrCorrupt, stored)
}

func lsnAt(b []byte) segment.LSN { return segment.LSN(binary.LittleEndian.Uint64(b)) }

func sizeAt(b []byte) int64 { return int64(binary.LittleEndian.Uint64(b)) }
