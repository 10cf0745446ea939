package entry

import (
	"iter"
	"math"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// Records returns an iterator over the records of e, with their offsets and timestamps set. They
// belong to the caller. The empty entry and the other kinds have none. If the payload is not as
// the format says, the last step has [ErrMalformed].
//
// The offsets of a compacted entry have gaps, also at its end. The next entry starts at e.Next().
func Records(e Entry) iter.Seq2[*pb.Record, error] { return RecordsFrom(e, 0) }

// RecordsFrom is like [Records], but skips the records before offset without decoding them.
func RecordsFrom(e Entry, offset uint64) iter.Seq2[*pb.Record, error] {
	return func(yield func(*pb.Record, error) bool) {
		s := scan(e)
		defer s.close()
		for s.next() {
			if s.offset() < offset {
				continue
			}
			if r := s.decode(); r != nil && !yield(r, nil) {
				return
			}
		}
		if err := s.err(); err != nil {
			yield(nil, err)
		}
	}
}

// decode returns a copy of the record. If it cannot, it stops the scan and returns nil.
func (s *scanner) decode() (r *pb.Record) {
	if s.header.Codec == Kafka {
		r = s.decodeKafka()
	} else {
		r = new(pb.Record)
		if s.cause = proto.Unmarshal(s.raw, r); s.cause != nil {
			return nil
		}
	}
	r.Offset, r.TimestampMs = s.offset(), s.time
	return r
}

// Key is all that compaction must know about a record.
type Key struct {
	Offset    uint64
	Key       []byte // nil if the record has none; the empty key is a key
	Tombstone bool   // the record has no value
	Size      int    // see RecordSize
}

// Keys is like [Records], but allocates nothing for a record. The bytes of a key are valid only
// until the next step.
func Keys(e Entry) iter.Seq2[Key, error] {
	return func(yield func(Key, error) bool) {
		s := scan(e)
		defer s.close()
		for s.next() {
			if !yield(Key{s.offset(), s.key, s.value == nil, s.size}, nil) {
				return
			}
		}
		if err := s.err(); err != nil {
			yield(Key{}, err)
		}
	}
}

// Keep returns e as a compacted entry, with only the records for which keep returns true. It calls
// keep once for each record, in order. Any other kind is returned as it is. The error is
// [ErrMalformed].
//
// The result has the offsets, times, producer and codec of e. It has the same compression too,
// unless that saves nothing. If all records stay, it shares the payload of e. If none stays, it is
// the empty entry.
func Keep(e Entry, keep func(offset uint64) bool) (Entry, error) {
	if e.Kind != KindRecords {
		return e, nil
	}
	s := scan(e)
	defer s.close()
	kept := newScratch(len(s.rest))
	defer kept.recycle()

	var deltas []byte
	count, maxTime := 0, int64(math.MinInt64)
	for s.next() {
		if !keep(s.offset()) {
			continue
		}
		count++
		if e.Codec == Protobuf {
			kept.data = appendField(kept.data, recordsField, s.raw)
			deltas = protowire.AppendVarint(deltas, uint64(s.delta))
			continue
		}
		kept.data = append(kept.data, s.raw...)
		if s.untimed {
			s.time = absent
		}
		maxTime = max(maxTime, s.time)
	}
	if err := s.err(); err != nil {
		return Entry{}, err
	}

	e.Compacted = true
	switch {
	case count == 0:
		e.Codec, e.Compression, e.Payload = NoCodec, None, nil
	case int64(count) == s.index && !s.stray:
	case e.Codec == Kafka:
		e.Payload = repackKafka(e.Payload, kept.data, count, maxTime)
	default:
		e.Compression, e.Payload = repackProtobuf(e.Compression, kept.data, deltas)
	}
	return e, nil
}
