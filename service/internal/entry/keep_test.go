package entry

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

func TestWorkedCompactedBytes(t *testing.T) {
	e, err := Decode(worked(t, 0))
	require.NoError(t, err)
	e = kept(t, e, 6)
	e.Count = 4
	require.Equal(t, worked(t, 1), e.Append(nil))
	requireReads(t, e, &pb.Record{Value: []byte("!"), TimestampMs: 2000, Offset: 6})
}

func TestKeepKeepsAnySubset(t *testing.T) {
	for name, whole := range samples(t) {
		t.Run(name, func(t *testing.T) {
			for mask := range 1 << len(sampled) {
				keep := func(offset uint64) bool { return mask>>(offset-baseOffset)&1 == 1 }
				want := slices.DeleteFunc(slices.Clone(sampled), func(r *pb.Record) bool { return !keep(r.Offset) })
				e, err := Keep(whole, keep)
				require.NoError(t, err)
				require.Equal(t, whole.Next(), e.Next())
				requireReads(t, e, want...)
				e.Count = MaxCount
				requireReads(t, e, want...)
			}
		})
	}
}

// Only the deltas of a compacted entry count, and Keep makes an entry compacted.
func TestKeepDropsDeltasThatDidNotCount(t *testing.T) {
	e := packed(t, None, &pb.Record{Value: []byte("a")})
	e.Payload = appendField(e.Payload, deltasField, []byte{97})
	requireRecords(t, e, &pb.Record{Value: []byte("a")})
	requireRecords(t, kept(t, e, 0), &pb.Record{Value: []byte("a")})
}

func TestKeepCanBeRepeated(t *testing.T) {
	for name, whole := range samples(t) {
		t.Run(name, func(t *testing.T) {
			e := kept(t, whole, 100, 102, 103)
			require.Equal(t, whole.Compression, e.Compression)
			if e.Codec == Kafka {
				require.Equal(t, KafkaCompression(whole.Payload), KafkaCompression(e.Payload))
			}
			require.Same(t, &e.Payload[0], &kept(t, e, 100, 102, 103).Payload[0])
			requireReads(t, kept(t, e, 101, 102), sampled[2])

			empty := Entry{Header: Header{Kind: KindRecords, Compacted: true, Count: 4, Base: baseOffset, Time: appendTime}}
			require.Equal(t, empty, kept(t, e, 101))
			require.Equal(t, empty, kept(t, empty, 101))
		})
	}
}

func TestBatchesThatTheLogWritesHaveTheRightMaxTimestamp(t *testing.T) {
	for want, e := range map[int64]Entry{
		baseTime - 5:     kept(t, admitted(t, plain.batch(sample...)), 102),
		-1:               kept(t, admitted(t, plain.batch(kmsg.Record{TimestampDelta64: -baseTime - 1}, sample[0])), 100),
		baseTime + 1<<33: packed(t, None, sampled...),
	} {
		batch, err := AppendKafka(nil, e)
		require.NoError(t, err)
		var b kmsg.RecordBatch
		require.NoError(t, b.ReadFrom(batch))
		require.Equal(t, want, b.MaxTimestamp)
	}
}

func TestRecordsFromStartsAtOrAfterItsOffset(t *testing.T) {
	for name, whole := range samples(t) {
		for from, want := range map[uint64][]uint64{0: {100, 102}, 101: {102}, 102: {102}, 103: nil} {
			var got []uint64
			for r, err := range RecordsFrom(kept(t, whole, 100, 102), from) {
				require.NoError(t, err)
				got = append(got, r.Offset)
			}
			require.Equal(t, want, got, "%s from %d", name, from)
		}
	}
}

func TestKeepWritesTheLZ4HeaderOfJava(t *testing.T) {
	e := kept(t, admitted(t, framing{"", LZ4, lz4With()}.batch(sample...)), 100)
	require.Equal(t, []byte{0x04, 0x22, 0x4d, 0x18, 0x60, 0x40, 0x82}, e.Payload[61:68])
}

func TestKeepDropsACompressionThatSavesNothing(t *testing.T) {
	noise := make([]byte, 1000)
	rand.NewChaCha8([32]byte{}).Read(noise)
	for _, f := range framings {
		e := kept(t, admitted(t, f.batch(kmsg.Record{Value: noise}, sample[0])), 100)
		require.Equal(t, None, KafkaCompression(e.Payload), f.name)
		requireReads(t, e, &pb.Record{Offset: 100, TimestampMs: baseTime, Value: noise})
	}
}

func TestDeltasFitBesideTheLargestProtobufBatch(t *testing.T) {
	records := slices.Repeat([]*pb.Record{{}}, MaxItems)
	records[1] = &pb.Record{Value: make([]byte, MaxPayload-2*MaxItems-8)}
	for _, c := range []Compression{None, Zstd} {
		e, err := Keep(packed(t, c, records...), func(offset uint64) bool { return offset > 0 })
		require.NoError(t, err)
		got, err := collect(e)
		require.NoError(t, err)
		require.Len(t, got, MaxItems-1)
	}
}

func TestWrongDeltasAreMalformed(t *testing.T) {
	for _, deltas := range [][]uint32{{0}, {0, 1, 2}, {1, 1}, {2, 1}, {0, 4}} {
		payload, err := proto.Marshal(&pb.RecordBatch{Records: []*pb.Record{{}, {}}, OffsetDelta: deltas})
		require.NoError(t, err)
		e := Entry{Header{Kind: KindRecords, Codec: Protobuf, Compacted: true, Count: 4}, payload}
		_, err = collect(e)
		require.ErrorIs(t, err, ErrMalformed, deltas)
		_, err = Keep(e, func(uint64) bool { return false })
		require.ErrorIs(t, err, ErrMalformed, deltas)
		dst, err := AppendKafka([]byte("before"), e)
		require.ErrorIs(t, err, ErrMalformed, deltas)
		require.Equal(t, "before", string(dst))
	}
}

func TestOnlyACompactedEntryMayLackRecords(t *testing.T) {
	for name, e := range samples(t) {
		e.Count++
		_, err := collect(e)
		require.ErrorIs(t, err, ErrMalformed, name)
		e.Compacted, e.Count = true, 3
		_, err = collect(e)
		require.ErrorIs(t, err, ErrMalformed, name)
	}
}
