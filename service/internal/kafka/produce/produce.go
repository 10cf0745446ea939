// Package produce serves Produce, and InitProducerId without a transactional id.
//
// The server checks each record of a batch. It then stores the batch as the client has sent it, unless
// a topic config asks for another compression or for the time of the append.
//
// A Produce has two halves. The connection's reader gives its batches their offsets, and goes on to the next request.
// The connection's writer waits until they are durable. So pipelined requests share syncs.
package produce

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/budget"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/kafka/caller"
	"github.com/tidemark/tidemark/service/internal/kafka/lookup"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
	"github.com/tidemark/tidemark/service/reason"
)

const (
	oldestProduce = 3 // the first version with record batches
	zstdProduce   = 7 // the first version with zstd (KIP-110)
)

// Shared is what the connections of a listener share.
type Shared struct {
	Engine   *engine.Engine
	Metrics  Metrics
	Requests *budget.Budget // lends the memory to expand a batch
	Rate     *budget.Rate   // for the throttle time. The connection has charged the request already

	pacer pacer
}

// Metrics counts appends.
type Metrics interface {
	Appended(records uint32, size int, r engine.Result, began time.Time)
}

// API serves one connection.
type API struct {
	// Both halves use these.
	*Shared
	caller   *caller.Caller
	pipeline pipeline

	// Only the first half uses these.
	logs     *lookup.Logs
	inFlight inFlight
}

func New(shared *Shared, c *caller.Caller, logs *lookup.Logs) *API {
	return &API{Shared: shared, caller: c, logs: logs}
}

// pending is a batch between the two halves. It has its offsets, or was refused.
type pending struct {
	at        wire.TopicPartition
	result    *kmsg.ProduceResponseTopicPartition // in the response
	partition engine.Partition                    // nil if the result gets no start offset
	ticket    engine.Ticket
	err       error
	unjoined  error // the request could not join its transaction

	sequence   sequence
	inPipeline bool
	mayResume  bool // see engine.Conditions

	appendTime  bool // its records get the time of the append
	recordCount uint32
	size        int
}

// Produce is the first half. It keeps none of the bytes of req, and returns the second half.
//
// With acks=0, the client wants no answer, and there is no second half. A refused batch then gives an error that must
// end the connection, since that is the only way to tell the client.
func (a *API) Produce(ctx context.Context, req *kmsg.ProduceRequest) (answer func() wire.Answer, hangUp error) {
	began := time.Now()
	lone := countBatches(req) == 1 && a.Engine.Clustered() && a.pipeline.isIdle()
	resp, batches := a.appendAll(ctx, req, began)
	if req.Acks == 0 {
		for _, b := range batches {
			if b.err == nil {
				a.finish(b, began)
			} else if hangUp == nil {
				hangUp = b.err
			}
		}
		return nil, hangUp
	}
	return func() wire.Answer {
		for _, b := range batches {
			if b.err == nil { // the first wait starts the syncs of all partitions
				b.err = b.ticket.Wait(context.Background())
			}
			if lone && b.err == nil && !b.ticket.Result().Duplicate {
				now := time.Now()
				a.pacer.observe(now.Sub(began), now)
			}
			b.err = explainGap(b)
			a.finish(b, began)
		}
		resp.ThrottleMillis = int32(a.Rate.Debt(a.caller.Account()).Milliseconds())
		return wire.Answer{Response: resp}
	}, nil
}

func countBatches(req *kmsg.ProduceRequest) (n int) {
	for _, topic := range req.Topics {
		n += len(topic.Partitions)
	}
	return n
}

// appendAll appends the batches of req, within the pacer's window. The response has an unfinished result for each.
func (a *API) appendAll(ctx context.Context, req *kmsg.ProduceRequest, began time.Time) (*kmsg.ProduceResponse, []pending) {
	window := a.pacer.limit(began)
	refusal := checkProduce(req)
	var unjoined error
	if refusal == nil && req.TransactionID != nil {
		unjoined = a.join(ctx, req)
	}
	resp := req.ResponseKind().(*kmsg.ProduceResponse)
	batches := make([]pending, 0, countBatches(req))
	for _, topic := range req.Topics {
		results := make([]kmsg.ProduceResponseTopicPartition, len(topic.Partitions))
		for i, p := range topic.Partitions {
			results[i].Default()
			results[i].Partition = p.Partition
			results[i].BaseOffset = -1

			b := pending{at: wire.At(topic.Topic, p.Partition), result: &results[i], err: refusal}
			if b.err == nil {
				b.unjoined = unjoined
				b.err = a.appendBatch(ctx, &b, req, p.Records, began)
			}
			if b.err == nil {
				a.inFlight.add(ctx, b.ticket, window)
			}
			batches = append(batches, b)
		}
		resp.Topics = append(resp.Topics, kmsg.ProduceResponseTopic{Topic: topic.Topic, Partitions: results})
	}
	return resp, batches
}

// appendBatch appends a batch, and sets the fields of b that describe the append.
func (a *API) appendBatch(ctx context.Context, b *pending, req *kmsg.ProduceRequest, records []byte, began time.Time) error {
	log, p, err := a.logs.Led(ctx, auth.Append, b.at.Topic, b.at.Partition)
	if err == nil && isLateForFiles(p, req, began) {
		err = errNoFilesYet
	}
	if r := reason.Of(err); err == nil || r == reason.NotLeader || r == reason.NoSuchLog {
		b.sequence = sequenceOf(records)
		err = a.enter(b, p, err)
	}
	if err := cmp.Or(err, b.unjoined); err != nil {
		return err
	}
	if err := a.checkBatch(req, log, b.at.Partition, records); err != nil {
		return err
	}
	batch, producer, err := a.admitBatch(ctx, log, records)
	if err != nil {
		if reason.Of(err) == reason.Invalid && !errors.Is(err, entry.ErrChecksum) {
			b.partition = p // Kafka then reports its start offset
		}
		return refusedBatch(err, records)
	}
	if producer.ID != 0 && !batch.Transactional {
		producer.ID = a.caller.Principal().ScopeProducer(producer.ID)
	}
	b.partition = p
	b.recordCount = batch.Count
	b.size = len(batch.Payload)
	b.appendTime = log.Config.GetAppendTime()
	if batch.Transactional && req.Version >= joinsTransaction { // each transaction begins at sequence 0
		b.mayResume = false
	}
	conditions := engine.Conditions{Producer: producer, Owner: a.caller.Principal().Owner(), Resume: b.mayResume}
	if batch.Transactional {
		b.ticket, err = a.appendInTransaction(ctx, req, engine.TransactionPartition{Log: log, N: uint32(b.at.Partition)}, batch, conditions)
	} else {
		b.ticket, err = p.Append(batch, conditions)
	}
	if reason.Of(err) == reason.NotLeader {
		a.pipeline.fail(b.at)
	}
	return err
}

// enter adds b to the pipeline. It returns refusal, or an error if b must not pass an earlier batch.
func (a *API) enter(b *pending, p engine.Partition, refusal error) error {
	epoch := uint64(noLeader)
	if refusal == nil {
		epoch = p.Leader().Epoch
	}
	b.inPipeline = true
	b.mayResume = a.pipeline.isFirst(b.at, b.sequence)
	inOrder := a.pipeline.enter(b.at, epoch)
	if !inOrder && refusal == nil {
		return reason.New(reason.NotLeader,
			"log %s, partition %d: the leader has changed since an earlier batch, which must come first",
			b.at.Topic, b.at.Partition)
	}
	return refusal
}

// explainGap returns the error of b. After a change of its leader, a partition refuses an unknown
// producer above sequence 0. UNKNOWN_PRODUCER_ID lets the client begin again. After the usual error for
// a gap, librdkafka would give up. But if an earlier batch has failed, the client must send that again instead.
func explainGap(b pending) error {
	if info := reason.InfoOf(b.err); info.GetReason() == reason.SequenceGap && info.Expected == 0 && b.mayResume {
		return wire.As(kerr.UnknownProducerID, b.err)
	}
	return b.err
}

// finish takes b out of the pipeline, and completes its result.
func (a *API) finish(b pending, began time.Time) {
	if b.inPipeline {
		a.pipeline.settle(b.at, b.sequence, b.err)
		a.pipeline.leave(b.at)
	}
	if b.partition != nil {
		if bounds, err := b.partition.Bounds(); err == nil {
			b.result.LogStartOffset = int64(bounds.Start)
		}
	}
	b.result.ErrorCode = a.caller.Code(b.err)
	b.result.ErrorMessage = wire.Message(b.err)
	if b.err == nil {
		r := b.ticket.Result()
		b.result.BaseOffset = int64(r.Base)
		if b.appendTime {
			b.result.LogAppendTime = r.Time
		}
		a.Metrics.Appended(b.recordCount, b.size, r, began)
	}
}
