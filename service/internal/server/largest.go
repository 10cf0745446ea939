package server

import (
	"context"

	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
)

// largestRecord bounds an encoded record. A gRPC client takes messages of 4 MiB by default, and the
// offset, the timestamp and the other fields of an answer need up to 128 bytes of them.
const largestRecord = 4<<20 - 128

// checkReadable refuses a record that would stop each gRPC reader with the default limit. b is the
// batch of the records.
func checkReadable(records []*pb.Record, b entry.Batch) error {
	if b.MaxRecord < largestRecord/2 { // the tags and lengths of all headers take less than 1 MiB
		return nil
	}
	for i, r := range records {
		if size := proto.Size(r); size > largestRecord {
			return reason.New(reason.TooLarge, "record %d of the batch has %d bytes when encoded, and the limit is %d",
				i, size, largestRecord).WithExpected(largestRecord, uint64(size))
		}
	}
	return nil
}

// admitKafka checks the field kafka_batch as the batch of a Kafka producer. It borrows the memory to
// expand the batch, and to compress it again.
func (c *call) admitKafka(log *engine.Log, req *pb.AppendRequest) (b entry.Batch, err error) {
	if len(req.Records) > 0 || entry.IsTransactional(req.KafkaBatch) {
		return b, reason.New(reason.Invalid, "an append with kafka_batch can have no other records, and no transaction")
	}
	cost := entry.ExpansionCost(entry.Entry{Header: entry.Header{Codec: entry.Kafka}, Payload: req.KafkaBatch})
	if log.Config.GetRecompress() {
		cost += entry.CompressionCost(max(cost, len(req.KafkaBatch)))
	}
	var producer entry.Producer
	if c.in.Borrow(c.ctx, cost, func() { b, producer, err = log.AdmitKafka(req.KafkaBatch) }) != nil {
		return b, context.Cause(c.ctx)
	}
	if producer.ID != 0 { // it could pass for the producer of another principal
		return entry.Batch{}, reason.New(reason.Invalid, "kafka_batch has the producer %d, want -1: use the field producer", producer.ID)
	}
	return b, err
}
