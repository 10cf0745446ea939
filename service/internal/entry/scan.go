package entry

import (
	"fmt"

	"github.com/tidemark/tidemark/service/reason"
)

// record is a record of either codec, parsed in place.
type record struct {
	raw         []byte // as the codec has it
	delta       int64  // its offset minus the base of the entry
	time        int64  // for a record without a timestamp, the time of the append
	untimed     bool
	key, value  []byte // nil for null
	headers     []byte // encoded; with Protobuf, among other fields
	headerCount int
	size        int // see RecordSize
}

// scanner steps through the records of an entry. All readers of records use it.
type scanner struct {
	record // valid until next or close

	header     Header
	rest       []byte // the records after this one
	left       uint32 // their number
	index      int64  // of the next record in the batch
	deltas     []byte // Protobuf: the rest of offset_delta, or nil if the batch has none
	stray      bool   // Protobuf: the batch has offset_delta, but the entry is not compacted
	items      int    // Protobuf: all records, and the headers so far
	baseTime   int64  // Kafka
	appendTime bool   // Kafka: the timestamps of the records do not count
	scratch    *scratch
	cause      error // why the scan has stopped early
}

// scan returns a scanner that is before the first record of e. The caller must close it.
func scan(e Entry) scanner {
	s := scanner{header: e.Header, record: record{delta: -1}}
	switch e.Codec {
	case NoCodec:
		return s
	case Protobuf:
		s.cause = s.openProtobuf(e.Payload)
	case Kafka:
		s.cause = s.openKafka(e.Payload)
	default:
		s.cause = fmt.Errorf("unknown %v", e.Codec)
	}
	if s.cause == nil && (s.left == 0 || s.left > e.Count || s.left < e.Count && !e.Compacted) {
		s.cause = fmt.Errorf("the batch has %d records, and the entry takes %d offsets", s.left, e.Count)
	}
	return s
}

// next moves to the next record. It returns false after the last one, and after an error.
func (s *scanner) next() bool {
	if s.cause != nil {
		return false
	}
	if s.left == 0 {
		if s.header.Codec == Kafka && len(s.rest) > 0 || len(s.deltas) > 0 {
			s.cause = fmt.Errorf("bytes follow the last of %d records", s.index)
		}
		return false
	}
	before := s.delta
	var err error
	if s.header.Codec == Kafka {
		if err = s.parseKafka(s.rest, s.baseTime); err == nil {
			s.rest = s.rest[len(s.raw):]
		}
	} else {
		err = s.nextProtobuf()
	}
	s.left--
	// Each later record needs an offset too. Unless the entry is compacted, that leaves one choice.
	if last := int64(s.header.Count-s.left) - 1; err == nil && (s.delta <= before || s.delta > last) {
		err = fmt.Errorf("offset delta %d, want %d to %d", s.delta, before+1, last)
	}
	if err != nil {
		if s.cause = err; reason.Of(err) == reason.None {
			s.cause = fmt.Errorf("record %d: %w", s.index, err)
		}
		return false
	}
	if s.untimed || s.appendTime {
		s.time = s.header.Time
	}
	s.index++
	return true
}

func (s *scanner) offset() uint64 { return s.header.Base + uint64(s.delta) }

// err returns the error for a stored entry. It has no reason, since the reader is not at fault.
func (s *scanner) err() error {
	if s.cause == nil {
		return nil
	}
	return malformed("%v", s.cause)
}

func (s *scanner) close() {
	if s.scratch != nil {
		s.scratch.recycle()
	}
}
