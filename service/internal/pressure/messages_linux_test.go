package pressure

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/entry"
)

const asJSON = "Content-Type: application/json"

// envelope frames a message as gRPC does.
func envelope(message []byte) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(message))), message...)
}

// encode returns the records of a Kafka batch.
func encode(records ...kmsg.Record) (data []byte) {
	for i, r := range records {
		r.OffsetDelta = int32(i)
		r.Length = int32(len(r.AppendTo(nil)) - 1)
		data = r.AppendTo(data)
	}
	return data
}

// producing returns a Produce request with one batch of n records.
func producing(topic string, c entry.Compression, n int32, records []byte) []byte {
	b := kmsg.RecordBatch{Magic: 2, Attributes: int16(c), NumRecords: n, LastOffsetDelta: n - 1, ProducerID: -1, Records: records}
	b.Length = int32(len(b.AppendTo(nil)) - 12)
	b.CRC = int32(crc32.Checksum(b.AppendTo(nil)[21:], crc32.MakeTable(crc32.Castagnoli)))
	return frame(&kmsg.ProduceRequest{Version: 8, Acks: -1, Topics: []kmsg.ProduceRequestTopic{
		{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: b.AppendTo(nil)}}},
	}})
}

// produce returns "ok", Kafka's error with the server's message, or the error of the connection.
func (c *caller) produce(request []byte) string {
	response := &kmsg.ProduceResponse{Version: 8}
	if err := c.ask(request, response); err != nil {
		return err.Error()
	} else if p := response.Topics[0].Partitions[0]; p.ErrorCode != 0 {
		return kerr.TypedErrorForCode(p.ErrorCode).Message + " " + *p.ErrorMessage
	}
	return "ok"
}

func fetching(topic string) []byte {
	return frame(&kmsg.FetchRequest{Version: 4, MaxBytes: 50 << 20, Topics: []kmsg.FetchRequestTopic{
		{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{{PartitionMaxBytes: 1 << 20}}},
	}})
}
