package entry

import (
	"iter"
	"math"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

// Field numbers in record.proto.
const (
	recordsField = 1 // of RecordBatch
	headersField = 3 // of Record
)

// Batch is the payload of an entry, with all that the engine must know about it.
type Batch struct {
	Codec       Codec
	Compression Compression
	Count       uint32 // of records
	MaxTime     int64  // the highest timestamp that a record has; math.MinInt64 if none has one
	Untimed     bool   // a record has no timestamp, and takes the time of the append
	Payload     []byte
}

// Pack encodes records and compresses them with c. If that saves nothing, the batch stays
// uncompressed. Pack does not keep the records.
//
// The reason of an error is Invalid if there is no record or one cannot be encoded, and TooLarge
// beyond MaxPayload or MaxItems.
func Pack(records []*pb.Record, c Compression) (Batch, error) {
	if len(records) == 0 {
		return Batch{}, reason.New(reason.Invalid, "the append has no records")
	}
	b := Batch{Codec: Protobuf, Count: uint32(len(records)), MaxTime: math.MinInt64}
	items := len(records)
	for _, r := range records {
		items += len(r.GetHeaders())
		if t := r.GetTimestampMs(); t == 0 {
			b.Untimed = true
		} else {
			b.MaxTime = max(b.MaxTime, t)
		}
	}
	if items > MaxItems {
		return Batch{}, TooManyItems(items)
	}
	var err error
	if b.Payload, err = proto.Marshal(&pb.RecordBatch{Records: records}); err != nil {
		return Batch{}, reason.New(reason.Invalid, "encode the records: %w", err)
	}
	if size := len(b.Payload); size > MaxPayload {
		return Batch{}, reason.New(reason.TooLarge, "the batch has %d bytes, and the limit is %d",
			size, MaxPayload).WithExpected(MaxPayload, uint64(size))
	}
	if packed := c.compress(b.Payload); packed != nil {
		b.Compression, b.Payload = c, packed
	}
	return b, nil
}

// TooManyItems returns the error for a batch with more than MaxItems records and headers.
func TooManyItems(items int) error {
	return reason.New(reason.TooLarge, "the batch has %d records and headers, and the limit is %d",
		items, MaxItems).WithExpected(MaxItems, uint64(items))
}

// RecordSize returns the number of bytes in the key, the value and the headers of r. Limits on
// records and on reads count these bytes.
func RecordSize(r *pb.Record) int {
	size := len(r.GetKey()) + len(r.GetValue())
	for _, h := range r.GetHeaders() {
		size += len(h.GetKey()) + len(h.GetValue())
	}
	return size
}

// Records returns an iterator over the records of e, with their offsets and timestamps set. They
// belong to the caller. A trim or a command has none. If the payload is not as the format says, the
// last step has [ErrMalformed].
func Records(e Entry) iter.Seq2[*pb.Record, error] { return RecordsFrom(e, 0) }

// RecordsFrom is like [Records], but skips the records before offset without decoding them.
func RecordsFrom(e Entry, offset uint64) iter.Seq2[*pb.Record, error] {
	return func(yield func(*pb.Record, error) bool) {
		if e.Kind != KindRecords {
			return
		}
		batch, err := e.batch()
		if err != nil {
			yield(nil, err)
			return
		}
		at := e.Base
		for data := range fields(batch, recordsField) {
			if at >= offset {
				r := new(pb.Record)
				if err := proto.Unmarshal(data, r); err != nil {
					yield(nil, malformed("record %d: %v", at, err))
					return
				}
				r.Offset = at
				if r.TimestampMs == 0 {
					r.TimestampMs = e.Time
				}
				if !yield(r, nil) {
					return
				}
			}
			at++
		}
	}
}

// batch returns the RecordBatch of e, once it is sure that its records are few enough to decode.
func (e Entry) batch() ([]byte, error) {
	batch, err := e.Compression.expand(e.Payload)
	if err != nil {
		return nil, err
	}
	for rest := batch; len(rest) > 0; {
		_, _, size := protowire.ConsumeField(rest)
		if size < 0 {
			return nil, malformed("byte %d of the batch: %v", len(batch)-len(rest), protowire.ParseError(size))
		}
		rest = rest[size:]
	}
	records, headers := CountItems(batch, recordsField)
	if uint64(records) != uint64(e.Count) {
		return nil, malformed("the batch has %d records, and its header says %d", records, e.Count)
	}
	if records+headers > MaxItems {
		return nil, malformed("the batch has %d records and headers, more than %d", records+headers, MaxItems)
	}
	return batch, nil
}

// CountItems counts the records in a field of an encoded protobuf message, and their headers. It
// allocates nothing. A decoded record takes over 100 bytes, and an encoded one as few as 2. So call
// it before you decode a message from outside.
func CountItems(message []byte, field protowire.Number) (records, headers int) {
	for record := range fields(message, field) {
		records++
		for range fields(record, headersField) {
			headers++
		}
	}
	return records, headers
}

// fields returns an iterator over the values of a repeated field in an encoded protobuf message. It
// ends early where the message is malformed, as a decoder does.
func fields(message []byte, field protowire.Number) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for rest := message; len(rest) > 0; {
			number, kind, tagSize := protowire.ConsumeTag(rest)
			if tagSize < 0 {
				return
			}
			size := protowire.ConsumeFieldValue(number, kind, rest[tagSize:])
			if size < 0 {
				return
			}
			if number == field && kind == protowire.BytesType {
				if value, _ := protowire.ConsumeBytes(rest[tagSize:]); !yield(value) {
					return
				}
			}
			rest = rest[tagSize+size:]
		}
	}
}
