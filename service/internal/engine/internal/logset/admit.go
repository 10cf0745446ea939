package logset

import (
	"cmp"
	"errors"
	"math"
	"time"

	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
)

const (
	DefaultMaxRecord = 1 << 20
	DefaultMaxBatch  = DefaultMaxRecord + 12 // Kafka's default

	// DefaultMaxAhead is how far a timestamp may be in the future. A future timestamp raises MaxTime in all
	// later entries, even after a trim drops its record. FindTime must then scan those entries.
	DefaultMaxAhead = 24 * time.Hour
)

var ErrTimestamp = errors.New("too far from now; want milliseconds since 1970")

// Pack is [entry.Pack] with the compression of the log, and with its rules for sizes and timestamps.
func (l *Log) Pack(records []*pb.Record) (entry.Batch, error) {
	limit := cmp.Or(int(l.Config.MaxRecordBytes), DefaultMaxRecord)
	if l.Config.GetAppendTime() {
		records = proto.CloneOf(&pb.RecordBatch{Records: records}).Records
		for _, r := range records {
			r.TimestampMs = 0
		}
	}
	for i, r := range records {
		if size := entry.RecordSize(r); size > limit {
			return entry.Batch{}, reason.New(reason.TooLarge, "log %s: record %d of the batch has %d bytes, and max_record_bytes is %d",
				l.Name, i, size, limit).WithExpected(uint64(limit), uint64(size))
		}
	}
	b, err := entry.Pack(records, l.compression)
	if err == nil {
		err = l.checkTimes(b)
	}
	if err != nil {
		return entry.Batch{}, err
	}
	return b, nil
}

// AdmitKafka is [entry.FromKafka] with the rules of the log. The payload of the result may be a changed copy of batch.
func (l *Log) AdmitKafka(batch []byte) (entry.Batch, entry.Producer, error) {
	if err := l.checkStored(batch); err != nil { // before the work of expanding it
		return entry.Batch{}, entry.Producer{}, err
	}
	b, producer, err := entry.FromKafka(batch)
	if err != nil {
		return entry.Batch{}, entry.Producer{}, err
	}
	err = l.checkRecords(b)
	sent := entry.KafkaCompression(batch)
	stored := sent
	if l.Config.GetRecompress() {
		stored = l.compression
	}
	if err == nil && (stored != sent || l.Config.GetAppendTime()) {
		b = entry.RestampKafka(b, stored, l.Config.GetAppendTime())
		err = cmp.Or(l.checkStored(b.Payload), l.checkRecords(b))
	}
	if err = cmp.Or(err, l.checkTimes(b)); err != nil {
		return entry.Batch{}, entry.Producer{}, err
	}
	return b, producer, nil
}

// checkStored checks the size of a Kafka batch with its compression.
func (l *Log) checkStored(batch []byte) error {
	limit := entry.MaxKafkaBatch
	if l.Config.GetLimitBatches() {
		limit = cmp.Or(int(l.Config.MaxRecordBytes), DefaultMaxBatch)
	} else if l.Config.MaxRecordBytes <= entry.MaxPayload {
		limit = entry.MaxPayload
	}
	if len(batch) > limit {
		return reason.New(reason.TooLarge, "log %s: the batch has %d bytes, and the limit is %d; see max.message.bytes",
			l.Name, len(batch), limit).WithExpected(uint64(limit), uint64(len(batch)))
	}
	return nil
}

// checkRecords checks the sizes in a Kafka batch without its compression. A log without a limit of
// its own takes what Kafka takes by default, and also a larger batch of small records.
func (l *Log) checkRecords(b entry.Batch) error {
	c := l.Config
	limit := cmp.Or(int(c.MaxRecordBytes), DefaultMaxRecord)
	byBatch := c.GetLimitBatches() || c.MaxRecordBytes == 0 && len(b.Payload) <= DefaultMaxBatch
	switch {
	case b.MaxRecord > limit && !byBatch:
		return reason.New(reason.TooLarge, "log %s: a record of the batch has %d bytes, and max_record_bytes is %d",
			l.Name, b.MaxRecord, limit).WithExpected(uint64(limit), uint64(b.MaxRecord))
	case c.MaxExpandedRecordBytes != nil && b.MaxRecord > int(*c.MaxExpandedRecordBytes) && entry.KafkaCompression(b.Payload) != entry.None:
		return reason.New(reason.Invalid, "log %s: a record of the batch expands to %d bytes, and max.decompressed.message.bytes is %d",
			l.Name, b.MaxRecord, *c.MaxExpandedRecordBytes)
	}
	return nil
}

func (l *Log) checkTimes(b entry.Batch) error {
	now, ahead, behind := time.Now().UnixMilli(), DefaultMaxAhead.Milliseconds(), int64(math.MaxInt64)
	if ms := l.Config.MaxAheadMs; ms != nil {
		ahead = int64(*ms)
	}
	if ms := l.Config.MaxBehindMs; ms != nil {
		behind = int64(*ms)
	}
	const refusal = "log %s: a record of the batch has the timestamp %d, which is %w, at most %d ms %s"
	if b.MaxTime > now && b.MaxTime-now > ahead {
		return reason.New(reason.Invalid, refusal, l.Name, b.MaxTime, ErrTimestamp, ahead, "ahead")
	} else if behind < math.MaxInt64 && b.MinTime < now-behind {
		return reason.New(reason.Invalid, refusal, l.Name, b.MinTime, ErrTimestamp, behind, "ago")
	}
	return nil
}
