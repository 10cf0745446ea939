package entry

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"runtime"
	"slices"
	"testing"

	"github.com/klauspost/compress/s2"
	"github.com/pierrec/lz4/v4"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

func TestWorkedKafkaBytes(t *testing.T) {
	batch := plain.wrap(1, encoded(kmsg.Record{Key: []byte("k"), Headers: []kmsg.Header{{Key: "h", Value: []byte{}}}}),
		func(b *kmsg.RecordBatch) { b.FirstTimestamp, b.MaxTimestamp = 3000, 3000 })
	e := admitted(t, batch)
	e.Term, e.Base, e.Time, e.MaxTime = 1, 9, 3001, 3000
	require.Equal(t, fmt.Sprintf("% x", e.Append(nil)), fmt.Sprintf("% x", worked(t, 2)))
	requireReads(t, e, &pb.Record{Offset: 9, TimestampMs: 3000, Key: []byte("k"), Headers: []*pb.Header{{Key: "h", Value: []byte{}}}})
}

func TestAllReadersAgreeOnEachCodecAndCompression(t *testing.T) {
	for name, e := range samples(t) {
		t.Run(name, func(t *testing.T) { requireReads(t, e, sampled...) })
	}
}

func TestFromKafkaBelievesTheRecordsAndNotTheHeader(t *testing.T) {
	for _, f := range framings {
		batch := f.wrap(len(sample), encoded(sample...), func(b *kmsg.RecordBatch) {
			b.FirstOffset, b.PartitionLeaderEpoch, b.MaxTimestamp = 7, 7, math.MaxInt64
			b.ProducerID, b.ProducerEpoch, b.FirstSequence = math.MaxInt64, math.MaxInt16, math.MaxInt32
		})
		sent := slices.Clone(batch)
		b, producer, err := FromKafka(batch)
		require.NoError(t, err, f.name)
		require.Equal(t, Batch{Codec: Kafka, Count: 4, MaxTime: baseTime + 1<<33, MaxRecord: 1 + len(long), Payload: sent,
			MinTime: baseTime - 5, Expanded: len(plain.batch(sample...))}, b)
		require.Equal(t, Producer{math.MaxInt64, math.MaxInt16, MaxSequence}, producer)
		require.Equal(t, f.compression, KafkaCompression(batch))
		requireReads(t, stored(b), sampled...)
		require.Equal(t, sent, batch, "a reader has changed the stored batch")
	}
}

func TestProducerMinusOneIsNone(t *testing.T) {
	_, producer, err := FromKafka(plain.wrap(1, encoded(kmsg.Record{}), func(b *kmsg.RecordBatch) { b.ProducerEpoch, b.FirstSequence = 0, 3 }))
	require.NoError(t, err)
	require.Zero(t, producer)
}

func TestOnlyTimestampMinusOneIsTheAppendTime(t *testing.T) {
	b, _, err := FromKafka(plain.batch(kmsg.Record{TimestampDelta64: -baseTime - 1}, kmsg.Record{TimestampDelta64: -baseTime}))
	require.NoError(t, err)
	require.True(t, b.Untimed)
	require.Zero(t, b.MaxTime)
	requireReads(t, stored(b), &pb.Record{Offset: 100, TimestampMs: appendTime}, &pb.Record{Offset: 101})
	requireReads(t, kept(t, stored(b), 100), &pb.Record{Offset: 100, TimestampMs: appendTime})
}

func TestConsumerGetsAllTimestampsOfAProtobufBatch(t *testing.T) {
	b, err := Pack([]*pb.Record{{}, {TimestampMs: math.MinInt64}, {TimestampMs: baseTime + 99}}, None)
	require.NoError(t, err)
	requireReads(t, stored(b), &pb.Record{Offset: 100, TimestampMs: appendTime},
		&pb.Record{Offset: 101, TimestampMs: math.MinInt64}, &pb.Record{Offset: 102, TimestampMs: baseTime + 99})
}

func TestHeaderKeyBecomesUTF8(t *testing.T) {
	requireReads(t, admitted(t, plain.batch(kmsg.Record{Headers: []kmsg.Header{{Key: "a\xff\xfeü"}}})),
		&pb.Record{Offset: 100, TimestampMs: baseTime, Headers: []*pb.Header{{Key: "a?ü"}}})
}

func TestRecordsBelongToTheCaller(t *testing.T) {
	e := admitted(t, plain.batch(sample...))
	records, err := collect(e)
	require.NoError(t, err)
	clear(e.Payload)
	_ = append(records[3].Headers[1].Value, "into the next header"...)
	requireEqual(t, sampled, records)
}

func TestDamagedKafkaBatchIsWorthSendingAgain(t *testing.T) {
	batch := plain.batch(sample[1:]...)
	for i := range batch {
		flipped := slices.Clone(batch)
		flipped[i] ^= 1
		_, _, err := FromKafka(flipped)
		require.Equal(t, i >= 8 && i < 12 || i > 16, errors.Is(err, ErrChecksum), "byte %d: %v", i, err)
		_, _, err = FromKafka(batch[:i])
		require.ErrorIs(t, err, ErrChecksum)
		require.Equal(t, reason.Invalid, reason.Of(err))
	}
}

func TestEachKafkaRuleRefuses(t *testing.T) {
	type B = kmsg.RecordBatch
	one, two := encoded(kmsg.Record{}), encoded(kmsg.Record{}, kmsg.Record{})
	with := func(change func(*B)) []byte { return plain.wrap(1, one, change) }
	fields := func(body ...byte) []byte {
		return plain.wrap(1, append(binary.AppendVarint(nil, int64(len(body))), body...))
	}
	timed := func(base, delta int64) []byte {
		return plain.wrap(1, encoded(kmsg.Record{TimestampDelta64: delta}), func(b *B) { b.FirstTimestamp = base })
	}
	admitted(t, fields(0, 0, 0, 1, 1, 2, 0, 1))
	for want, cases := range map[reason.Reason]map[string][]byte{
		reason.Unsupported: {
			"1 magic":       with(func(b *B) { b.Magic = 1 }),
			"1 short magic": with(func(b *B) { b.Magic = 0 })[:26],
		},
		reason.TooLarge: {
			"2 bytes":   plain.batch(kmsg.Record{Value: make([]byte, MaxKafkaBatch)}),
			"7 headers": plain.batch(kmsg.Record{Headers: make([]kmsg.Header, MaxItems+1)}),
		},
		reason.Invalid: {
			"1 two batches":     slices.Concat(plain.wrap(1, one), plain.wrap(1, one)),
			"3 compression":     with(func(b *B) { b.Attributes = 5 }),
			"3 log append time": with(func(b *B) { b.Attributes = 1 << 3 }),
			"3 delete horizon":  with(func(b *B) { b.Attributes = 1 << 6 }),
			"3 control":         with(func(b *B) { b.Attributes = 1 << 5 }),
			"5 transaction":     with(func(b *B) { b.Attributes = 1 << 4 }),
			"3 unknown":         with(func(b *B) { b.Attributes = math.MinInt16 }),
			"4 empty":           plain.wrap(0, nil),
			"4 negative":        plain.wrap(-1, one),
			"4 last delta":      with(func(b *B) { b.LastOffsetDelta = 1 }),
			"5 producer 0":      with(func(b *B) { b.ProducerID, b.ProducerEpoch, b.FirstSequence = 0, 0, 0 }),
			"5 producer -2":     with(func(b *B) { b.ProducerID, b.ProducerEpoch, b.FirstSequence = -2, 0, 0 }),
			"5 epoch":           with(func(b *B) { b.ProducerID, b.FirstSequence = 1, 0 }),
			"5 sequence":        with(func(b *B) { b.ProducerID, b.ProducerEpoch = 1, 0 }),
			"6 too few":         plain.wrap(math.MaxInt32, two),
			"6 too many":        plain.wrap(1, two),
			"6 cut":             plain.wrap(2, two[:len(two)-1]),
			"6 gap":             plain.batch(kmsg.Record{}, kmsg.Record{OffsetDelta: 1}),
			"6 repeated":        plain.batch(kmsg.Record{}, kmsg.Record{OffsetDelta: -1}),
			"7 null record":     plain.wrap(1, []byte{1}),
			"7 no fields":       fields(),
			"7 short":           fields(0, 0, 0, 1, 1),
			"7 long":            fields(0, 0, 0, 1, 1, 0, 0),
			"7 length -2":       fields(0, 0, 0, 3, 1, 0),
			"7 varint of 6":     fields(0, 0, 0x80, 0x80, 0x80, 0x80, 0x80, 0, 1, 1, 0),
			"7 -1 headers":      fields(0, 0, 0, 1, 1, 1),
			"7 null header key": fields(0, 0, 0, 1, 1, 2, 1, 1),
			"7 overflow":        timed(math.MaxInt64, 1),
			"7 underflow":       timed(math.MinInt64, -1),
		},
	} {
		for name, batch := range cases {
			_, _, err := FromKafka(batch)
			require.Equal(t, want, reason.Of(err), "%s: %v", name, err)
			require.NotErrorIs(t, err, ErrChecksum, name)
		}
	}
}

func TestCompressionThatAConsumerCannotReadIsRefused(t *testing.T) {
	halves := func(compress func([]byte) []byte) func([]byte) []byte {
		return func(b []byte) []byte { return slices.Concat(compress(b[:9]), compress(b[9:])) }
	}
	linked := func(b []byte) []byte {
		frame := lz4With()(b)
		frame[4] &^= 1 << 5
		for ok, _ := lz4.ValidFrameHeader(frame); !ok; ok, _ = lz4.ValidFrameHeader(frame) {
			frame[6]++ // the checksum of the header
		}
		return frame
	}
	bad := []framing{
		{"two members", Gzip, halves(franz(kgo.GzipCompression()))},
		{"S2", Snappy, func(b []byte) []byte { return s2.Encode(nil, b) }},
		{"version 0", Snappy, func(b []byte) []byte { b = xerial(b); b[11] = 0; return b }},
		{"two frames", LZ4, halves(lz4With())},
		{"linked blocks", LZ4, linked},
		{"legacy", LZ4, lz4With(lz4.LegacyOption(true))},
		{"window of 256 MiB", Zstd, zstdWindow(28)},
	}
	for _, f := range framings {
		bad = append(bad,
			framing{f.name + ", cut", f.compression, func(b []byte) []byte { b = f.compress(b); return b[:len(b)-1] }},
			framing{f.name + ", and more", f.compression, func(b []byte) []byte { return append(f.compress(b), 0) }},
			framing{f.name + ", nothing", f.compression, func([]byte) []byte { return nil }})
	}
	for _, f := range bad {
		_, _, err := FromKafka(f.batch(sample...))
		require.Equal(t, reason.Invalid, reason.Of(err), "%s: %v", f.name, err)
	}
}

// largestValue fills a Kafka batch of MaxPayload bytes.
const largestValue = MaxPayload - 61 - 13

func TestKafkaBatchMayExpandToExactlyItsLimit(t *testing.T) {
	compressed := framings[1:]
	if scale.Of(t) == scale.Quick {
		compressed = compressed[:4] // one for each algorithm
	}
	for limit, some := range map[int][]framing{MaxKafkaBatch: framings[:1], MaxKafkaExpanded: compressed} {
		value := make([]byte, limit-MaxPayload+largestValue+1)
		fits, exceeds := encoded(kmsg.Record{Value: value[1:]}), encoded(kmsg.Record{Value: value})
		require.Equal(t, limit, atRecords+len(fits))
		for _, f := range some {
			_, _, err := FromKafka(f.wrap(1, fits))
			require.NoError(t, err, f.name)
			_, _, err = FromKafka(f.wrap(1, exceeds))
			require.Equal(t, reason.TooLarge, reason.Of(err), f.name)
		}
	}
}

func TestRestampedBatchKeepsItsRecordsAndTheTimeOfItsAppend(t *testing.T) {
	for _, f := range framings {
		for c := range Zstd + 1 {
			sent := f.wrap(len(sample), encoded(sample...))
			b, _, err := FromKafka(slices.Clone(sent))
			require.NoError(t, err)
			want, err := collect(stored(b))
			require.NoError(t, err)
			requireReads(t, stored(RestampKafka(b, c, false)), want...)

			e := stored(RestampKafka(b, c, true))
			require.Equal(t, sent, b.Payload)
			require.Equal(t, c, KafkaCompression(e.Payload))
			for _, r := range want {
				r.TimestampMs = e.Time
			}
			requireReads(t, e, want...)
			requireReads(t, kept(t, e, e.Base+1), want[1])
		}
	}
}

func TestMaxItemsDoesNotLimitKafkaRecords(t *testing.T) {
	e := admitted(t, plain.batch(make([]kmsg.Record, 2*MaxItems)...))
	last := e.Next() - 1
	requireReads(t, kept(t, e, last), &pb.Record{Offset: last, TimestampMs: baseTime})
}

// maxAllocated is the most that one walk over a batch allocates, in bytes, if all pools are empty:
// a buffer of MaxKafkaExpanded, a larger one with zstd, and some change.
const maxAllocated = 3 * MaxKafkaExpanded

func TestKafkaBombsAreRefusedWithLittleMemory(t *testing.T) {
	huge := encoded(kmsg.Record{Value: make([]byte, maxAllocated)})
	claim := framing{"snappy that claims 1 GiB", Snappy, func([]byte) []byte { return binary.AppendUvarint(nil, 1<<30) }}
	for _, f := range append(slices.Clone(framings[1:]), claim) {
		batch := f.wrap(1, huge)
		runtime.GC() // twice, to empty the pools
		runtime.GC()
		var err error
		require.Less(t, allocated(func() { _, _, err = FromKafka(batch) }), uint64(maxAllocated), f.name)
		require.Equal(t, reason.TooLarge, reason.Of(err), f.name)

		_, err = collect(stored(Batch{Codec: Kafka, Count: 1, Payload: batch}))
		require.ErrorIs(t, err, ErrMalformed, f.name)
		require.Equal(t, reason.None, reason.Of(err), "the reader of a stored batch is not at fault")
	}
}

func TestHotPathsDoNotAllocate(t *testing.T) {
	batch, dst := plain.batch(sample...), make([]byte, 0, 1<<20)
	require.Zero(t, testing.AllocsPerRun(10, func() { FromKafka(batch) }))
	for _, e := range []Entry{admitted(t, batch), packed(t, None, sampled...)} {
		require.Zero(t, testing.AllocsPerRun(10, func() { AppendKafka(dst, e) }), e.Codec)
		require.Zero(t, testing.AllocsPerRun(10, func() {
			for range Keys(e) {
			}
		}), e.Codec)
	}
}

// FuzzKafkaBatch mutates whole batches, and so mostly the header and the compressed data.
func FuzzKafkaBatch(f *testing.F) {
	for _, framing := range framings {
		f.Add(framing.batch(sample[1:]...), uint8(5))
	}
	f.Fuzz(func(t *testing.T, batch []byte, mask uint8) {
		FromKafka(batch)
		if len(batch) >= 21 {
			requireSound(t, resealed(slices.Clone(batch)), mask)
		}
	})
}

// FuzzKafkaRecords mutates the records before they are compressed.
func FuzzKafkaRecords(f *testing.F) {
	for i := range framings {
		f.Add(encoded(sample[1:]...), uint8(3), uint8(i), uint8(i))
	}
	f.Fuzz(func(t *testing.T, records []byte, n, framing, mask uint8) {
		if len(records) > 0 {
			requireSound(t, framings[int(framing)%len(framings)].wrap(int(n), records), mask)
		}
	})
}

// requireSound checks that FromKafka refuses a batch, or that all readers agree on its records.
func requireSound(t *testing.T, batch []byte, mask uint8) {
	var b Batch
	var err error
	require.Less(t, allocated(func() { b, _, err = FromKafka(batch) }), uint64(maxAllocated))
	if err != nil {
		require.Contains(t, []reason.Reason{reason.Invalid, reason.TooLarge, reason.Unsupported}, reason.Of(err))
		return
	}
	e := stored(b)
	records := consume(t, e)
	require.Len(t, records, int(b.Count))
	requireReads(t, e, records...)

	keep := func(offset uint64) bool { return mask>>(offset%8)&1 == 1 }
	e, err = Keep(e, keep)
	require.NoError(t, err)
	requireReads(t, e, slices.DeleteFunc(records, func(r *pb.Record) bool { return !keep(r.Offset) })...)
}

// typical returns 500 records with 100 bytes of text each.
func typical() (kafka []kmsg.Record, native []*pb.Record) {
	for i := range 500 {
		key := fmt.Appendf(nil, "user-%05d", i*7919%100_000)
		value := bytes.Repeat(fmt.Appendf(nil, `{"n":%d,"page":"/a/%x"}`, i, i*i*i), 6)[:90]
		kafka = append(kafka, kmsg.Record{Key: key, Value: value, TimestampDelta64: int64(i / 10)})
		native = append(native, &pb.Record{Key: key, Value: value})
	}
	return kafka, native
}

func BenchmarkFromKafka(b *testing.B) {
	records, _ := typical()
	for _, f := range framings {
		b.Run(f.name, func(b *testing.B) {
			batch := f.batch(records...)
			b.SetBytes(int64(100 * len(records)))
			b.ReportAllocs()
			for b.Loop() {
				if _, _, err := FromKafka(batch); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

func BenchmarkAppendKafka(b *testing.B) {
	kafka, native := typical()
	stretched := admitted(b, plain.batch(kafka...))
	stretched.Compacted, stretched.Count = true, 1000
	for _, c := range []struct {
		name string
		Entry
	}{
		{"kafka", admitted(b, plain.batch(kafka...))},
		{"kafka stretched", stretched},
		{"protobuf", packed(b, None, native...)},
		{"protobuf zstd", packed(b, Zstd, native...)},
	} {
		b.Run(c.name, func(b *testing.B) {
			var dst []byte
			var err error
			b.SetBytes(int64(100 * len(native)))
			b.ReportAllocs()
			for b.Loop() {
				if dst, err = AppendKafka(dst[:0], c.Entry); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
