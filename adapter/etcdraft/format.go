package etcdraft

import (
	"fmt"

	pb "go.etcd.io/raft/v3/raftpb"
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

func (protobuf) Append(dst []byte, e *pb.Entry) []byte {
	sized := proto.MarshalOptions{UseCachedSize: true, AllowPartial: true} // plan has called Size
	dst, _ = sized.MarshalAppend(dst, e)                                   // e has only numbers and bytes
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
