package kafka

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/auth"
	"github.com/tidemark/tidemark/service/engine"
	"github.com/tidemark/tidemark/service/entry"
	"github.com/tidemark/tidemark/service/internal/budget"
	"github.com/tidemark/tidemark/service/reason"
)

const (
	oldestProduce = 3 // the first version with record batches
	zstdProduce   = 7 // the first version with zstd (KIP-110)
)

// Places in the header of a batch: see package entry.
const (
	atLength      = 8
	atLeaderEpoch = 12
	atProducer    = 43
	atSequence    = 53
)

// ordered is a batch that has its offsets, or was refused.
type ordered struct {
	at        topicPartition
	partition engine.Partition
	ticket    engine.Ticket
	err       error
	entered   bool // it is in conn.pipeline
	sequence  sequence
	resume    bool // see engine.Conditions
	stamped   bool // its records get the time of the append
	count     uint32
	size      int
	result    *kmsg.ProduceResponseTopicPartition
}

// produce gives the batches of req their offsets, and keeps none of its bytes. It returns the
// function that waits for them, or nil if the client wants no answer.
func (c *conn) produce(req *kmsg.ProduceRequest) func() kmsg.Response {
	began, refusal := time.Now(), checkProduce(req)
	resp := req.ResponseKind().(*kmsg.ProduceResponse)
	total := 0
	for _, topic := range req.Topics {
		total += len(topic.Partitions)
	}
	batches := make([]ordered, 0, total)
	lone, limit := total == 1 && c.Engine.Clustered() && c.pipeline.isIdle(), c.pacer.limit(began)
	for _, topic := range req.Topics {
		results := make([]kmsg.ProduceResponseTopicPartition, len(topic.Partitions))
		for i, p := range topic.Partitions {
			o := ordered{at: topicPartition{topic.Topic, p.Partition}, err: refusal}
			if refusal == nil {
				o.err = c.order(&o, req, p.Records)
			}
			if o.err == nil {
				c.inFlight.add(c.ctx, o.ticket, limit)
			}
			o.result = &results[i]
			o.result.Default()
			o.result.Partition, o.result.BaseOffset = p.Partition, -1
			batches = append(batches, o)
		}
		resp.Topics = append(resp.Topics, kmsg.ProduceResponseTopic{Topic: topic.Topic, Partitions: results})
	}
	if req.Acks != 0 {
		return func() kmsg.Response {
			for _, o := range batches {
				if o.err == nil { // the first wait starts the syncs of all partitions
					o.err = o.ticket.Wait(context.Background())
				}
				if lone && o.err == nil && !o.ticket.Result().Duplicate {
					now := time.Now()
					c.pacer.observe(now.Sub(began), now)
				}
				o.err = explainGap(o)
				c.report(o, began)
			}
			resp.ThrottleMillis = int32(c.AppendRate.Debt(c.out.Caller).Milliseconds())
			return resp
		}
	}
	for _, o := range batches {
		if o.err != nil {
			c.hangUp(o.err) // the only way to tell this client
		} else {
			c.report(o, began)
		}
	}
	return nil
}

func checkProduce(req *kmsg.ProduceRequest) error {
	switch {
	case req.Version < oldestProduce:
		return reason.New(reason.Unsupported, "the client has sent Produce in version %d, want %d or later: it must use the protocol of Kafka 0.11 or later", req.Version, oldestProduce)
	case req.TransactionID != nil:
		return noTransactions()
	}
	return nil
}

// order appends a batch, and sets the fields of o that describe the append.
func (c *conn) order(o *ordered, req *kmsg.ProduceRequest, records []byte) error {
	log, p, err := c.led(c.ctx, auth.Append, o.at.topic, o.at.partition)
	if r := reason.Of(err); err == nil || r == reason.NotLeader || r == reason.NoSuchLog {
		o.sequence = sequenceOf(records)
		err = c.enter(o, p, err)
	}
	switch {
	case err != nil:
	case req.Version < zstdProduce && entry.KafkaCompression(records) == entry.Zstd:
		err = invalid(kerr.UnsupportedCompressionType, "zstd needs version %d of Produce, and the client has sent %d", zstdProduce, req.Version)
	case req.Acks < -1 || req.Acks > 1:
		err = invalid(kerr.InvalidRequiredAcks, "acks is %d, want 0, 1 or all", req.Acks)
	case req.Acks == -1 && mayExceedMajority(log.Config.KafkaConfigs[minInSync]):
		err = as(kerr.NotEnoughReplicas, checkCopies(log.Config.KafkaConfigs[minInSync], c.votersOf(log.ReplicasOf(uint32(o.at.partition)))))
	}
	if err != nil {
		return err
	}
	batch, producer, err := c.admitBatch(log, records)
	if err != nil {
		if reason.Of(err) == reason.Invalid && !errors.Is(err, entry.ErrChecksum) {
			o.partition = p // Kafka then reports its start offset
		}
		return refusedBatch(err, records)
	} else if producer.ID != 0 {
		producer.ID = c.principal.ScopeProducer(producer.ID)
	}
	o.partition, o.count, o.size, o.stamped = p, batch.Count, len(batch.Payload), log.Config.GetAppendTime()
	if o.ticket, err = p.Append(batch, engine.Conditions{Producer: producer, Owner: c.principal.Owner(), Resume: o.resume}); reason.Of(err) == reason.NotLeader {
		c.pipeline.fail(o.at)
	}
	return err
}

// enter adds o to the pipeline. It returns refusal, or an error if o must not pass an earlier
// batch.
func (c *conn) enter(o *ordered, p engine.Partition, refusal error) error {
	epoch := uint64(noLeader)
	if refusal == nil {
		epoch = p.Leader().Epoch
	}
	o.entered, o.resume = true, c.pipeline.isFirst(o.at, o.sequence)
	if !c.pipeline.enter(o.at, epoch) && refusal == nil {
		return reason.New(reason.NotLeader, "log %s, partition %d: the leader has changed since an earlier batch, which must come first", o.at.topic, o.at.partition)
	}
	return refusal
}

// admitBatch borrows the memory to expand a batch, and to compress it again.
func (c *conn) admitBatch(log *engine.Log, batch []byte) (b entry.Batch, producer entry.Producer, err error) {
	cost := entry.ExpansionCost(entry.Entry{Header: entry.Header{Codec: entry.Kafka}, Payload: batch})
	if log.Config.GetRecompress() {
		cost += entry.CompressionCost(max(cost, len(batch)))
	}
	memory := budget.Booking{Budget: c.Requests, Caller: c.out.Caller}
	ended := memory.Borrow(c.ctx, cost, func() { b, producer, err = log.AdmitKafka(batch) })
	return b, producer, cmp.Or(ended, err)
}

// refusedBatch gives an error of AdmitKafka its code.
func refusedBatch(err error, batch []byte) error {
	switch {
	case len(batch) < atLeaderEpoch || len(batch)-atLeaderEpoch < int(int32(binary.BigEndian.Uint32(batch[atLength:]))): // Kafka finds no batch
		return as(kerr.InvalidRecord, err)
	case errors.Is(err, entry.ErrChecksum):
		return as(kerr.CorruptMessage, err)
	case errors.Is(err, engine.ErrTimestamp):
		return as(kerr.InvalidTimestamp, err)
	case reason.Of(err) == reason.Invalid:
		return as(kerr.InvalidRecord, err)
	case reason.Of(err) == reason.Unsupported:
		return as(kerr.UnsupportedForMessageFormat, err)
	}
	return err
}

// explainGap returns the error of o. After a change of its leader, a partition refuses an unknown
// producer above sequence 0. UNKNOWN_PRODUCER_ID lets the client begin again. After the usual error for
// a gap, librdkafka would give up. But if an earlier batch has failed, the client must send that again instead.
func explainGap(o ordered) error {
	if info := reason.InfoOf(o.err); info.GetReason() == reason.SequenceGap && info.Expected == 0 && o.resume {
		return as(kerr.UnknownProducerID, o.err)
	}
	return o.err
}

func (c *conn) report(o ordered, began time.Time) {
	if o.entered {
		c.pipeline.settle(o.at, o.sequence, o.err)
		c.pipeline.leave(o.at)
	}
	if o.partition != nil {
		if bounds, err := o.partition.Bounds(); err == nil {
			o.result.LogStartOffset = int64(bounds.Start)
		}
	}
	if o.result.ErrorCode, o.result.ErrorMessage = c.code(o.err), message(o.err); o.err == nil {
		r := o.ticket.Result()
		if o.result.BaseOffset = int64(r.Base); o.stamped {
			o.result.LogAppendTime = r.Time
		}
		c.Metrics.Appended(o.count, o.size, r, began)
	}
}

// initProducerID always returns a new id. Kafka does so too for a producer without transactions.
func (c *conn) initProducerID(_ context.Context, req *kmsg.InitProducerIDRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
	var producer entry.Producer
	err := as(kerr.ClusterAuthorizationFailed, c.Guard.AllowSome(c.principal, auth.Append))
	if req.TransactionalID != nil {
		err = noTransactions()
	} else if err == nil && (req.ProducerID == -1) != (req.ProducerEpoch == -1) {
		err = invalid(kerr.InvalidRequest, "InitProducerId: got the producer %d with the epoch %d, want both or neither", req.ProducerID, req.ProducerEpoch)
	} else if err == nil {
		producer, err = c.Engine.InitProducer("")
	}
	resp.ErrorCode, resp.ProducerID, resp.ProducerEpoch = c.code(err), -1, -1
	if err == nil {
		resp.ProducerID, resp.ProducerEpoch = int64(c.principal.ScopeProducer(producer.ID)), 0
	}
	return resp
}
