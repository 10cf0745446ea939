// Package transactions serves the APIs about transactions, and about the producers that could have one.
//
// The server has no transactions. So its listings are empty, and no producer has an open one. Produce, InitProducerId
// and FindCoordinator refuse a transactional id with Unsupported. Package entry refuses a batch of a transaction.
package transactions

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/kafka/caller"
	"github.com/tidemark/tidemark/service/internal/kafka/lookup"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
	"github.com/tidemark/tidemark/service/reason"
)

// API serves one connection.
type API struct {
	caller *caller.Caller
	logs   *lookup.Logs
}

func New(c *caller.Caller, logs *lookup.Logs) *API {
	return &API{caller: c, logs: logs}
}

// Unsupported returns the error for a request with a transactional id.
func Unsupported() error {
	return wire.As(kerr.TransactionalIDAuthorizationFailed,
		reason.New(reason.Unsupported, "Tidemark has no transactions: remove transactional.id; enable.idempotence works"))
}

var states = []string{
	"Empty",
	"Ongoing",
	"PrepareCommit",
	"PrepareAbort",
	"CompleteCommit",
	"CompleteAbort",
	"Dead",
	"PrepareEpochFence",
}

// List finds no transaction. Like Kafka, it reports the filters that name no state.
func (a *API) List(_ context.Context, req *kmsg.ListTransactionsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.ListTransactionsResponse)
	resp.UnknownStateFilters = slices.DeleteFunc(wire.Distinct(req.StateFilters, wire.Itself), func(state string) bool {
		return slices.Contains(states, state)
	})
	return resp
}

// Describe finds none of the ids.
func (a *API) Describe(_ context.Context, req *kmsg.DescribeTransactionsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.DescribeTransactionsResponse)
	for _, id := range req.TransactionalIDs {
		state := kmsg.DescribeTransactionsResponseTransactionState{
			TransactionalID: id,
			ErrorCode:       kerr.TransactionalIDNotFound.Code,
		}
		if id == "" {
			state.ErrorCode = kerr.InvalidRequest.Code
		}
		resp.TransactionStates = append(resp.TransactionStates, state)
	}
	return resp
}
