package engine

import (
	"context"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/transactors"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition"
	"github.com/tidemark/tidemark/service/internal/engine/internal/transact"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
)

// The methods and fields of these types are documented where they are declared.
type (
	Transactions         = transact.Coordinator // runs the transactions of Kafka's producers
	TransactionProducer  = transactors.Producer // a transactional id with its producer
	TransactionStart     = transactors.Start    // asks for a new producer
	TransactionEnd       = transactors.End      // asks for a commit or an abort
	TransactionOffsets   = transact.Offsets     // offsets of a group that a transaction commits
	TransactionPartition = transact.Partition   // a partition that a transaction writes
	TransactionRefusal   = transactors.Refusal  // names the rule that has refused a request

	CommittedCursor = partition.CommittedCursor // see [Committed]
)

// The refusals.
const (
	TransactionUnknownProducer = transactors.UnknownProducer
	TransactionFenced          = transactors.Fenced
	TransactionWrongState      = transactors.WrongState
	TransactionNotAdded        = transactors.NotAdded
	TransactionBadTimeout      = transactors.BadTimeout
	TransactionEnding          = transactors.Ending
	TransactionBehind          = transactors.Behind
)

// TransactionalIDLife is how long a transactional id stays after its last use.
const TransactionalIDLife = transactors.Life

// TransactionsOf returns the transactions of an engine.
func TransactionsOf(e *Engine) *Transactions { return e.transactions }

// TransactionRefusalOf returns the refusal in an error of [Transactions], or 0.
func TransactionRefusalOf(err error) TransactionRefusal { return transactors.RefusalOf(err) }

// CheckTransactionalID returns an error with the reason Invalid unless name may be a transactional id.
func CheckTransactionalID(name string) error { return transactors.CheckName(name) }

// TransactionState returns Kafka's name for the state of a transactional id, such as "Ongoing".
func TransactionState(t *pb.Transactor) string { return transactors.StateOf(t) }

// Committed turns a cursor from [Partition].Cursor into one for committed records. It ends at the first
// record of an open transaction, and tells which batches are aborted. Skip those.
func Committed(c Cursor) CommittedCursor { return partition.Committed(c) }

func (e *Engine) newTransactions(life context.Context) *Transactions {
	return transact.New(life, transact.Config{
		Logs:    e.logs,
		Queue:   e.queue,
		Leader:  e.mode.Coordinator,
		Confirm: func(ctx context.Context) error { return GroupBarrier(ctx, e) },
		Call: func(ctx context.Context, member uint64, call *peerpb.TransactionCall) (*peerpb.TransactionAnswer, error) {
			response, err := e.member.Peers.Call(ctx, member, &peerpb.PeerRequest{Request: &peerpb.PeerRequest_Transaction{Transaction: call}})
			return response.GetTransaction(), err
		},
	})
}
