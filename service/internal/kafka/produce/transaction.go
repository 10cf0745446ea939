package produce

import (
	"context"
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/kafka/transactions"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
	"github.com/tidemark/tidemark/service/reason"
)

// joinsTransaction is the first version of Produce that adds its partitions to their transaction (KIP-890).
const joinsTransaction = 12

// join checks the transactional id of req. From KIP-890 on, it also adds the partitions to that transaction, all in one
// step. An error holds for all batches.
func (a *API) join(ctx context.Context, req *kmsg.ProduceRequest) error {
	var first []byte
	var partitions []engine.TransactionPartition
	for _, topic := range req.Topics {
		for _, p := range topic.Partitions {
			if !entry.IsTransactional(p.Records) {
				continue
			}
			if first == nil {
				first = p.Records
			}
			if log, _, err := a.logs.Led(ctx, auth.Append, topic.Topic, p.Partition); err == nil { // appendBatch reports the error
				partitions = append(partitions, engine.TransactionPartition{Log: log, N: uint32(p.Partition)})
			}
		}
	}
	if first == nil {
		return nil
	}
	if err := transactions.Allow(a.caller, *req.TransactionID); err != nil || req.Version < joinsTransaction {
		return err
	}
	id := int64(binary.BigEndian.Uint64(first[wire.AtProducer:]))
	epoch := int16(binary.BigEndian.Uint16(first[wire.AtEpoch:]))
	err := engine.TransactionsOf(a.Engine).Join(ctx, transactions.Producer(*req.TransactionID, id, epoch), partitions)
	return transactions.OfJoin(err, req)
}

// appendInTransaction appends a batch that has the bit for a transaction.
//
// Its producer's id is not scoped. Consumers match the id in the batch with that in the marker.
func (a *API) appendInTransaction(
	ctx context.Context, req *kmsg.ProduceRequest, to engine.TransactionPartition, batch entry.Batch, c engine.Conditions,
) (engine.Ticket, error) {
	if req.TransactionID == nil {
		return nil, wire.As(kerr.TransactionalIDAuthorizationFailed,
			reason.New(reason.Invalid, "the batch is part of a transaction, and the request has no transactional id"))
	}
	ticket, err := engine.TransactionsOf(a.Engine).Append(ctx, *req.TransactionID, to, batch, c)
	return ticket, transactions.OfAppend(err, req)
}
