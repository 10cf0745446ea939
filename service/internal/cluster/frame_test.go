package cluster

import (
	"bytes"
	"encoding/binary"
	"io"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
)

func fullMessage() engine.Message {
	n := func(v uint64) *uint64 { return &v }
	return engine.Message{Group: 1 << 40, Message: &raftpb.Message{
		Type: raftpb.MsgApp.Enum(), To: n(1), From: n(2), Term: n(3), LogTerm: n(4), Index: n(5), Commit: n(6), Vote: n(7),
		Reject: new(true), RejectHint: n(1<<64 - 1), Context: []byte("context"),
		Snapshot: &raftpb.Snapshot{Data: []byte("state"), Metadata: &raftpb.SnapshotMetadata{Index: n(8)}},
		Entries: []*raftpb.Entry{
			{Term: n(9), Index: n(10), Type: raftpb.EntryConfChangeV2.Enum(), Data: []byte("data")},
			{Term: n(9), Index: n(11), Type: raftpb.EntryNormal.Enum()},
		},
	}}
}

func helloFrom(name string) *peerpb.Hello { return &peerpb.Hello{From: &pb.Peer{Name: name}} }

func packetOf(hello *peerpb.Hello, messages ...engine.Message) engine.Packet {
	return engine.Packet{Hello: hello, Messages: messages}
}

// recordedWrites keeps the bytes of each Write.
type recordedWrites [][]byte

func (w *recordedWrites) Write(b []byte) (int, error) {
	*w = append(*w, bytes.Clone(b))
	return len(b), nil
}

func encodePackets(t testing.TB, packets ...engine.Packet) (writes recordedWrites) {
	require.NoError(t, (&packetWriter{to: &writes, lane: bulk}).write(packets))
	return writes
}

// decodePackets returns the kinds of the frames, and all messages.
func decodePackets(data []byte) (kinds []byte, messages []engine.Message, err error) {
	for frames := (frameReader{from: bytes.NewReader(data)}); ; {
		kind, body, err := frames.next(kindHello, kindPacket)
		if err == io.EOF {
			return kinds, messages, nil
		} else if err != nil {
			return nil, nil, err
		}
		if kinds = append(kinds, kind); kind == kindPacket {
			more, err := parsePacket(body)
			if messages = append(messages, more...); err != nil {
				return nil, nil, err
			}
		}
	}
}

func TestEveryFieldOfAMessageArrives(t *testing.T) {
	want := fullMessage()
	_, got, err := decodePackets(encodePackets(t, packetOf(helloFrom("a"), want))[0])
	require.NoError(t, err)
	require.Equal(t, want.Group, got[0].Group)
	require.True(t, proto.Equal(want.Message, got[0].Message), "got %v", got[0].Message)

	// A new version of raft may add fields. Responses stay within one server.
	for _, m := range []proto.Message{want.Message, want.Entries[0]} {
		for i, fields := 0, m.ProtoReflect().Descriptor().Fields(); i < fields.Len(); i++ {
			require.True(t, m.ProtoReflect().Has(fields.Get(i)) || fields.Get(i).Name() == "responses", fields.Get(i).Name())
		}
	}
}

func TestQueuedPacketsLeaveInOneWriteWithEachHelloOnce(t *testing.T) {
	first, second, m := helloFrom("a"), helloFrom("a"), fullMessage()
	writes := encodePackets(t, packetOf(first, m), packetOf(first, m, m), packetOf(second), packetOf(second, m))
	require.Len(t, writes, 1)
	kinds, messages, err := decodePackets(writes[0])
	require.NoError(t, err)
	require.Equal(t, []byte{kindHello, kindPacket, kindHello, kindPacket}, kinds)
	require.Len(t, messages, 4)
}

func TestLargePacketIsCutBetweenMessages(t *testing.T) {
	m := fullMessage()
	m.Entries[0].Data = make([]byte, writeSize/2)
	writes := encodePackets(t, packetOf(helloFrom("a"), m, m, m, m, m))
	require.Len(t, writes, 3)
	_, messages, err := decodePackets(bytes.Join(writes, nil))
	require.NoError(t, err)
	require.Len(t, messages, 5)
}

func TestFlippedBitInAFrameIsRefused(t *testing.T) {
	data := encodePackets(t, packetOf(helloFrom("a"), fullMessage()))[0]
	for i := range data {
		data[i] ^= 4
		_, _, err := decodePackets(data)
		require.Error(t, err, "byte %d", i)
		data[i] ^= 4
	}
}

func TestOversizedFrameIsRefusedByItsHeader(t *testing.T) {
	for _, kind := range []byte{kindHello, kindPacket} {
		header := beginFrame(nil, kind)
		binary.LittleEndian.PutUint32(header, uint32(maxBody(kind)+1))
		_, _, err := decodePackets(header)
		require.ErrorContains(t, err, "want at most")
	}
}

func TestHelloHasRoomForAForkOfEachPartition(t *testing.T) {
	const most = 1<<64 - 1
	hello := helloFrom("a")
	fork := &pb.Fork{Group: most, Index: most, Term: most, Commit: most}
	hello.Takeover = &pb.Takeover{Forks: slices.Repeat([]*pb.Fork{fork}, engine.MaxPartitionLimit+1)} // and of the meta log
	_, _, err := decodePackets(bytes.Join(encodePackets(t, packetOf(hello)), nil))
	require.NoError(t, err)
	_, err = appendFrame(nil, kindRequest, &peerpb.PeerRequest{Hello: hello})
	require.NoError(t, err)
}

func FuzzFrames(f *testing.F) {
	body, err := appendMessage(nil, fullMessage())
	require.NoError(f, err)
	f.Add(body)
	f.Add(encodePackets(f, packetOf(helloFrom("a"), fullMessage()))[0])
	f.Fuzz(func(t *testing.T, data []byte) {
		decodePackets(data)
		messages, _ := parsePacket(data) // a checksum would keep the fuzzer out
		for _, m := range messages {
			body, err := appendMessage(nil, m)
			require.NoError(t, err)
			again, err := parsePacket(body)
			require.NoError(t, err)
			require.True(t, proto.Equal(m.Message, again[0].Message))
		}
	})
}
