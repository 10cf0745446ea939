package kafka

import (
	"bufio"
	"bytes"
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

	"github.com/tidemark/tidemark/service/auth"
	"github.com/tidemark/tidemark/service/engine"
	"github.com/tidemark/tidemark/service/entry"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/budget"
	"github.com/tidemark/tidemark/service/reason"
)

// bareConn returns a connection without goroutines. Its log "abc" has one record of 1,000 bytes.
func bareConn(t *testing.T) (*conn, engine.Partition) {
	b := bareBroker(t)
	log, err := b.Engine.CreateLog("abc", nil)
	require.NoError(t, err)
	p, _ := log.Partition(0)
	batch, _ := log.Pack([]*pb.Record{{Value: make([]byte, 1000)}})
	ticket, err := p.Append(batch, engine.Conditions{})
	require.NoError(t, err)
	require.NoError(t, ticket.Wait(t.Context()))

	c := &conn{broker: b, socket: new(script), principal: auth.Anonymous}
	c.out.Budget = b.Answers
	c.ctx, c.hangUp = context.WithCancelCause(t.Context())
	return c, p
}

// fetchOften asks n times for the same partition.
func fetchOften(c *conn, n int, maxBytes int32) []kmsg.FetchResponseTopicPartition {
	topics := []kmsg.FetchRequestTopic{{Topic: "abc", Partitions: make([]kmsg.FetchRequestTopicPartition, n)}}
	for i := range n {
		topics[0].Partitions[i].PartitionMaxBytes = math.MaxInt32
	}
	return c.fetch(c.ctx, &kmsg.FetchRequest{SessionEpoch: noSession, MaxBytes: maxBytes, Topics: topics}).(*kmsg.FetchResponse).Topics[0].Partitions
}

func searchTime(c *conn) int16 {
	topics := []kmsg.ListOffsetsRequestTopic{{Topic: "abc", Partitions: make([]kmsg.ListOffsetsRequestTopicPartition, 1)}}
	return c.listOffsets(c.ctx, &kmsg.ListOffsetsRequest{Topics: topics}).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].ErrorCode
}

func TestAfterItsConnectionARequestDoesNoWorkButACommit(t *testing.T) {
	c, p := bareConn(t)
	c.hangUp(nil)
	reads := p.Stats().Reads
	require.Equal(t, kerr.NotLeaderForPartition.Code, fetchOften(c, 1, 1)[0].ErrorCode)
	require.Equal(t, kerr.NotLeaderForPartition.Code, searchTime(c))
	require.Equal(t, reads, p.Stats().Reads)
	require.ErrorIs(t, c.order(&ordered{at: topicPartition{"abc", 0}}, &kmsg.ProduceRequest{Version: 9}, nil), context.Canceled)
	require.ErrorIs(t, c.update("abc", nil, nil), context.Canceled)
	require.NoError(t, c.allowOffset("abc", 0))
}

func TestAFullAnswerReadsNoFurtherPartition(t *testing.T) {
	c, p := bareConn(t)
	require.NotEmpty(t, fetchOften(c, 100, 1500)[0].RecordBatches)
	require.Less(t, p.Stats().Reads, uint64(10))
}

func TestWithoutMemoryAFetchWaitsOnceAndIsEmpty(t *testing.T) {
	c, _ := bareConn(t)
	synctest.Test(t, func(t *testing.T) {
		c.ctx = t.Context()
		c.Answers.Patience = time.Second
		(&budget.Booking{Budget: c.Answers}).Add(c.Answers.Limit)
		began := time.Now()
		for _, p := range fetchOften(c, 3, 1<<20) {
			require.Equal(t, []int64{0, 0, 1}, []int64{int64(p.ErrorCode), int64(len(p.RecordBatches)), p.HighWatermark})
		}
		require.Equal(t, time.Second, time.Since(began))
	})
}

func TestDecompressionAndSearchesTakeTurns(t *testing.T) {
	c, _ := bareConn(t)
	for c.searching.TryAcquire(1) {
	}
	synctest.Test(t, func(t *testing.T) {
		go (&budget.Booking{Budget: c.Requests}).Borrow(t.Context(), int(c.Requests.Limit), func() { <-t.Context().Done() })
		synctest.Wait()
		var stop context.CancelFunc
		c.ctx, stop = context.WithTimeout(t.Context(), time.Second)
		defer stop()
		batch := make([]byte, 100)
		require.Equal(t, reason.Unsupported, reason.Of(c.order(&ordered{at: topicPartition{"abc", 0}}, &kmsg.ProduceRequest{Version: 9}, batch)))
		batch[22] = byte(entry.Zstd)
		require.ErrorIs(t, c.order(&ordered{at: topicPartition{"abc", 0}}, &kmsg.ProduceRequest{Version: 9}, batch), context.DeadlineExceeded)

		c.ctx, stop = context.WithTimeout(t.Context(), time.Second)
		defer stop()
		require.Equal(t, kerr.NotLeaderForPartition.Code, searchTime(c))
	})
}

func TestALargeAnswerBeyondTheBudgetEndsItsConnection(t *testing.T) {
	c, _ := bareConn(t)
	send := func(size int) error {
		defer c.out.Release()
		answer := new(turn)
		c.alone(answer, func() kmsg.Response { return &kmsg.SyncGroupResponse{MemberAssignment: make([]byte, size)} })
		return c.send(answer)
	}
	c.Answers.Limit = 1 << 10
	require.NoError(t, send(1<<20), "it is alone")
	others := &conn{}
	others.out.Budget = c.Answers
	others.out.Add(1 << 10)
	require.Equal(t, reason.Overloaded, reason.Of(send(1<<20)))
	require.NoError(t, send(2<<10), "it is small")
}

func TestAStrangerTakesNothingOfTheBudget(t *testing.T) {
	c, _ := bareConn(t)
	c.principal = ""
	request := &kmsg.ApiVersionsRequest{Version: 3}
	for _, want := range []reason.Reason{reason.None, reason.TooLarge} {
		c.in = bufio.NewReader(bytes.NewReader(framed(request)))
		next := new(turn)
		next.memory.Budget = c.Requests
		require.Equal(t, want, reason.Of(c.receive(next)))
		require.Zero(t, c.Requests.Used())
		request.UnknownTags.Set(1, make([]byte, 1000))
	}
}

func TestEachHiddenRefusalGetsOneLineForAllConnections(t *testing.T) {
	first, _ := bareConn(t)
	var lines strings.Builder
	first.Logger = slog.New(slog.NewTextHandler(&lines, nil))
	for range 3 {
		c := &conn{broker: first.broker, socket: first.socket, principal: first.principal, ctx: first.ctx}
		apis[kmsg.ConsumerGroupHeartbeat].serve(c, c.ctx, &kmsg.ConsumerGroupHeartbeatRequest{Group: "billing"})
		c.initProducerID(c.ctx, &kmsg.InitProducerIDRequest{TransactionalID: new("t")})
		c.code(c.Answers.Exhausted())
	}
	require.Regexp(t, `^.*billing.*group.protocol=classic.*\n.*transactional.id.*\n.*used up.*\n$`, lines.String())
}

func TestAFloodOfRefusalsLeavesLinesForOthers(t *testing.T) {
	var r refusals
	var now time.Time
	flood := func(caller rune, why reason.Reason) (lines int) {
		for i := range 2 * linesOfCaller {
			if r.admit(budget.Caller(caller), reason.New(why, "%d", i), now) {
				lines++
			}
		}
		return lines
	}
	for caller := range rune(linesOfAll / linesOfCaller) {
		require.Equal(t, linesOfCaller, flood(caller, reason.Denied))
	}
	require.Zero(t, flood('z', reason.Denied))
	require.Equal(t, linesOfCaller, flood(0, reason.Corrupt))
	now = now.Add(time.Minute)
	require.Equal(t, linesOfCaller, flood(0, reason.Denied))
}

// inSession asks for n partitions that do not exist, from first on.
func inSession(c *conn, first, n int) *kmsg.FetchResponse {
	req := &kmsg.FetchRequest{Topics: []kmsg.FetchRequestTopic{{Topic: "abc"}}}
	for i := range n {
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.FetchRequestTopicPartition{Partition: int32(1 + first + i)})
	}
	if c.session != nil {
		req.SessionID, req.SessionEpoch = c.session.id, c.session.epoch
	}
	return c.fetch(c.ctx, req).(*kmsg.FetchResponse)
}

func TestSessionsShareABoundedMemory(t *testing.T) {
	first, _ := bareConn(t)
	first.sessions.Limit = 100 * (interestCost + 3)
	connect := func(caller budget.Caller) *conn {
		c := &conn{broker: first.broker, socket: first.socket, principal: first.principal, ctx: first.ctx}
		c.out.Budget, c.out.Caller = c.Answers, caller
		return c
	}
	require.NotZero(t, inSession(first, 0, 50).SessionID)
	require.Equal(t, kerr.FetchSessionIDNotFound.Code, inSession(first, 50, 1).ErrorCode, "it has grown too large")
	require.Zero(t, first.sessions.Used())

	one, two := connect("ann"), connect("ann")
	require.NotZero(t, inSession(one, 0, 40).SessionID)
	require.NotZero(t, inSession(two, 0, 40).SessionID)
	refused := inSession(connect("ann"), 0, 10)
	require.Zero(t, refused.SessionID)
	require.Len(t, refused.Topics[0].Partitions, 10)

	require.NotZero(t, inSession(connect("bob"), 0, 10).SessionID)
	require.Equal(t, kerr.FetchSessionIDNotFound.Code, inSession(one, 0, 0).ErrorCode, "ann's share has shrunk")
	require.NotZero(t, inSession(two, 0, 0).SessionID)

	queue := make(chan *turn)
	close(queue)
	two.write(queue)
	require.EqualValues(t, 10*(interestCost+3), first.sessions.Used(), "a session ends with its connection")
}

func TestAPartitionAtItsEndIsNotDueUntilItChanges(t *testing.T) {
	c, p := bareConn(t)
	atEnd := &kmsg.FetchRequest{Topics: []kmsg.FetchRequestTopic{{Topic: "abc", Partitions: []kmsg.FetchRequestTopicPartition{{FetchOffset: 1}}}}}
	c.fetch(c.ctx, atEnd)
	ended := c.session
	c.fetch(c.ctx, atEnd)
	require.Empty(t, c.session.takeDue())
	_, err := p.Trim(c.ctx, 1)
	require.NoError(t, err)
	require.Len(t, c.session.takeDue(), 1)
	require.Empty(t, ended.takeDue(), "the partition must let go of a session that has ended")

	c.session.epoch = math.MaxInt32
	inSession(c, 0, 0)
	require.EqualValues(t, 1, c.session.epoch, "the epoch after the last")
}

func TestWithoutMemoryOnlyASmallListOfConfigsIsBuilt(t *testing.T) {
	c, _ := bareConn(t)
	other := budget.Booking{Budget: c.Answers, Caller: "other"}
	other.Add(c.Answers.Limit)
	request := &kmsg.CreateTopicsRequest{ValidateOnly: true}
	for _, name := range []string{"a", "b", "c"} {
		request.Topics = append(request.Topics, kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: 1, ReplicationFactor: 1})
	}
	topics := c.createTopics(c.ctx, request).(*kmsg.CreateTopicsResponse).Topics
	require.NotEmpty(t, topics[0].Configs)
	require.Empty(t, topics[2].Configs)
	require.NotZero(t, topics[2].ConfigErrorCode)
}
