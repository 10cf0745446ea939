package transactions

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
	"github.com/tidemark/tidemark/service/reason"
)

// The first versions of some requests whose clients know an error.
var (
	producerFencedSince = map[kmsg.Key]int16{kmsg.InitProducerID: 4, kmsg.AddPartitionsToTxn: 2, kmsg.AddOffsetsToTxn: 2, kmsg.EndTxn: 2}
	abortableSince      = map[kmsg.Key]int16{kmsg.Produce: 11, kmsg.TxnOffsetCommit: 4}
)

func isSince(versions map[kmsg.Key]int16, req kmsg.Request) bool {
	since, listed := versions[kmsg.Key(req.Key())]
	return listed && req.GetVersion() >= since
}

// codeOfRefusal returns nil for an error that no rule has caused, or that passes by itself.
func codeOfRefusal(err error, req kmsg.Request) *kerr.Error {
	switch engine.TransactionRefusalOf(err) {
	case engine.TransactionUnknownProducer:
		return kerr.InvalidProducerIDMapping
	case engine.TransactionFenced:
		if isSince(producerFencedSince, req) {
			return kerr.ProducerFenced
		}
		return kerr.InvalidProducerEpoch
	case engine.TransactionNotAdded:
		if isSince(abortableSince, req) {
			return kerr.TransactionAbortable
		}
		return kerr.InvalidTxnState
	case engine.TransactionWrongState:
		return kerr.InvalidTxnState
	case engine.TransactionBadTimeout:
		return kerr.InvalidTransactionTimeout
	}
	return nil
}

// OfCoordinator gives err the code for the answer of a coordinator. There, clients retry only the errors of a coordinator.
func OfCoordinator(err error, req kmsg.Request) error {
	if err == nil || wire.HasCode(err) {
		return err
	}
	if code := codeOfRefusal(err, req); code != nil {
		return wire.As(code, err)
	}
	if engine.TransactionRefusalOf(err) == engine.TransactionEnding && req.Key() != kmsg.TxnOffsetCommit.Int16() {
		return wire.As(kerr.ConcurrentTransactions, err)
	}
	switch reason.Of(err) {
	case reason.Invalid, reason.NoSuchLog:
		return err
	case reason.NotLeader, reason.Stopping:
		return wire.As(kerr.NotCoordinator, err)
	case reason.TooLarge:
		if req.Key() == kmsg.TxnOffsetCommit.Int16() {
			return wire.As(kerr.InvalidCommitOffsetSize, err)
		}
		return wire.As(kerr.PolicyViolation, err)
	}
	return wire.As(kerr.CoordinatorNotAvailable, err)
}

// OfAppend gives the error of an append in a transaction its code.
func OfAppend(err error, req kmsg.Request) error {
	if code := codeOfRefusal(err, req); code != nil {
		return wire.As(code, err)
	}
	if engine.TransactionRefusalOf(err) != 0 {
		return wire.As(kerr.NotEnoughReplicas, err)
	}
	return err
}

// OfJoin is OfAppend for the step that adds the partition. If the coordinator has no answer now, Kafka uses
// NOT_ENOUGH_REPLICAS, since every client then sends the batch again.
func OfJoin(err error, req kmsg.Request) error {
	if code := codeOfRefusal(err, req); code != nil {
		return wire.As(code, err)
	}
	if reason.Of(err) == reason.TooLarge {
		return wire.As(kerr.TransactionAbortable, err)
	}
	return wire.As(kerr.NotEnoughReplicas, err)
}
