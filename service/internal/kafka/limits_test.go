package kafka

import (
	"context"
	"log/slog"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/budget"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/kafka/caller"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
	"github.com/tidemark/tidemark/service/reason"
)

// bareConn returns a connection without goroutines. Its log "abc" has one record of 1,000 bytes.
func bareConn(t *testing.T) (*greeted, engine.Partition) {
	b := bareBroker(t)
	log, err := b.Engine.CreateLog("abc", nil)
	require.NoError(t, err)
	p, _ := log.Partition(0)
	batch, _ := log.Pack([]*pb.Record{{Value: make([]byte, 1000)}})
	ticket, err := p.Append(batch, engine.Conditions{})
	require.NoError(t, err)
	require.NoError(t, ticket.Wait(t.Context()))

	return b.connect(t.Context(), nil), p
}

// fetchOften asks n times for the same partition.
func fetchOften(c *greeted, n int, maxBytes int32) []kmsg.FetchResponseTopicPartition {
	topics := []kmsg.FetchRequestTopic{{Topic: "abc", Partitions: make([]kmsg.FetchRequestTopicPartition, n)}}
	for i := range n {
		topics[0].Partitions[i].PartitionMaxBytes = math.MaxInt32
	}
	request := &kmsg.FetchRequest{SessionEpoch: -1, MaxBytes: maxBytes, Topics: topics}
	return c.ask(request).(*kmsg.FetchResponse).Topics[0].Partitions
}

func searchTime(c *greeted) int16 {
	topics := []kmsg.ListOffsetsRequestTopic{{Topic: "abc", Partitions: make([]kmsg.ListOffsetsRequestTopicPartition, 1)}}
	return c.ask(&kmsg.ListOffsetsRequest{Topics: topics}).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].ErrorCode
}

// produceOne returns the error of a batch that wants no answer.
func produceOne(c *greeted, batch []byte) error {
	topics := []kmsg.ProduceRequestTopic{{Topic: "abc", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}}
	_, err := c.subjects.produce.Produce(c.ctx, &kmsg.ProduceRequest{Version: 9, Topics: topics})
	return err
}

func TestAfterItsConnectionARequestDoesNoWorkButACommit(t *testing.T) {
	c, p := bareConn(t)
	c.hangUp(nil)
	reads := p.Stats().Reads
	require.Equal(t, kerr.NotLeaderForPartition.Code, fetchOften(c, 1, 1)[0].ErrorCode)
	require.Equal(t, kerr.NotLeaderForPartition.Code, searchTime(c))
	require.Equal(t, reads, p.Stats().Reads)
	require.ErrorIs(t, produceOne(c, nil), context.Canceled)

	grown := c.ask(&kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "abc", Count: 2}}})
	require.Equal(t, kerr.NotLeaderForPartition.Code, grown.(*kmsg.CreatePartitionsResponse).Topics[0].ErrorCode)

	topics := []kmsg.OffsetCommitRequestTopic{{Topic: "abc", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 1}}}}
	committed := c.ask(&kmsg.OffsetCommitRequest{Group: "g", Generation: -1, Topics: topics})
	require.Zero(t, committed.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode)
}

func TestAFullAnswerReadsNoFurtherPartition(t *testing.T) {
	c, p := bareConn(t)
	require.NotEmpty(t, fetchOften(c, 100, 1500)[0].RecordBatches)
	require.Less(t, p.Stats().Reads, uint64(10))
}

func TestWithoutMemoryAFetchWaitsOnceAndIsEmpty(t *testing.T) {
	c, _ := bareConn(t)
	synctest.Test(t, func(t *testing.T) {
		c := c.broker.connect(t.Context(), nil)
		c.broker.Answers.Patience = time.Second
		(&budget.Booking{Budget: c.broker.Answers}).Add(c.broker.Answers.Limit)
		began := time.Now()
		for _, p := range fetchOften(c, 3, 1<<20) {
			require.Equal(t, []int64{0, 0, 1}, []int64{int64(p.ErrorCode), int64(len(p.RecordBatches)), p.HighWatermark})
		}
		require.Equal(t, time.Second, time.Since(began))
	})
}

func TestDecompressionAndSearchesTakeTurns(t *testing.T) {
	c, _ := bareConn(t)
	for c.broker.shared.searches.TryAcquire(1) {
	}
	synctest.Test(t, func(t *testing.T) {
		other := &budget.Booking{Budget: c.broker.Requests}
		go other.Borrow(t.Context(), int(c.broker.Requests.Limit), func() { <-t.Context().Done() })
		synctest.Wait()
		ctx, stop := context.WithTimeout(t.Context(), time.Second)
		defer stop()
		c = c.broker.connect(ctx, nil)
		batch := make([]byte, 100)
		require.Equal(t, reason.Unsupported, reason.Of(produceOne(c, batch)))
		batch[22] = byte(entry.Zstd)
		require.ErrorIs(t, produceOne(c, batch), context.DeadlineExceeded)

		ctx, stop = context.WithTimeout(t.Context(), time.Second)
		defer stop()
		c = c.broker.connect(ctx, nil)
		require.Equal(t, kerr.NotLeaderForPartition.Code, searchTime(c))
	})
}

func TestALargeAnswerBeyondTheBudgetEndsItsConnection(t *testing.T) {
	c, _ := bareConn(t)
	send := func(size int) error {
		defer c.caller.Answer.Release()
		answer := new(turn)
		response := &kmsg.SyncGroupResponse{MemberAssignment: make([]byte, size)}
		answer.runAlone(func() wire.Answer { return wire.Answer{Response: response} })
		return c.newWriter().send(answer)
	}
	c.broker.Answers.Limit = 1 << 10
	require.NoError(t, send(1<<20), "it is alone")
	others := budget.Booking{Budget: c.broker.Answers, Caller: c.caller.Account()}
	others.Add(1 << 10)
	require.Equal(t, reason.Overloaded, reason.Of(send(1<<20)))
	require.NoError(t, send(2<<10), "it is small")
}

func TestAStrangerTakesNothingOfTheBudget(t *testing.T) {
	b := bareBroker(t)
	request := &kmsg.ApiVersionsRequest{Version: 3}
	for _, want := range []reason.Reason{reason.None, reason.TooLarge} {
		c := b.connect(t.Context(), framed(request))
		c.caller.LogIn("", caller.Proof{})
		next := new(turn)
		next.memory.Budget = c.broker.Requests
		require.Equal(t, want, reason.Of(c.newReader(c.subjects).receive(t.Context(), next)))
		require.Zero(t, c.broker.Requests.Used())
		request.UnknownTags.Set(1, make([]byte, 1000))
	}
}

func TestEachHiddenRefusalGetsOneLineForAllConnections(t *testing.T) {
	b := bareBroker(t)
	var lines strings.Builder
	b.callers.Logger = slog.New(slog.NewTextHandler(&lines, nil))
	for range 3 {
		c := b.connect(t.Context(), nil)
		c.ask(&kmsg.ConsumerGroupHeartbeatRequest{Group: "billing", MemberID: "m", MemberEpoch: 1, ServerAssignor: new("sticky")})
		c.ask(&kmsg.InitProducerIDRequest{TransactionalID: new("t")})
		c.caller.Code(c.broker.Answers.Exhausted())
	}
	require.Regexp(t, `^.*billing.*group.remote.assignor.*\n.*transactional.id.*\n.*used up.*\n$`, lines.String())
}

func TestWithoutMemoryOnlyASmallListOfConfigsIsBuilt(t *testing.T) {
	c, _ := bareConn(t)
	other := budget.Booking{Budget: c.broker.Answers, Caller: "other"}
	other.Add(c.broker.Answers.Limit)
	request := &kmsg.CreateTopicsRequest{ValidateOnly: true}
	for _, name := range []string{"a", "b", "c"} {
		request.Topics = append(request.Topics, kmsg.CreateTopicsRequestTopic{
			Topic:             name,
			NumPartitions:     1,
			ReplicationFactor: 1,
		})
	}
	topics := c.ask(request).(*kmsg.CreateTopicsResponse).Topics
	require.NotEmpty(t, topics[0].Configs)
	require.Empty(t, topics[2].Configs)
	require.NotZero(t, topics[2].ConfigErrorCode)
}

func TestASessionReturnsItsMemoryWithItsConnection(t *testing.T) {
	c, _ := bareConn(t)
	sessions := c.broker.shared.fetch.Sessions
	topics := []kmsg.FetchRequestTopic{{Topic: "abc", Partitions: []kmsg.FetchRequestTopicPartition{{FetchOffset: 1}}}}
	c.ask(&kmsg.FetchRequest{Topics: topics})
	require.NotZero(t, sessions.Used())
	c.exchange(c.subjects)
	require.Zero(t, sessions.Used())
}
