package kafka

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/auth"
	"github.com/tidemark/tidemark/service/engine"
	"github.com/tidemark/tidemark/service/entry"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/budget"
	"github.com/tidemark/tidemark/service/reason"
)

// The server has no transactions. So its listings are empty, and no producer has an open one.

func noTransactions() error {
	return as(kerr.TransactionalIDAuthorizationFailed,
		reason.New(reason.Unsupported, "Tidemark has no transactions: remove transactional.id; enable.idempotence works"))
}

var transactionStates = []string{"Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort", "Dead", "PrepareEpochFence"}

func (c *conn) listTransactions(_ context.Context, req *kmsg.ListTransactionsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.ListTransactionsResponse)
	resp.UnknownStateFilters = slices.DeleteFunc(distinct(req.StateFilters, itself), func(state string) bool { return slices.Contains(transactionStates, state) })
	return resp
}

func (c *conn) describeTransactions(_ context.Context, req *kmsg.DescribeTransactionsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.DescribeTransactionsResponse)
	for _, id := range req.TransactionalIDs {
		state := kmsg.DescribeTransactionsResponseTransactionState{TransactionalID: id, ErrorCode: kerr.TransactionalIDNotFound.Code}
		if id == "" {
			state.ErrorCode = kerr.InvalidRequest.Code
		}
		resp.TransactionStates = append(resp.TransactionStates, state)
	}
	return resp
}

type activeProducer = kmsg.DescribeProducersResponseTopicPartitionActiveProducer

func (c *conn) describeProducers(ctx context.Context, req *kmsg.DescribeProducersRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.DescribeProducersResponse)
	for _, topic := range req.Topics {
		results := kmsg.DescribeProducersResponseTopic{Topic: topic.Topic}
		for _, n := range topic.Partitions {
			var active []activeProducer
			_, p, err := c.partition(ctx, auth.Read, topic.Topic, n)
			if reason.Of(err) == reason.Invalid {
				err = as(kerr.InvalidTopicException, err)
			} else if err == nil {
				active, err = c.producersOf(p)
			}
			results.Partitions = append(results.Partitions, kmsg.DescribeProducersResponseTopicPartition{
				Partition: n, ErrorCode: c.code(err), ErrorMessage: message(err), ActiveProducers: active,
			})
		}
		resp.Topics = append(resp.Topics, results)
	}
	return resp
}

// producersOf returns the producers that p remembers. The client's own have the ids that it knows.
func (c *conn) producersOf(p engine.Partition) (active []activeProducer, err error) {
	const producerCost = 128 // bytes
	stats := p.Stats()
	opened, ok := p.(interface{ CommittedState() *pb.Checkpoint })
	if _, absent := p.Bounds(); !ok || reason.Of(absent) == reason.NotLeader {
		return nil, absent
	} else if err := c.out.Grow(int64(stats.Producers)*producerCost, budget.TwoThirds); err != nil {
		return nil, err
	}
	all, owner := opened.CommittedState().Producers, c.principal.Owner()
	for i, producer := range all {
		if i > 0 && all[i-1].Id == producer.Id { // clients keep one producer for each id: their own, or the heir of one without an owner
			if producer.Owner != owner && all[i-1].Owner != 0 {
				continue
			}
			active = active[:len(active)-1]
		}
		last := producer.Batches[len(producer.Batches)-1]
		active = append(active, activeProducer{
			ProducerID: int64(c.principal.ScopeProducer(producer.Id)), ProducerEpoch: int32(producer.Epoch),
			LastSequence: int32((last.Sequence + last.Count - 1) & entry.MaxSequence), LastTimestamp: last.TimeMs,
			CoordinatorEpoch: -1, CurrentTxnStartOffset: -1,
		})
	}
	return active, nil
}
