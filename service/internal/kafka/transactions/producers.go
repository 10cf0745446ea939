package transactions

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/budget"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
	"github.com/tidemark/tidemark/service/reason"
)

type activeProducer = kmsg.DescribeProducersResponseTopicPartitionActiveProducer

// DescribeProducers lists the idempotent producers of partitions, and where their open transactions begin.
func (a *API) DescribeProducers(ctx context.Context, req *kmsg.DescribeProducersRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.DescribeProducersResponse)
	for _, topic := range req.Topics {
		results := kmsg.DescribeProducersResponseTopic{Topic: topic.Topic}
		for _, n := range topic.Partitions {
			var active []activeProducer
			_, p, err := a.logs.Partition(ctx, auth.Read, topic.Topic, n)
			if reason.Of(err) == reason.Invalid {
				err = wire.As(kerr.InvalidTopicException, err)
			} else if err == nil {
				active, err = a.producersOf(p)
			}
			results.Partitions = append(results.Partitions, kmsg.DescribeProducersResponseTopicPartition{
				Partition: n, ErrorCode: a.caller.Code(err), ErrorMessage: wire.Message(err), ActiveProducers: active,
			})
		}
		resp.Topics = append(resp.Topics, results)
	}
	return resp
}

// producersOf returns the producers that p remembers. The client's own have the ids that it knows.
func (a *API) producersOf(p engine.Partition) (active []activeProducer, err error) {
	const producerCost = 128 // bytes
	stats := p.Stats()
	opened, ok := p.(interface{ CommittedState() *pb.Checkpoint })
	if _, absent := p.Bounds(); !ok || absent != nil {
		return nil, absent
	} else if err := a.caller.Answer.Grow(int64(stats.Producers)*producerCost, budget.TwoThirds); err != nil {
		return nil, err
	}
	state := opened.CommittedState()
	openAt := map[uint64]int64{}
	for _, open := range state.Open {
		openAt[open.Producer.Id] = int64(open.FirstOffset)
	}
	all := state.Producers
	owner := a.caller.Principal().Owner()
	for i, producer := range all {
		// Clients keep one producer for each id: their own, or the heir of one without an owner.
		if i > 0 && all[i-1].Id == producer.Id {
			if producer.Owner != owner && all[i-1].Owner != 0 {
				continue
			}
			active = active[:len(active)-1]
		}
		last := producer.Batches[len(producer.Batches)-1]
		id := producer.Id
		if !producer.Transactional {
			id = a.caller.Principal().ScopeProducer(id)
		}
		firstOpen, isOpen := openAt[producer.Id]
		if !isOpen || !producer.Transactional {
			firstOpen = -1
		}
		active = append(active, activeProducer{
			ProducerID: int64(id), ProducerEpoch: int32(producer.Epoch),
			LastSequence: int32((last.Sequence + last.Count - 1) & entry.MaxSequence), LastTimestamp: last.TimeMs,
			CoordinatorEpoch: -1, CurrentTxnStartOffset: firstOpen,
		})
	}
	return active, nil
}
