package etcdraft

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

func TestDefaultFormatHasTheBytesOfProtobuf(t *testing.T) {
	require.True(t, knowsAllFields, "add the new field of an entry to appendHead")
	newer := &pb.Entry{Data: []byte("data")}
	newer.ProtoReflect().SetUnknown([]byte{9 << 3, 7})
	zero, most := new(uint64), new(uint64(math.MaxUint64))
	for _, e := range []*pb.Entry{
		{},
		newer,
		{Type: new(pb.EntryNormal), Term: zero, Index: zero, Data: []byte{}},
		{Type: new(pb.EntryConfChangeV2), Term: new(uint64(127)), Index: new(uint64(128)), Data: make([]byte, 128)},
		{Type: new(pb.EntryType(-1)), Term: most, Index: most, Data: make([]byte, 1<<14)},
	} {
		want, err := proto.MarshalOptions{}.MarshalAppend([]byte{1}, e)
		require.NoError(t, err)
		require.Equal(t, want, protobuf{}.Append([]byte{1}, e), "the record of an entry")
		require.Equal(t, len(want)-1, entrySize(e))
	}
}
