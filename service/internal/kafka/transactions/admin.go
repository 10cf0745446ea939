package transactions

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"time"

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

const (
	maxPattern = 1024 // bytes
	itemCost   = 128  // about the bytes of an item in an answer, without its name
)

// No transaction here has the last two of Kafka's states.
var states = []string{"Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort", "Dead", "PrepareEpochFence"}

// List returns the transactional ids that match, and to which the client has a right. Clients ask each broker, so only the coordinator has any.
func (a *API) List(ctx context.Context, req *kmsg.ListTransactionsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.ListTransactionsResponse)
	req.StateFilters = wire.Distinct(req.StateFilters, wire.Itself)
	resp.UnknownStateFilters = slices.DeleteFunc(slices.Clone(req.StateFilters), func(state string) bool {
		return slices.Contains(states, state)
	})
	matches, err := filterOf(req)
	if err == nil && a.engine.Coordinator().Here {
		resp.TransactionStates, err = a.list(ctx, matches)
	}
	resp.ErrorCode = a.caller.Code(wire.NoLeaderAs(kerr.CoordinatorLoadInProgress, err))
	return resp
}

func (a *API) list(ctx context.Context, matches func(*pb.Transactor) bool) (listed []kmsg.ListTransactionsResponseTransactionState, _ error) {
	if err := a.transactions.Confirm(ctx); err != nil {
		return nil, err
	}
	size := 0
	for _, t := range a.transactions.All() {
		if matches(t) && a.caller.Allow(auth.Transaction, t.Name) == nil {
			listed = append(listed, kmsg.ListTransactionsResponseTransactionState{
				TransactionalID:  t.Name,
				ProducerID:       int64(t.Producer.Id),
				TransactionState: engine.TransactionState(t),
			})
			size += itemCost + len(t.Name)
		}
	}
	if err := a.caller.Answer.Grow(int64(size), budget.TwoThirds); err != nil {
		return nil, wire.As(kerr.CoordinatorLoadInProgress, err)
	}
	return listed, nil
}

func filterOf(req *kmsg.ListTransactionsRequest) (func(*pb.Transactor) bool, error) {
	pattern, err := compile(wire.TextOf(req.TransactionalIDPattern))
	if err != nil {
		return nil, err
	}
	inState := func(state string) bool { return slices.Contains(req.StateFilters, state) }
	wantedStates := slices.DeleteFunc(slices.Clone(states), func(state string) bool { return len(req.StateFilters) > 0 && !inState(state) })
	slices.Sort(req.ProducerIDFilters)
	now := time.Now().UnixMilli()
	return func(t *pb.Transactor) bool {
		_, hasProducer := slices.BinarySearch(req.ProducerIDFilters, int64(t.Producer.Id))
		return slices.Contains(wantedStates, engine.TransactionState(t)) &&
			(hasProducer || len(req.ProducerIDFilters) == 0) &&
			(req.DurationFilterMillis < 0 || now-t.BeganMs > req.DurationFilterMillis) &&
			(pattern == nil || pattern.MatchString(t.Name))
	}, nil
}

// compile returns the expression that matches whole ids, or nil for the empty pattern.
func compile(pattern string) (*regexp.Regexp, error) {
	if pattern == "" {
		return nil, nil
	}
	if len(pattern) > maxPattern {
		return nil, wire.Invalid(kerr.InvalidRegularExpression, "the pattern has %d bytes, and the limit is %d", len(pattern), maxPattern)
	}
	_, alone := regexp.Compile(pattern) // so it cannot close the group around it
	whole, err := regexp.Compile("^(?:" + pattern + ")$")
	if err := cmp.Or(alone, err); err != nil {
		return nil, wire.Invalid(kerr.InvalidRegularExpression, "ListTransactions: %v", err)
	}
	return whole, nil
}

// Describe returns the state of some transactional ids.
func (a *API) Describe(ctx context.Context, req *kmsg.DescribeTransactionsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.DescribeTransactionsResponse)
	unconfirmed := a.transactions.Confirm(ctx)
	for _, id := range req.TransactionalIDs {
		var state kmsg.DescribeTransactionsResponseTransactionState
		err := cmp.Or(Allow(a.caller, id), unconfirmed)
		if err == nil {
			state, err = a.describe(id)
		}
		state.TransactionalID = id
		state.ErrorCode = a.caller.Code(OfCoordinator(err, req))
		resp.TransactionStates = append(resp.TransactionStates, state)
	}
	return resp
}

func (a *API) describe(id string) (state kmsg.DescribeTransactionsResponseTransactionState, _ error) {
	t := a.transactions.Find(id)
	if t == nil {
		return state, wire.As(kerr.TransactionalIDNotFound, reason.New(reason.Conflict, "there is no transactional id %q", id))
	}
	if err := a.caller.Answer.Grow(int64(itemCost*len(t.Partitions)), budget.TwoThirds); err != nil {
		return state, err
	}
	state.State = engine.TransactionState(t)
	state.TimeoutMillis = int32(t.TimeoutMs)
	state.StartTimestamp = cmp.Or(t.BeganMs, -1)
	state.ProducerID, state.ProducerEpoch = int64(t.Producer.Id), int16(t.Producer.Epoch)
	for _, p := range a.transactions.PartitionsOf(t) { // those of a log come together
		if !a.caller.Sees(p.Log.Name) {
			continue
		}
		if n := len(state.Topics); n == 0 || state.Topics[n-1].Topic != p.Log.Name {
			state.Topics = append(state.Topics, kmsg.DescribeTransactionsResponseTransactionStateTopic{Topic: p.Log.Name})
		}
		last := &state.Topics[len(state.Topics)-1]
		last.Partitions = append(last.Partitions, int32(p.N))
	}
	return state, nil
}

// WriteMarkers serves the command abort of Kafka's tool. Kafka ends the transaction in that one partition, and so may
// tear it. This server aborts all of it, and fences its producer.
func (a *API) WriteMarkers(ctx context.Context, req *kmsg.WriteTxnMarkersRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.WriteTxnMarkersResponse)
	denied := a.caller.AllowCluster()
	for _, marker := range req.Markers {
		answer := kmsg.WriteTxnMarkersResponseMarker{ProducerID: marker.ProducerID}
		isAborted := false
		for _, topic := range marker.Topics {
			results := kmsg.WriteTxnMarkersResponseMarkerTopic{Topic: topic.Topic}
			for _, n := range topic.Partitions {
				err := denied
				if err == nil && !isAborted {
					err = OfAppend(a.abort(ctx, marker, topic.Topic, n), req)
					isAborted = err == nil
				}
				results.Partitions = append(results.Partitions, kmsg.WriteTxnMarkersResponseMarkerTopicPartition{
					Partition: n,
					ErrorCode: a.caller.Code(err),
				})
			}
			answer.Topics = append(answer.Topics, results)
		}
		resp.Markers = append(resp.Markers, answer)
	}
	return resp
}

func (a *API) abort(ctx context.Context, marker kmsg.WriteTxnMarkersRequestMarker, topic string, n int32) error {
	if marker.Committed {
		return wire.Invalid(kerr.InvalidRequest, "WriteTxnMarkers can only abort a transaction, since only its producer knows whether it is whole")
	}
	log, _, err := a.logs.Current(ctx, auth.Read, topic, n)
	if err != nil {
		return err
	}
	producer := entry.Producer{ID: uint64(marker.ProducerID), Epoch: uint32(marker.ProducerEpoch)}
	err = a.transactions.AbortAt(ctx, engine.TransactionPartition{Log: log, N: uint32(n)}, producer)
	if err == nil {
		a.caller.Logger().Info("transaction aborted", "log", topic, "partition", n, "producer", marker.ProducerID)
	}
	return err
}
