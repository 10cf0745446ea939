package client

import (
	"context"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// The messages for the transactions of Kafka's producers. The files in service/proto describe their fields.
type (
	TransactionFilter    = pb.ListTransactionsRequest
	TransactionInfo      = pb.TransactionInfo
	TransactionPartition = pb.TransactionPartition
)

// ListTransactions returns the transactions that match the filter. With nil, those are all unfinished ones, oldest first.
// It leaves out the transactional ids, the logs and the groups to which the caller has no right.
func (c *Client) ListTransactions(ctx context.Context, filter *TransactionFilter) ([]*TransactionInfo, error) {
	if filter == nil {
		filter = new(TransactionFilter)
	}
	list, err := query(ctx, c, coordinator, (*server).ListTransactions, filter)
	return list.GetTransactions(), err
}

// AbortTransaction durably aborts the ongoing transaction of a transactional id, and returns it. That fences its producer.
// If no transaction of the id is ongoing, the reason is Conflict. After UnknownOutcome, it may be aborted.
func (c *Client) AbortTransaction(ctx context.Context, id string) (*TransactionInfo, error) {
	return change(ctx, c, coordinator, (*server).AbortTransaction, &pb.AbortTransactionRequest{TransactionalId: id})
}
