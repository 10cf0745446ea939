package entry

import (
	"bytes"
	"encoding/hex"
	"math/rand/v2"
	"os"
	"regexp"
	"runtime/metrics"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

var algorithms = []Compression{None, Gzip, Snappy, LZ4, Zstd}

// worked returns an example in section 9 of the package comment, counted from 0.
func worked(t testing.TB, example int) []byte {
	doc, err := os.ReadFile("doc.go")
	require.NoError(t, err)
	block := regexp.MustCompile(`(//\t[0-9a-f ]+\|.*\n)+`).FindAll(doc, -1)[example]
	data, err := hex.DecodeString(regexp.MustCompile(`//|\|.*|\s`).ReplaceAllString(string(block), ""))
	require.NoError(t, err)
	return data
}

func packed(t testing.TB, c Compression, records ...*pb.Record) Entry {
	b, err := Pack(records, c)
	require.NoError(t, err)
	return Entry{Header{Kind: KindRecords, Codec: b.Codec, Compression: b.Compression, Count: b.Count}, b.Payload}
}

func collect(e Entry) (records []*pb.Record, err error) {
	for r, err := range Records(e) {
		if err != nil {
			return records, err
		}
		records = append(records, r)
	}
	return records, nil
}

func requireRecords(t *testing.T, e Entry, want ...*pb.Record) {
	t.Helper()
	got, err := collect(e)
	require.NoError(t, err)
	requireEqual(t, want, got)
}

func requireEqual(t *testing.T, want, got []*pb.Record) {
	t.Helper()
	require.True(t, proto.Equal(&pb.RecordBatch{Records: want}, &pb.RecordBatch{Records: got}), "got %.999v\nwant %.999v", got, want)
}

func TestWorkedBytesDecodeAndEncode(t *testing.T) {
	want := packed(t, None, &pb.Record{Key: []byte("k"), Value: []byte("hi")}, &pb.Record{Value: []byte("!"), TimestampMs: 2000})
	want.Term, want.Base, want.Time, want.MaxTime, want.Producer = 1, 5, 1000, 2000, Producer{7, 1, 9}
	require.Equal(t, worked(t, 0), want.Append(nil))
	require.Len(t, worked(t, 0), want.Size())

	got, err := Decode(worked(t, 0))
	require.NoError(t, err)
	require.Equal(t, want, got)
	requireRecords(t, got,
		&pb.Record{Key: []byte("k"), Value: []byte("hi"), TimestampMs: 1000, Offset: 5},
		&pb.Record{Value: []byte("!"), TimestampMs: 2000, Offset: 6})
}

func TestEachRuleRefuses(t *testing.T) {
	with := func(at int, value byte) []byte { data := worked(t, 0); data[at] = value; return data }
	marker := func(at int, value byte) []byte { data := worked(t, 3); data[at] = value; return data }
	for name, c := range map[string]struct {
		data []byte
		want error
	}{
		"1 short":                {worked(t, 0)[:39], ErrMalformed},
		"1 short producer":       {worked(t, 0)[:55], ErrMalformed},
		"2 format":               {with(0, 2), ErrVersion},
		"2 kind":                 {with(1, 7), ErrVersion},
		"5 noop with bytes":      {Entry{Header{Kind: KindNoop}, []byte{0}}.Append(nil), ErrMalformed},
		"5 conf without bytes":   {Entry{Header{Kind: KindConf}, nil}.Append(nil), ErrMalformed},
		"5 noop with a count":    {Entry{Header{Kind: KindNoop, Count: 1}, nil}.Append(nil), ErrMalformed},
		"2 codec":                {with(2, 3), ErrVersion},
		"2 flag":                 {with(3, 1<<5), ErrVersion},
		"2 compression":          {with(3, 5<<2), ErrVersion},
		"2 transaction alone":    {with(3, 1<<6), ErrVersion},
		"4 transaction":          {marker(56, 0), ErrMalformed},
		"5 marker with a count":  {marker(4, 2), ErrMalformed},
		"5 marker's outcome":     {marker(64, 2), ErrMalformed},
		"5 marker's first":       {marker(65, 13), ErrMalformed},
		"5 part of a link":       {append(worked(t, 3), 0), ErrMalformed},
		"5 link to itself":       {Mark(Producer{ID: 7}, 5, Marker{Children: []Link{{}}}).Append(nil), ErrMalformed},
		"3 base":                 {with(23, 0x80), ErrMalformed},
		"4 id":                   {with(40, 0), ErrMalformed},
		"4 sequence":             {with(55, 0x80), ErrMalformed},
		"5 count":                {with(4, 0), ErrMalformed},
		"5 codec":                {with(2, 0), ErrMalformed},
		"5 large count":          {with(7, 0x80), ErrMalformed},
		"5 empty with bytes":     {Entry{Header{Kind: KindRecords, Compacted: true, Count: 1}, []byte{0}}.Append(nil), ErrMalformed},
		"5 empty, not compacted": {Entry{Header{Kind: KindRecords, Count: 1}, nil}.Append(nil), ErrMalformed},
		"5 compressed Kafka":     {Entry{Header{Kind: KindRecords, Codec: Kafka, Compression: Gzip, Count: 1}, nil}.Append(nil), ErrMalformed},
		"5 compacted command":    {Entry{Header{Kind: KindCommand, Compacted: true}, nil}.Append(nil), ErrMalformed},
		"5 command":              {with(1, 5), ErrMalformed},
		"5 trim":                 {Trim(1).Append(nil), ErrMalformed},
		"5 short trim":           {Trim(0).Append(nil)[:47], ErrMalformed},
	} {
		_, err := Decode(c.data)
		require.ErrorIs(t, err, c.want, name)
	}
}

func TestEachCompressionKeepsTheRecords(t *testing.T) {
	records := []*pb.Record{
		{Value: bytes.Repeat([]byte("tide"), 1000), TimestampMs: -5},
		{Key: []byte{}, Value: []byte{}, TimestampMs: 1, Offset: 1},
		{Key: []byte("tombstone"), Headers: []*pb.Header{{Key: "h"}}, TimestampMs: 1, Offset: 2},
	}
	noise := make([]byte, 1000)
	rand.NewChaCha8([32]byte{}).Read(noise)
	for _, c := range algorithms {
		parsed, err := ParseCompression(c.String())
		require.NoError(t, err)
		e := packed(t, parsed, records...)
		require.Equal(t, c, e.Compression)
		require.Equal(t, c != None, len(e.Payload) < 1000)
		requireRecords(t, e, records...)
		require.Equal(t, None, packed(t, c, &pb.Record{Value: noise}).Compression)

		largest := &pb.Record{Value: make([]byte, MaxPayload-10)}
		requireRecords(t, packed(t, c, largest), largest)
	}
}

func TestPackRefuses(t *testing.T) {
	for want, cases := range map[reason.Reason][][]*pb.Record{
		reason.Invalid:  {nil, {{Headers: []*pb.Header{{Key: "\xff"}}}}},
		reason.TooLarge: {{{Value: make([]byte, MaxPayload)}}, {{Headers: make([]*pb.Header, MaxItems)}}},
	} {
		for _, records := range cases {
			_, err := Pack(records, None)
			require.Equal(t, want, reason.Of(err))
		}
	}
}

func TestCutRecordAfterTheLastIsMalformed(t *testing.T) {
	e := packed(t, None, &pb.Record{})
	e.Payload = append(e.Payload, 0x0a, 0x7f, 1)
	_, err := collect(e)
	require.ErrorIs(t, err, ErrMalformed)
}

// allocated returns the bytes that f allocates. Unlike ReadMemStats, it is fast enough for fuzzing.
func allocated(f func()) uint64 {
	sample := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(sample)
	before := sample[0].Value.Uint64()
	f()
	metrics.Read(sample)
	return sample[0].Value.Uint64() - before
}

func TestBombsAreRefusedWithLittleMemory(t *testing.T) {
	huge := make([]byte, 64<<20)
	manyRecords := bytes.Repeat([]byte{0x0a, 0}, MaxPayload/2)
	manyHeaders := slices.Concat([]byte{0x0a, 0x80, 0x80, 0x80, 1}, bytes.Repeat([]byte{0x1a, 0}, 1<<20))
	for _, c := range algorithms[1:] {
		honest := c.compress(huge)
		lying := slices.Concat(le.AppendUint32(nil, 1000), honest[sizePrefix:])
		for name, e := range map[string]Entry{
			"honest":  {Header{Count: 1}, honest},
			"lying":   {Header{Count: 1}, lying},
			"records": {Header{Count: MaxPayload / 2}, c.compress(manyRecords)},
			"headers": {Header{Count: 1}, c.compress(manyHeaders)},
		} {
			e.Kind, e.Codec, e.Compression = KindRecords, Protobuf, c
			var err error
			require.Less(t, allocated(func() { _, err = collect(e) }), uint64(2*MaxPayload), "%v %s", c, name)
			require.ErrorIs(t, err, ErrMalformed, "%v %s", c, name)
		}
	}
}

func FuzzEntry(f *testing.F) {
	for i := range 4 {
		f.Add(worked(f, i))
	}
	f.Add(Trim(0).Append(nil))
	for _, c := range algorithms {
		f.Add(packed(f, c, &pb.Record{Value: []byte(strings.Repeat("ab", 100)), Headers: []*pb.Header{{Key: "h"}}}).Append(nil))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		e, err := Decode(data)
		if err != nil {
			return
		}
		require.Equal(t, data, e.Append(nil))
		require.Less(t, allocated(func() {
			for range Keys(e) {
			}
		}), uint64(maxAllocated))
		AppendKafka(nil, e)
		odd, keepErr := Keep(e, func(offset uint64) bool { return offset%2 == 1 })
		records, err := collect(e)
		if err != nil {
			require.ErrorIs(t, err, ErrMalformed)
			return
		}
		if e.Kind != KindRecords {
			require.Empty(t, records) // although a marker takes an offset
		} else if !e.Compacted {
			require.Len(t, records, int(e.Count))
		}
		if e.Codec == Protobuf { // the other targets have Kafka batches with the right CRC
			known := new(pb.RecordBatch) // a Kafka consumer gets no unknown fields
			data, _ := proto.Marshal(&pb.RecordBatch{Records: records})
			require.NoError(t, proto.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(data, known))
			requireEqual(t, known.Records, consume(t, e))
		}
		require.NoError(t, keepErr)
		requireRecords(t, odd, slices.DeleteFunc(records, func(r *pb.Record) bool { return r.Offset%2 == 0 })...)
	})
}

func TestEntriesOfRaftDecodeAndHaveNoRecords(t *testing.T) {
	for kind, payload := range map[Kind][]byte{KindNoop: {}, KindConf: {8, 0}} {
		want := Entry{Header{Kind: kind, Term: 3, Base: 5}, payload}
		got, err := Decode(want.Append(nil))
		require.NoError(t, err)
		require.Equal(t, want, got)
		for range Records(got) {
			t.Fatalf("a %v has a record", kind)
		}
	}
}
