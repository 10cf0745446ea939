package main

import (
	"encoding/binary"
	"hash/crc32"
	"io"
	"net"
	"slices"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/sockets"
)

const historyGroup = "pipeline"

// kafkaLine is a connection to Kafka's port, or none yet.
type kafkaLine struct{ socket net.Conn }

func (l *kafkaLine) hangUp() {
	if l.socket != nil {
		l.socket.Close()
		l.socket = nil
	}
}

func (h *history) exchange(req kmsg.Request) kmsg.Response {
	var err error
	if h.kafka.socket == nil {
		h.kafka.socket, err = sockets.Dial(h.t.Context(), "tcp", h.server.KafkaAddr)
		require.NoError(h.t, err)
	}
	socket := h.kafka.socket
	_, err = socket.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1))
	require.NoError(h.t, err)
	var size int32
	require.NoError(h.t, binary.Read(socket, binary.BigEndian, &size))
	frame := make([]byte, size)
	_, err = io.ReadFull(socket, frame)
	require.NoError(h.t, err)

	resp, header := req.ResponseKind(), 4
	if resp.IsFlexible() {
		header++
	}
	require.NoError(h.t, resp.ReadFrom(frame[header:]))
	return resp
}

// askKafka repeats a request while its error is one that passes. The request must succeed in the end.
func askKafka[R kmsg.Response](h *history, req kmsg.Request, code func(R) int16) (resp R) {
	h.t.Helper()
	name := kmsg.NameForKey(req.Key())
	h.await(name, func() bool {
		resp = h.exchange(req).(R)
		err := kerr.ErrorForCode(code(resp))
		if kerr.IsRetriable(err) || err == kerr.ConcurrentTransactions {
			return false
		}
		require.NoError(h.t, err, name)
		return true
	})
	return resp
}

// transactor is a transactional producer. It sends the requests itself, so that the seed chooses each batch.
type transactor struct {
	name      string
	isClassic bool // it has the requests from before KIP-890

	session *transactorSession // nil until it starts
}

type transactorSession struct {
	id        int64
	epoch     int16
	sequences map[int]int32 // by partition

	open        transactionID // noTransaction if there is none
	groupOffset *int64        // of the open transaction
}

func (p *transactor) version(classic, kip890 int16) int16 {
	if p.isClassic {
		return classic
	}
	return kip890
}

func (h *history) anyProducer() *transactor { return h.producers[h.random.IntN(len(h.producers))] }

// fence starts a producer again, which aborts its open transaction.
func (h *history) fence() { h.startProducer(h.anyProducer()) }

func (h *history) startProducer(p *transactor) {
	h.note("%s starts; classic: %v", p.name, p.isClassic)
	req := &kmsg.InitProducerIDRequest{Version: 4, TransactionalID: &p.name, TransactionTimeoutMillis: 900_000, ProducerID: -1, ProducerEpoch: -1}
	resp := askKafka(h, req, func(r *kmsg.InitProducerIDResponse) int16 { return r.ErrorCode })
	if p.session != nil && p.session.open != noTransaction {
		h.model.decide(p.session.open, aborted)
	}
	p.session = &transactorSession{id: resp.ProducerID, epoch: resp.ProducerEpoch, sequences: map[int]int32{}}
}

// stopProducers is for a restore or a forced promotion, which fence them all.
func (h *history) stopProducers() {
	for _, p := range h.producers {
		p.session = nil
	}
}

// produce adds a batch to a transaction, which may begin with it.
func (h *history) produce() {
	p, n := h.anyProducer(), h.anyPartition()
	if p.session == nil {
		h.startProducer(p)
	}
	s := p.session
	if s.open == noTransaction {
		h.names++
		s.open = transactionID(h.names)
	}
	records := []logRecord{h.newRecord()}
	if h.oneIn(3) {
		records = append(records, h.newRecord())
	}
	offset := h.model.partitions[n].end()
	for i := range records {
		records[i].Offset = offset + uint64(i)
	}
	h.note("%s sends %v to partition %d, in transaction %d", p.name, records, n, s.open)

	if p.isClassic {
		add := &kmsg.AddPartitionsToTxnRequest{Version: 3, TransactionalID: p.name, ProducerID: s.id, ProducerEpoch: s.epoch}
		add.Topics = []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "default", Partitions: []int32{int32(n)}}}
		askKafka(h, add, func(r *kmsg.AddPartitionsToTxnResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
	}
	batch := kmsg.ProduceRequestTopicPartition{Partition: int32(n), Records: s.batch(s.sequences[n], records)}
	req := &kmsg.ProduceRequest{Version: p.version(9, 12), TransactionID: &p.name, Acks: -1, TimeoutMillis: 30_000}
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: "default", Partitions: []kmsg.ProduceRequestTopicPartition{batch}}}
	resp := askKafka(h, req, func(r *kmsg.ProduceResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
	require.EqualValues(h.t, offset, resp.Topics[0].Partitions[0].BaseOffset, "the offset of the batch")
	s.sequences[n] += int32(len(records))
	h.model.append(n, s.open, records...)
	if h.oneIn(5) {
		h.sendGroupOffset(p)
	}
}

func (s *transactorSession) batch(sequence int32, records []logRecord) []byte {
	const transactional = 0x10
	now := time.Now().UnixMilli()
	b := kmsg.RecordBatch{
		PartitionLeaderEpoch: -1, Magic: 2, Attributes: transactional, FirstTimestamp: now, MaxTimestamp: now,
		ProducerID: s.id, ProducerEpoch: s.epoch, FirstSequence: sequence,
		NumRecords: int32(len(records)), LastOffsetDelta: int32(len(records) - 1),
	}
	for i, from := range records {
		r := kmsg.Record{OffsetDelta: int32(i), Key: []byte(from.Key), Value: []byte(from.Value)}
		r.Length = int32(len(r.AppendTo(nil)) - 1)
		b.Records = r.AppendTo(b.Records)
	}
	const lengthAt, checksumAt = 8, 17 // each covers the bytes after it
	b.Length = int32(len(b.AppendTo(nil)) - lengthAt - 4)
	b.CRC = int32(crc32.Checksum(b.AppendTo(nil)[checksumAt+4:], crc32.MakeTable(crc32.Castagnoli)))
	return b.AppendTo(nil)
}

// sendGroupOffset lets the open transaction say that the group has read all of partition 0.
func (h *history) sendGroupOffset(p *transactor) {
	s, offset := p.session, int64(h.model.stable(0))
	h.note("%s sends the offset %d of the group", p.name, offset)
	if p.isClassic {
		add := &kmsg.AddOffsetsToTxnRequest{Version: 3, TransactionalID: p.name, ProducerID: s.id, ProducerEpoch: s.epoch, Group: historyGroup}
		askKafka(h, add, func(r *kmsg.AddOffsetsToTxnResponse) int16 { return r.ErrorCode })
	}
	req := &kmsg.TxnOffsetCommitRequest{
		Version: p.version(3, 5), TransactionalID: p.name, ProducerID: s.id, ProducerEpoch: s.epoch, Group: historyGroup, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "default", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}}}},
	}
	askKafka(h, req, func(r *kmsg.TxnOffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
	s.groupOffset = &offset
}

// endTransaction does nothing if none is open.
func (h *history) endTransaction(f fate) {
	busy := slices.DeleteFunc(slices.Clone(h.producers), func(p *transactor) bool { return p.session == nil || p.session.open == noTransaction })
	if len(busy) == 0 {
		return
	}
	p := busy[h.random.IntN(len(busy))]
	s := p.session
	h.note("%s ends transaction %d: %v", p.name, s.open, f)
	req := &kmsg.EndTxnRequest{Version: p.version(3, 5), TransactionalID: p.name, ProducerID: s.id, ProducerEpoch: s.epoch, Commit: f == committed}
	resp := askKafka(h, req, func(r *kmsg.EndTxnResponse) int16 { return r.ErrorCode })
	h.model.decide(s.open, f)
	if f == committed && s.groupOffset != nil {
		h.model.groupOffset = *s.groupOffset
	}
	s.open = noTransaction
	s.groupOffset = nil
	if !p.isClassic {
		s.id = resp.ProducerID
		s.epoch = resp.ProducerEpoch
		clear(s.sequences)
	}
}
