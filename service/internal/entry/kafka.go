package entry

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"slices"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

// ErrChecksum says that a Kafka batch has a wrong CRC or length. It may have been damaged on its
// way to the server, so the client should send it again.
var ErrChecksum = errors.New("the Kafka batch is damaged")

// The header of a Kafka batch, by section 4 of the format.
const (
	atBaseOffset  = 0
	atLength      = 8
	atLeaderEpoch = 12 // the length counts from here
	atMagic       = 16
	atCRC         = 17
	atAttributes  = 21 // the CRC covers the bytes from here
	atLastDelta   = 23
	atBaseTime    = 27
	atMaxTime     = 35
	atProducer    = 43
	atEpoch       = 51
	atSequence    = 53
	atRecordCount = 57
	atRecords     = 61

	kafkaMagic = 2
	absent     = -1 // for a timestamp, a producer, or the length of a null

	attributeCompression = 7
	attributeAppendTime  = 1 << 3
	attributeTransaction = 1 << 4
	attributeControl     = 1 << 5
)

var (
	be         = binary.BigEndian
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

// FromKafka checks a producer's RecordBatch by all rules of section 4 of the format. The payload of
// the result is batch itself. FromKafka allocates nothing for a valid, uncompressed batch.
//
// The reason of an error is Unsupported for an older message format, TooLarge
// beyond MaxKafkaBatch, MaxKafkaExpanded or MaxItems, and otherwise Invalid. See also [ErrChecksum].
func FromKafka(batch []byte) (Batch, Producer, error) {
	if err := checkKafkaHeader(batch); err != nil {
		return Batch{}, Producer{}, err
	}
	producer, err := kafkaProducer(batch)
	if err != nil {
		return Batch{}, Producer{}, err
	}
	b := Batch{Codec: Kafka, Count: be.Uint32(batch[atRecordCount:]), MinTime: math.MaxInt64, MaxTime: math.MinInt64, Payload: batch}
	b.Transactional = IsTransactional(batch)
	s := scan(Entry{Header{Kind: KindRecords, Codec: Kafka, Count: b.Count}, batch})
	defer s.close()
	b.Expanded = atRecords + len(s.rest)
	if s.cause == nil {
		usual := b.skimKafka(s.rest, s.baseTime)
		if usual {
			return b, producer, nil
		}
	}
	for s.next() {
		b.MaxRecord = max(b.MaxRecord, s.size)
		b.noteTime(s.time, s.untimed)
	}
	switch {
	case reason.Of(s.cause) == reason.TooLarge:
		return Batch{}, Producer{}, s.cause
	case s.cause != nil:
		return Batch{}, Producer{}, reason.New(reason.Invalid, "the Kafka batch is not valid: %v", s.cause)
	}
	return b, producer, nil
}

// RestampKafka returns a copy of a batch from [FromKafka] that has the compression c. With appendTime,
// all its records take the time of the append.
func RestampKafka(b Batch, c Compression, appendTime bool) Batch {
	old := b.Payload
	if KafkaCompression(old) == c {
		b.Payload = bytes.Clone(old)
	} else {
		s := scan(Entry{Header{Kind: KindRecords, Codec: Kafka, Count: b.Count}, old})
		defer s.close()
		b.Payload = c.appendKafka(old[:atRecords:atRecords], s.rest)
	}
	attributes := uint16(c) | be.Uint16(old[atAttributes:])&attributeTransaction
	if appendTime {
		attributes |= attributeAppendTime
		b.MinTime, b.MaxTime, b.Untimed = math.MaxInt64, math.MinInt64, true
	}
	be.PutUint16(b.Payload[atAttributes:], attributes)
	sealKafka(b.Payload)
	return b
}

// IsTransactional reports whether the header of a Kafka batch says that it is part of a transaction.
func IsTransactional(batch []byte) bool {
	return len(batch) >= atRecords && be.Uint16(batch[atAttributes:])&attributeTransaction != 0
}

func hasAppendTime(batch []byte) bool {
	return be.Uint16(batch[atAttributes:])&attributeAppendTime != 0
}

// checkKafkaHeader checks rules 1 to 4.
func checkKafkaHeader(batch []byte) error {
	if len(batch) > atMagic && batch[atMagic] != kafkaMagic {
		return reason.New(reason.Unsupported, "the Kafka batch has message format %d, want 2: use a client for Kafka 0.11 or later",
			batch[atMagic])
	}
	if len(batch) < atRecords {
		return reason.New(reason.Invalid, "%w: it has %d bytes, want at least %d", ErrChecksum, len(batch), atRecords)
	}
	size := atLeaderEpoch + uint64(be.Uint32(batch[atLength:]))
	if size < atRecords || size > uint64(len(batch)) {
		return reason.New(reason.Invalid, "%w: it has %d bytes, and its header says %d", ErrChecksum, len(batch), size)
	}
	if got, want := crc32.Checksum(batch[atAttributes:size], castagnoli), be.Uint32(batch[atCRC:]); got != want {
		return reason.New(reason.Invalid, "%w: CRC %08x, want %08x", ErrChecksum, got, want)
	}
	attributes := be.Uint16(batch[atAttributes:])
	count, last := int32(be.Uint32(batch[atRecordCount:])), int32(be.Uint32(batch[atLastDelta:]))
	switch {
	case size < uint64(len(batch)):
		return reason.New(reason.Invalid, "%d bytes follow the Kafka batch; want one batch for each partition",
			uint64(len(batch))-size)
	case size > MaxKafkaBatch:
		return tooManyBytes(len(batch), MaxKafkaBatch)
	case attributes&^attributeTransaction > uint16(Zstd):
		return reason.New(reason.Invalid,
			"the Kafka batch has the attributes %#x; a producer may only set a compression from 0 to 4, and the bit for a transaction",
			attributes)
	case count < 1 || last != count-1:
		return reason.New(reason.Invalid, "the Kafka batch has %d records and the last offset delta %d; want records with deltas from 0 up",
			count, last)
	}
	return nil
}

// kafkaProducer checks rule 5.
func kafkaProducer(batch []byte) (Producer, error) {
	id := int64(be.Uint64(batch[atProducer:]))
	epoch, sequence := int16(be.Uint16(batch[atEpoch:])), int32(be.Uint32(batch[atSequence:]))
	if id == absent && !IsTransactional(batch) { // clients differ in what they put in the other two fields
		return Producer{}, nil
	}
	if id < 1 || epoch < 0 || sequence < 0 {
		return Producer{}, reason.New(reason.Invalid,
			"the Kafka batch has producer %d, epoch %d and sequence %d; want producer -1, or one from InitProducerId and nothing negative",
			id, epoch, sequence)
	}
	return Producer{uint64(id), uint32(epoch), uint32(sequence)}, nil
}

// KafkaCompression returns the compression that the header of a Kafka batch names. It returns None
// if batch is too short for a header.
func KafkaCompression(batch []byte) Compression {
	if len(batch) < atRecords {
		return None
	}
	return Compression(be.Uint16(batch[atAttributes:]) & attributeCompression)
}

// KafkaRecords returns the number of records in a batch from [AppendKafka].
func KafkaRecords(batch []byte) int { return int(be.Uint32(batch[atRecordCount:])) }

// AppendKafka appends e to dst as one RecordBatch for a Kafka consumer, by section 6 of the format.
// It appends nothing for a trim or a command. With [ErrMalformed] it returns dst as it was.
func AppendKafka(dst []byte, e Entry) ([]byte, error) {
	if e.Kind != KindRecords && e.Kind != KindMarker {
		return dst, nil
	}
	var out []byte
	if e.Kind == KindMarker {
		out = appendControlBatch(dst, e)
	} else if e.Codec != Kafka {
		var err error
		if out, err = transcode(dst, e); err != nil {
			return dst, err
		}
	} else if len(e.Payload) < atRecords {
		return dst, malformed("a Kafka batch of %d bytes has no header", len(e.Payload))
	} else {
		out = append(dst, e.Payload...)
	}
	batch := out[len(dst):]
	be.PutUint64(batch[atBaseOffset:], e.Base)
	be.PutUint32(batch[atLeaderEpoch:], math.MaxUint32) // -1
	if hasAppendTime(batch) {
		be.PutUint64(batch[atMaxTime:], uint64(e.Time))
	}
	if e.Codec != Kafka || be.Uint32(batch[atLastDelta:]) != e.Count-1 || hasAppendTime(batch) {
		be.PutUint32(batch[atLastDelta:], e.Count-1)
		sealKafka(batch)
	}
	return out, nil
}

// blankKafka is the header of a batch without records, times or producer.
var blankKafka = func() (h [atRecords]byte) {
	h[atMagic] = kafkaMagic
	for i := atBaseTime; i < atRecordCount; i++ {
		h[i] = 0xff
	}
	return h
}()

// transcode appends the records of e as a Kafka batch. The caller sets the offsets, and seals it.
func transcode(dst []byte, e Entry) ([]byte, error) {
	s := scan(e)
	defer s.close()
	start := len(dst)
	dst = append(slices.Grow(dst, atRecords+len(s.rest)), blankKafka[:]...)
	count, baseTime, maxTime := uint32(0), int64(absent), int64(absent)
	for ; s.next(); count++ {
		if count == 0 {
			baseTime, maxTime = s.time, s.time
		}
		maxTime = max(maxTime, s.time)
		dst = appendKafkaRecord(dst, &s.record, baseTime)
	}
	be.PutUint64(dst[start+atBaseTime:], uint64(baseTime))
	be.PutUint64(dst[start+atMaxTime:], uint64(maxTime))
	be.PutUint32(dst[start+atRecordCount:], count)
	return dst, s.err()
}

// PackKafka returns a Kafka batch that has one record, the compression c and no producer. It checks no limit.
// With Zstd, it takes seconds to shrink a batch above 1 MiB as far as it can, since most logs refuse such a batch.
func PackKafka(r *pb.Record, c Compression) []byte {
	body := []byte{0, 0, 0} // the attributes, and the deltas of the timestamp and the offset
	body = appendNullable(appendNullable(body, r.Key), r.Value)
	body = binary.AppendVarint(body, int64(len(r.Headers)))
	for _, h := range r.Headers {
		body = append(binary.AppendVarint(body, int64(len(h.Key))), h.Key...)
		body = appendNullable(body, h.Value)
	}
	records := appendNullable(nil, body)
	batch := c.appendKafka(bytes.Clone(blankKafka[:]), records)
	if c == Zstd && len(batch) > usualKafkaBatch {
		batch = appendTightZstd(bytes.Clone(blankKafka[:]), records)
	}
	be.PutUint16(batch[atAttributes:], uint16(c))
	be.PutUint64(batch[atBaseTime:], uint64(r.TimestampMs))
	be.PutUint64(batch[atMaxTime:], uint64(r.TimestampMs))
	be.PutUint32(batch[atRecordCount:], 1)
	sealKafka(batch)
	return batch
}

// sealKafka sets the length and the CRC.
func sealKafka(batch []byte) {
	be.PutUint32(batch[atLength:], uint32(len(batch)-atLeaderEpoch))
	be.PutUint32(batch[atCRC:], crc32.Checksum(batch[atAttributes:], castagnoli))
}

// openKafka prepares s for the records of a Kafka batch.
func (s *scanner) openKafka(batch []byte) (err error) {
	if len(batch) < atRecords || len(batch) > MaxKafkaExpanded {
		return fmt.Errorf("a Kafka batch of %d bytes, want %d to %d", len(batch), atRecords, MaxKafkaExpanded)
	}
	s.left, s.baseTime = be.Uint32(batch[atRecordCount:]), int64(be.Uint64(batch[atBaseTime:]))
	s.rest, s.appendTime = batch[atRecords:], hasAppendTime(batch)
	if c := KafkaCompression(batch); c != None {
		s.scratch = newScratch(c.kafkaBound(s.rest))
		s.rest, err = s.scratch.expandKafka(c, s.rest)
	}
	return err
}

// repackKafka returns a batch like old that has only the given records. Their bytes are unchanged,
// and so is the base timestamp. That keeps the timestamp of each.
func repackKafka(old, records []byte, count int, maxTime int64) []byte {
	c := KafkaCompression(old)
	batch := append(make([]byte, 0, atRecords+len(records)), old[:atRecords]...)
	if batch = c.appendKafka(batch, records); len(batch) > atRecords+len(records) {
		c, batch = None, append(batch[:atRecords], records...) // which is sure to be within MaxKafkaExpanded
	}
	be.PutUint16(batch[atAttributes:], be.Uint16(old[atAttributes:])&^attributeCompression|uint16(c))
	be.PutUint64(batch[atMaxTime:], uint64(maxTime))
	be.PutUint32(batch[atRecordCount:], uint32(count))
	sealKafka(batch)
	return batch
}
