package entry

import (
	"bytes"
	stdgzip "compress/gzip"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// The tests build Kafka batches with kmsg and read them with kgo, not with the code under test.

const (
	baseTime   = 1_700_000_000_000
	appendTime = baseTime + 77
	baseOffset = 100
)

// framing is one way in which a client compresses records.
type framing struct {
	name        string
	compression Compression
	compress    func([]byte) []byte
}

var (
	plain    = framing{"none", None, slices.Clone[[]byte]}
	framings = []framing{
		plain,
		{"gzip of franz-go", Gzip, franz(kgo.GzipCompression())},
		{"snappy of franz-go", Snappy, franz(kgo.SnappyCompression())},
		{"lz4 of franz-go", LZ4, franz(kgo.Lz4Compression())},
		{"zstd of franz-go", Zstd, franz(kgo.ZstdCompression())},
		{"gzip streamed", Gzip, streamed(stdgzip.NewWriter)},
		{"snappy of Java", Snappy, xerial},
		{"lz4 of Java", LZ4, lz4With(lz4.BlockSizeOption(lz4.Block64Kb), lz4.ChecksumOption(false))},
		{"lz4 with all checksums", LZ4, lz4With(lz4.BlockChecksumOption(true))},
		{"lz4 with a size", LZ4, func(b []byte) []byte { return lz4With(lz4.SizeOption(uint64(len(b))))(b) }},
		{"zstd streamed", Zstd, zstdWindow(21)},
		{"zstd of level 22", Zstd, zstdWindow(27)},
	}
)

func franz(codec kgo.CompressionCodec) func([]byte) []byte {
	compressor, _ := kgo.DefaultCompressor(codec)
	return func(b []byte) []byte {
		out, _ := compressor.Compress(new(bytes.Buffer), b)
		return out
	}
}

func streamed[W io.WriteCloser](open func(io.Writer) W) func([]byte) []byte {
	return func(b []byte) []byte {
		var out bytes.Buffer
		w := open(&out)
		w.Write(b)
		w.Close()
		return out.Bytes()
	}
}

func xerial(b []byte) []byte {
	out := []byte("\x82SNAPPY\x00\x00\x00\x00\x01\x00\x00\x00\x01")
	for chunk := range slices.Chunk(b, 32<<10) {
		block := snappy.Encode(nil, chunk)
		out = append(be.AppendUint32(out, uint32(len(block))), block...)
	}
	return out
}

func lz4With(options ...lz4.Option) func([]byte) []byte {
	return streamed(func(out io.Writer) *lz4.Writer {
		w := lz4.NewWriter(out)
		w.Apply(options...)
		return w
	})
}

// zstdWindow writes a frame that has no content size, and declares a window of 2^log bytes.
func zstdWindow(log byte) func([]byte) []byte {
	return func(b []byte) []byte {
		var out bytes.Buffer
		w, _ := zstd.NewWriter(&out, zstd.WithWindowSize(128<<10), zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest))
		w.Write(b)
		w.Flush() // so the header is written before the size is known
		w.Close()
		out.Bytes()[5] = (log - 10) << 3
		return out.Bytes()
	}
}

// encoded sets the length of each record, and adds its index to its offset delta.
func encoded(records ...kmsg.Record) (out []byte) {
	var body []byte
	for i, r := range records {
		r.OffsetDelta += int32(i)
		body = r.AppendTo(body[:0])
		out = append(binary.AppendVarint(out, int64(len(body)-1)), body[1:]...)
	}
	return out
}

// wrap returns a batch around n encoded records. Its CRC is right after the changes.
func (f framing) wrap(n int, records []byte, changes ...func(*kmsg.RecordBatch)) []byte {
	b := kmsg.RecordBatch{
		PartitionLeaderEpoch: -1, Magic: 2, Attributes: int16(f.compression), LastOffsetDelta: int32(n - 1),
		FirstTimestamp: baseTime, MaxTimestamp: baseTime, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
		NumRecords: int32(n), Records: f.compress(records),
	}
	for _, change := range changes {
		change(&b)
	}
	return resealed(b.AppendTo(nil))
}

func (f framing) batch(records ...kmsg.Record) []byte {
	return f.wrap(len(records), encoded(records...))
}

func resealed(batch []byte) []byte {
	be.PutUint32(batch[8:], uint32(len(batch)-12))
	be.PutUint32(batch[17:], crc32.Checksum(batch[21:], crc32.MakeTable(crc32.Castagnoli)))
	return batch
}

// sample has every form of key, value, header and timestamp. sampled is how it reads at baseOffset.
var (
	long   = bytes.Repeat([]byte("tide"), 40_000)
	sample = []kmsg.Record{
		{Key: []byte("k"), Value: long},
		{TimestampDelta64: 1 << 33},
		{Key: []byte{}, Value: []byte{}, TimestampDelta64: -5},
		{Key: []byte("gone"), Headers: []kmsg.Header{{Key: "null"}, {Value: []byte{}}, {Key: "h", Value: long[:400]}}},
	}
	sampled = []*pb.Record{
		{Offset: 100, TimestampMs: baseTime, Key: []byte("k"), Value: long},
		{Offset: 101, TimestampMs: baseTime + 1<<33},
		{Offset: 102, TimestampMs: baseTime - 5, Key: []byte{}, Value: []byte{}},
		{Offset: 103, TimestampMs: baseTime, Key: []byte("gone"), Headers: []*pb.Header{{Key: "null"}, {Value: []byte{}}, {Key: "h", Value: long[:400]}}},
	}
)

// stored returns the entry that a log makes of b.
func stored(b Batch) Entry {
	return Entry{Header{Kind: KindRecords, Codec: b.Codec, Compression: b.Compression, Count: b.Count, Base: baseOffset, Time: appendTime}, b.Payload}
}

func admitted(t testing.TB, batch []byte) Entry {
	t.Helper()
	b, _, err := FromKafka(batch)
	require.NoError(t, err)
	return stored(b)
}

// samples returns an entry with the records of sampled for each codec and compression.
func samples(t testing.TB) map[string]Entry {
	all := make(map[string]Entry)
	for _, f := range framings {
		all["kafka, "+f.name] = admitted(t, f.batch(sample...))
	}
	for _, c := range algorithms {
		b, err := Pack(sampled, c)
		require.NoError(t, err)
		all[fmt.Sprint("protobuf, ", c)] = stored(b)
	}
	return all
}

// consume reads e as a Kafka consumer does. It checks that the consumer goes on after e.
func consume(t testing.TB, e Entry) (records []*pb.Record) {
	t.Helper()
	const before = "an earlier batch"
	out, err := AppendKafka([]byte(before), e)
	require.NoError(t, err)
	require.Equal(t, before, string(out[:len(before)]))
	fetched, next := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: int64(e.Base)},
		&kmsg.FetchResponseTopicPartition{RecordBatches: out[len(before):]}, kgo.DefaultDecompressor(), nil)
	require.NoError(t, fetched.Err)
	require.Equal(t, e.Next(), uint64(next))
	times := timestamps(t, out[len(before):])
	for i, r := range fetched.Records {
		require.EqualValues(t, -1, r.LeaderEpoch)
		record := &pb.Record{Offset: uint64(r.Offset), TimestampMs: times[i], Key: r.Key, Value: r.Value}
		if e.Codec == Kafka && times[i] == -1 {
			record.TimestampMs = e.Time
		}
		for _, h := range r.Headers {
			record.Headers = append(record.Headers, &pb.Header{Key: strings.ToValidUTF8(h.Key, "?"), Value: h.Value})
		}
		records = append(records, record)
	}
	return records
}

// timestamps returns those of the records in a batch. In kgo they overflow after the year 2262.
func timestamps(t testing.TB, batch []byte) (times []int64) {
	var b kmsg.RecordBatch
	require.NoError(t, b.ReadFrom(batch))
	data, err := kgo.DefaultDecompressor().Decompress(b.Records, kgo.CompressionCodecType(b.Attributes&7))
	require.NoError(t, err)
	for len(data) > 0 {
		var r kmsg.Record
		require.NoError(t, r.ReadFrom(data))
		_, size := binary.Varint(data)
		if b.Attributes&8 != 0 { // LogAppendTime
			b.FirstTimestamp, r.TimestampDelta64 = b.MaxTimestamp, 0
		}
		times, data = append(times, b.FirstTimestamp+r.TimestampDelta64), data[size+int(r.Length):]
	}
	return times
}

// requireReads checks that all readers find these records in e, also after it was stored.
func requireReads(t *testing.T, e Entry, want ...*pb.Record) {
	t.Helper()
	decoded, err := Decode(e.Append(nil))
	require.NoError(t, err)
	require.Equal(t, e.Header, decoded.Header)
	requireRecords(t, decoded, want...)
	requireEqual(t, want, consume(t, e))
	n := 0
	for key, err := range Keys(e) {
		require.NoError(t, err)
		r := want[n]
		if !slices.ContainsFunc(r.Headers, func(h *pb.Header) bool { return strings.Contains(h.Key, "?") }) {
			require.Equal(t, RecordSize(r), key.Size)
		}
		require.Equal(t, Key{r.Offset, r.Key, r.Value == nil, key.Size}, key)
		n++
	}
	require.Len(t, want, n)
}

func kept(t testing.TB, e Entry, offsets ...uint64) Entry {
	t.Helper()
	e, err := Keep(e, func(offset uint64) bool { return slices.Contains(offsets, offset) })
	require.NoError(t, err)
	return e
}
