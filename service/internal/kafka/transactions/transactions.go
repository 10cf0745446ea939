// Package transactions serves the APIs about transactions, and about the producers that could have one. It checks the
// caller's rights and translates the errors. The transactions themselves are in the engine.
//
//	transactions.go  the requests of a producer to its coordinator
//	admin.go         lists, describes and aborts transactions
//	producers.go     describes the producers of a partition
//	errors.go        Kafka's codes, also for the transactional requests in packages produce and groups
package transactions

import (
	"cmp"
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/kafka/caller"
	"github.com/tidemark/tidemark/service/internal/kafka/lookup"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
)

// epochPerTransaction is the first version of EndTxn that raises the epoch (KIP-890).
const epochPerTransaction = 5

// API serves one connection.
type API struct {
	engine       *engine.Engine
	transactions *engine.Transactions
	caller       *caller.Caller
	logs         *lookup.Logs
}

func New(e *engine.Engine, c *caller.Caller, logs *lookup.Logs) *API {
	return &API{engine: e, transactions: engine.TransactionsOf(e), caller: c, logs: logs}
}

// Allow checks a transactional id, and the client's right to it.
func Allow(c *caller.Caller, id string) error {
	if err := engine.CheckTransactionalID(id); err != nil {
		return err
	}
	return wire.As(kerr.TransactionalIDAuthorizationFailed, c.Allow(auth.Transaction, id))
}

// Producer returns the sender that a request names. No producer has a negative id or epoch, so none matches such a result.
func Producer(id string, producerID int64, epoch int16) engine.TransactionProducer {
	return engine.TransactionProducer{Name: id, ID: uint64(producerID), Epoch: uint32(epoch)}
}

// Init is InitProducerId for a request with a transactional id.
func (a *API) Init(ctx context.Context, req *kmsg.InitProducerIDRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
	start := engine.TransactionStart{
		Principal: a.caller.Principal().Tenant(),
		Timeout:   time.Duration(req.TransactionTimeoutMillis) * time.Millisecond,
	}
	start.Name = *req.TransactionalID
	if req.ProducerID != -1 {
		start.Producer = Producer(start.Name, cmp.Or(req.ProducerID, -1), req.ProducerEpoch)
	}
	var next engine.TransactionProducer
	err := cmp.Or(Allow(a.caller, start.Name), CheckProducer(req))
	if err == nil {
		next, err = a.transactions.Init(ctx, start)
	}
	resp.ErrorCode = a.caller.Code(OfCoordinator(err, req))
	resp.ProducerID, resp.ProducerEpoch = answerWith(next, err)
	return resp
}

// CheckProducer refuses an InitProducerId that has only one half of a producer.
func CheckProducer(req *kmsg.InitProducerIDRequest) error {
	if (req.ProducerID == -1) == (req.ProducerEpoch == -1) {
		return nil
	}
	return wire.Invalid(kerr.InvalidRequest,
		"InitProducerId: got the producer %d with the epoch %d, want both or neither", req.ProducerID, req.ProducerEpoch)
}

func answerWith(p engine.TransactionProducer, err error) (id int64, epoch int16) {
	if err != nil {
		return -1, -1
	}
	return int64(p.ID), int16(p.Epoch)
}

// AddPartitions adds all partitions of the request to a transaction, or none.
func (a *API) AddPartitions(ctx context.Context, req *kmsg.AddPartitionsToTxnRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.AddPartitionsToTxnResponse)
	denied := Allow(a.caller, req.TransactionalID)
	var partitions []engine.TransactionPartition
	anyRefused := false
	for _, topic := range req.Topics {
		results := kmsg.AddPartitionsToTxnResponseTopic{Topic: topic.Topic}
		for _, n := range topic.Partitions {
			var log *engine.Log
			err := denied
			if err == nil {
				log, _, err = a.logs.Partition(ctx, auth.Append, topic.Topic, n)
				err = wire.UnknownIfIllegal(wire.NoLeaderAs(kerr.NotCoordinator, err))
			}
			anyRefused = anyRefused || err != nil
			partitions = append(partitions, engine.TransactionPartition{Log: log, N: uint32(n)})
			results.Partitions = append(results.Partitions, kmsg.AddPartitionsToTxnResponseTopicPartition{
				Partition: n,
				ErrorCode: a.caller.Code(err),
			})
		}
		resp.Topics = append(resp.Topics, results)
	}

	code := kerr.OperationNotAttempted.Code
	if !anyRefused && denied == nil {
		err := a.transactions.Add(ctx, Producer(req.TransactionalID, req.ProducerID, req.ProducerEpoch), partitions)
		code = a.caller.Code(OfCoordinator(err, req))
	}
	for _, topic := range resp.Topics {
		for i, p := range topic.Partitions {
			topic.Partitions[i].ErrorCode = cmp.Or(p.ErrorCode, code)
		}
	}
	return resp
}

// AddGroup adds a consumer group to a transaction. TxnOffsetCommit then brings its offsets.
func (a *API) AddGroup(ctx context.Context, req *kmsg.AddOffsetsToTxnRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.AddOffsetsToTxnResponse)
	err := cmp.Or(Allow(a.caller, req.TransactionalID), a.caller.AllowGroup(req.Group))
	if err == nil {
		err = a.transactions.AddGroup(ctx, Producer(req.TransactionalID, req.ProducerID, req.ProducerEpoch), req.Group)
	}
	resp.ErrorCode = a.caller.Code(OfCoordinator(err, req))
	return resp
}

// End commits or aborts a transaction.
func (a *API) End(ctx context.Context, req *kmsg.EndTxnRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.EndTxnResponse)
	var next engine.TransactionProducer
	err := Allow(a.caller, req.TransactionalID)
	if err == nil {
		next, err = a.transactions.End(ctx, engine.TransactionEnd{
			Producer:    Producer(req.TransactionalID, req.ProducerID, req.ProducerEpoch),
			Commit:      req.Commit,
			RaisesEpoch: req.Version >= epochPerTransaction,
		})
	}
	resp.ErrorCode = a.caller.Code(OfCoordinator(err, req))
	resp.ProducerID, resp.ProducerEpoch = answerWith(next, err)
	return resp
}
