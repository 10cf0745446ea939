package fetch

import (
	"context"
	"log/slog"
	"math"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/semaphore"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/budget"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/kafka/caller"
	"github.com/tidemark/tidemark/service/internal/kafka/lookup"
	"github.com/tidemark/tidemark/service/internal/kafka/recreated"
)

type noMetrics struct{}

func (noMetrics) Read(int)       {}
func (noMetrics) Rejected(error) {}

// listen returns a way to connect from a host, and the partition of the log "abc", which has one record.
func listen(t *testing.T) (connect func(host string) *API, p engine.Partition) {
	e, err := engine.Open(engine.Options{Memory: 16 << 20})
	require.NoError(t, err)
	t.Cleanup(func() { e.Close() })
	log, err := e.CreateLog("abc", nil)
	require.NoError(t, err)
	p, _ = log.Partition(0)
	batch, _ := log.Pack([]*pb.Record{{Value: []byte("v")}})
	ticket, err := p.Append(batch, engine.Conditions{})
	require.NoError(t, err)
	require.NoError(t, ticket.Wait(t.Context()))

	guard, _ := auth.Load(auth.Config{})
	callers := &caller.Shared{
		Guard:   guard,
		Logger:  slog.New(slog.DiscardHandler),
		Metrics: noMetrics{},
		Answers: &budget.Budget{Limit: 128 << 20},
	}
	shared := &Shared{
		Metrics:  noMetrics{},
		Sessions: &budget.Budget{Limit: 32 << 20},
		Searches: semaphore.NewWeighted(1),
		Reached:  new(recreated.Marks),
	}
	return func(host string) *API {
		c := caller.New(t.Context(), callers, host+":1")
		c.Identify(nil)
		return New(shared, c, lookup.New(e, c, shared.Searches))
	}, p
}

// inSession asks for n partitions that do not exist, from first on.
func inSession(c *API, first, n int) *kmsg.FetchResponse {
	req := &kmsg.FetchRequest{Topics: []kmsg.FetchRequestTopic{{Topic: "abc"}}}
	for i := range n {
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.FetchRequestTopicPartition{
			Partition: int32(1 + first + i),
		})
	}
	if c.session != nil {
		req.SessionID = c.session.id
		req.SessionEpoch = c.session.nextEpoch
	}
	return c.Fetch(context.Background(), req).Response.(*kmsg.FetchResponse)
}

func TestSessionsShareABoundedMemory(t *testing.T) {
	connect, _ := listen(t)
	first := connect("first")
	first.Sessions.Limit = 100 * (interestCost + 3)
	require.NotZero(t, inSession(first, 0, 50).SessionID)
	require.Equal(t, kerr.FetchSessionIDNotFound.Code, inSession(first, 50, 1).ErrorCode, "it has grown too large")
	require.Zero(t, first.Sessions.Used())

	one := connect("ann")
	two := connect("ann")
	require.NotZero(t, inSession(one, 0, 40).SessionID)
	require.NotZero(t, inSession(two, 0, 40).SessionID)
	refused := inSession(connect("ann"), 0, 10)
	require.Zero(t, refused.SessionID)
	require.Len(t, refused.Topics[0].Partitions, 10)

	require.NotZero(t, inSession(connect("bob"), 0, 10).SessionID)
	require.Equal(t, kerr.FetchSessionIDNotFound.Code, inSession(one, 0, 0).ErrorCode, "ann's share has shrunk")
	require.NotZero(t, inSession(two, 0, 0).SessionID)

	two.EndSession()
	require.EqualValues(t, 10*(interestCost+3), first.Sessions.Used())
}

func TestAPartitionAtItsEndIsNotDueUntilItChanges(t *testing.T) {
	connect, p := listen(t)
	c := connect("ann")
	atEnd := &kmsg.FetchRequest{
		Topics: []kmsg.FetchRequestTopic{{Topic: "abc", Partitions: []kmsg.FetchRequestTopicPartition{{FetchOffset: 1}}}},
	}
	c.Fetch(context.Background(), atEnd)
	ended := c.session
	c.Fetch(context.Background(), atEnd)
	require.Empty(t, c.session.takeDue())
	_, err := p.Trim(t.Context(), 1)
	require.NoError(t, err)
	require.Len(t, c.session.takeDue(), 1)
	require.Empty(t, ended.takeDue(), "the partition must let go of a session that has ended")

	c.session.nextEpoch = math.MaxInt32
	inSession(c, 0, 0)
	require.EqualValues(t, 1, c.session.nextEpoch, "the epoch after the last")
}
