package entry

import (
	"math"

	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

// Batch is the payload of an entry, with all that the engine must know about it.
type Batch struct {
	Codec       Codec
	Compression Compression
	Count       uint32 // of records
	MaxTime     int64  // the highest timestamp that a record has; math.MinInt64 if none has one
	Untimed     bool   // a record has no timestamp, and takes the time of the append
	MaxRecord   int    // the largest RecordSize
	Payload     []byte

	MinTime  int64 // the lowest timestamp that a record has; math.MaxInt64 if none has one
	Expanded int   // bytes of the payload without its compression

	Transactional bool // a Kafka producer has sent it as part of a transaction
}

// noteTime notes the timestamp of a record.
func (b *Batch) noteTime(ms int64, untimed bool) {
	if untimed {
		b.Untimed = true
	} else {
		b.MinTime, b.MaxTime = min(b.MinTime, ms), max(b.MaxTime, ms)
	}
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
	b := Batch{Codec: Protobuf, Count: uint32(len(records)), MinTime: math.MaxInt64, MaxTime: math.MinInt64}
	items := len(records)
	for _, r := range records {
		items += len(r.GetHeaders())
		b.MaxRecord = max(b.MaxRecord, RecordSize(r))
		b.noteTime(r.GetTimestampMs(), r.GetTimestampMs() == 0)
	}
	if items > MaxItems {
		return Batch{}, TooManyItems(items)
	}
	var err error
	if b.Payload, err = proto.Marshal(&pb.RecordBatch{Records: records}); err != nil {
		return Batch{}, reason.New(reason.Invalid, "encode the records: %w", err)
	}
	if b.Expanded = len(b.Payload); b.Expanded > MaxPayload {
		return Batch{}, tooManyBytes(b.Expanded, MaxPayload)
	}
	if packed := c.compress(b.Payload); packed != nil {
		b.Compression, b.Payload = c, packed
	}
	return b, nil
}

func tooManyBytes(size, limit int) error {
	return reason.New(reason.TooLarge, "the batch has %d bytes, and the limit is %d",
		size, limit).WithExpected(uint64(limit), uint64(size))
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
