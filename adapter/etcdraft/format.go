package etcdraft

import (
	"encoding/binary"
	"fmt"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/wal"
)

// Format says how an entry is stored as a record of the log. With a format of its own, an
// application can read its records straight from [Storage.Log]. The methods may be called
// concurrently.
//
// The limits on sizes count an entry as a protocol buffer. If a larger record exceeds a limit of
// the log, its save fails, and so do all later ones.
type Format interface {
	// Append appends the record for e to dst, and returns the result. It must not change e. The
	// record must keep the term, the type and the data of e. Its LSN is the index.
	Append(dst []byte, e *pb.Entry) []byte

	// Entry is the reverse of Append. The result must not share the memory of record. The storage
	// reports an error as [wal.ErrCorrupt].
	Entry(index uint64, record []byte) (*pb.Entry, error)
}

// protobuf is the default Format.
type protobuf struct{}

// The tags of the fields of an entry.
const (
	typeTag  = 1<<3 | byte(protowire.VarintType)
	termTag  = 2<<3 | byte(protowire.VarintType)
	indexTag = 3<<3 | byte(protowire.VarintType)
	dataTag  = 4<<3 | byte(protowire.BytesType)
)

// knowsAllFields is false if the program has a newer raft, with more fields in an entry.
var knowsAllFields = new(pb.Entry).ProtoReflect().Descriptor().Fields().Len() == 4

// Append appends the same bytes as proto.Marshal, in a fraction of its time.
func (protobuf) Append(dst []byte, e *pb.Entry) []byte {
	if !knowsAllFields {
		dst, _ = proto.MarshalOptions{AllowPartial: true}.MarshalAppend(dst, e) // e has only numbers and bytes
		return dst
	}
	dst = append(appendHead(dst, e), e.Data...)
	return append(dst, e.ProtoReflect().GetUnknown()...)
}

// entrySize is a faster proto.Size.
func entrySize(e *pb.Entry) int {
	if !knowsAllFields {
		return proto.Size(e)
	}
	var head [4 * (1 + binary.MaxVarintLen64)]byte
	return len(appendHead(head[:0], e)) + len(e.Data) + len(e.ProtoReflect().GetUnknown())
}

// appendHead appends the bytes that precede the data of e.
func appendHead(dst []byte, e *pb.Entry) []byte {
	if e.Type != nil {
		dst = binary.AppendUvarint(append(dst, typeTag), uint64(*e.Type))
	}
	if e.Term != nil {
		dst = binary.AppendUvarint(append(dst, termTag), *e.Term)
	}
	if e.Index != nil {
		dst = binary.AppendUvarint(append(dst, indexTag), *e.Index)
	}
	if e.Data != nil {
		dst = binary.AppendUvarint(append(dst, dataTag), uint64(len(e.Data)))
	}
	return dst
}

func (protobuf) Entry(_ uint64, record []byte) (*pb.Entry, error) {
	e := new(pb.Entry)
	return e, proto.Unmarshal(record, e)
}

func (s *Storage) decode(r wal.Record) (*pb.Entry, error) {
	e, err := s.format.Entry(uint64(r.LSN), r.Data)
	if err == nil && e.GetIndex() != uint64(r.LSN) {
		err = fmt.Errorf("it has index %d", e.GetIndex())
	}
	if err != nil {
		return nil, fmt.Errorf("etcdraft: %w: record %d is not entry %[2]d: %w", wal.ErrCorrupt, r.LSN, err)
	}
	return e, nil
}
