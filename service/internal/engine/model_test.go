package engine

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/wal"
)

const keepTombstones = time.Hour

// compacting is a small log that is set to compact.
func compacting() *pb.LogConfig {
	return &pb.LogConfig{Compact: true, SegmentBytes: wal.MinSegmentSize, DeleteRetentionMs: uint64(keepTombstones.Milliseconds())}
}

// written is a record of the model.
type written struct {
	key, value []byte
	cleanable  time.Time // the start of the first compaction after its append; zero if there was none
}

// model has all records that were ever appended to a log, by offset.
type model []written

// randomBatch returns a batch of either codec for the next offsets, and the model after it.
func (m model) randomBatch(random *rand.Rand) (entry.Batch, model) {
	records := make([]*pb.Record, 1+random.IntN(6))
	m = slices.Clip(m)
	for i := range records {
		r := &pb.Record{Key: fmt.Append(nil, random.IntN(1+random.IntN(60))), Value: fmt.Append(nil, len(m), strings.Repeat("~", 300))}
		switch random.IntN(16) {
		case 0:
			r.Key = nil
		case 1:
			r.Key = []byte{}
		case 2:
			r.Key, r.Value = nil, nil
		case 3, 4, 5:
			r.Value = nil
		}
		records[i], m = r, append(m, written{key: r.Key, value: r.Value})
	}
	if random.IntN(2) == 0 {
		return kafkaBatch(records), m
	}
	b, err := entry.Pack(records, []entry.Compression{entry.None, entry.None, entry.Snappy}[random.IntN(3)])
	if err != nil {
		panic(err)
	}
	return b, m
}

func kafkaBatch(records []*pb.Record) entry.Batch {
	now := time.Now().UnixMilli()
	k := kmsg.RecordBatch{
		Magic: 2, NumRecords: int32(len(records)), LastOffsetDelta: int32(len(records) - 1),
		FirstTimestamp: now, MaxTimestamp: now, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
	}
	for i, r := range records {
		body := (&kmsg.Record{OffsetDelta: int32(i), Key: r.Key, Value: r.Value}).AppendTo(nil)[1:]
		k.Records = append(binary.AppendVarint(k.Records, int64(len(body))), body...)
	}
	data := k.AppendTo(nil)
	binary.BigEndian.PutUint32(data[8:], uint32(len(data)-12))
	binary.BigEndian.PutUint32(data[17:], crc32.Checksum(data[21:], crc32.MakeTable(crc32.Castagnoli)))
	b, _, err := entry.FromKafka(data)
	if err != nil {
		panic(err)
	}
	return b
}

// cleaned returns the model after a compaction has begun.
func (m model) cleaned() model {
	m = slices.Clone(m)
	for i := range m {
		if m[i].cleanable.IsZero() {
			m[i].cleanable = time.Now()
		}
	}
	return m
}

// scan reads up to the high watermark. It checks that there is no hole between the entries.
func scan(c Cursor, visit func(*pb.Record)) error {
	for e, err := range c.Entries() {
		if err != nil {
			return err
		} else if e.Base > c.Offset() || e.Next() <= c.Offset() {
			return fmt.Errorf("the cursor at %d yields %+v", c.Offset(), e.Header)
		}
		for r, err := range entry.RecordsFrom(e, c.Offset()) {
			if err != nil {
				return err
			}
			visit(r)
		}
		c.Advance(e.Next())
	}
	return nil
}

// check scans p from an offset on, and compares it with the model at the time now.
func (m model) check(p Partition, from uint64, now time.Time) (records []*pb.Record, err error) {
	c, err := p.Cursor(from)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	if err := scan(c, func(r *pb.Record) { records = append(records, r) }); err != nil {
		return nil, err
	} else if c.Offset() != uint64(len(m)) {
		return nil, fmt.Errorf("the scan from %d ends at %d, want %d", from, c.Offset(), len(m))
	}
	return records, m.compare(records, from, now)
}

func (m model) compare(records []*pb.Record, from uint64, now time.Time) error {
	same := func(a, b []byte) bool { return (a == nil) == (b == nil) && string(a) == string(b) }
	got, want := map[string]uint64{}, map[string]uint64{} // the offset of the last record of each key
	present := make([]bool, len(m))
	for i, r := range records {
		if r.Offset < from || i > 0 && r.Offset <= records[i-1].Offset || !same(r.Key, m[r.Offset].key) || !same(r.Value, m[r.Offset].value) {
			return fmt.Errorf("the scan from %d has the wrong record %.80s", from, r)
		}
		if present[r.Offset] = true; r.Key != nil {
			got[string(r.Key)] = r.Offset
		}
	}
	for offset := from; offset < uint64(len(m)); offset++ {
		if key := m[offset].key; key != nil {
			want[string(key)] = offset
		} else if !present[offset] {
			return fmt.Errorf("record %d has no key, and is missing", offset)
		}
	}
	maps.DeleteFunc(want, func(_ string, offset uint64) bool {
		r := m[offset]
		return !present[offset] && r.value == nil && !r.cleanable.IsZero() && now.Sub(r.cleanable) >= keepTombstones
	})
	if !maps.Equal(got, want) {
		return fmt.Errorf("the scan from %d has these last offsets:\n%v, want\n%v", from, got, want)
	}
	return nil
}

// repeatedKey returns an error if a key occurs twice.
func repeatedKey(records []*pb.Record) error {
	seen := map[string]bool{}
	for _, r := range records {
		if r.Key != nil {
			if seen[string(r.Key)] {
				return fmt.Errorf("key %q occurs again at offset %d", r.Key, r.Offset)
			}
			seen[string(r.Key)] = true
		}
	}
	return nil
}
