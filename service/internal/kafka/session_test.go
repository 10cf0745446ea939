package kafka_test

import (
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/auth/devcert"
)

// consumer is a connection with a fetch session.
type consumer struct {
	*wire
	id, epoch int32
}

// begin begins a session, and returns it with its first answer.
func (w *wire) begin(request *kmsg.FetchRequest) (*consumer, string) {
	c := &consumer{wire: w}
	return c, c.next(request)
}

func (c *consumer) stamp(request *kmsg.FetchRequest) *kmsg.FetchRequest {
	request.SessionID, request.SessionEpoch = c.id, c.epoch
	c.epoch++
	return request
}

func (c *consumer) next(request *kmsg.FetchRequest) string {
	return c.describe(c.ask(c.stamp(request)))
}

// describe returns the error of an answer. Otherwise it lists the partitions, with their bounds and values.
func (c *consumer) describe(response kmsg.Response) string {
	answer := response.(*kmsg.FetchResponse)
	if err := kerr.TypedErrorForCode(answer.ErrorCode); err != nil {
		return err.Message
	}
	c.id = answer.SessionID
	var parts []string
	for _, topic := range answer.Topics {
		for _, p := range topic.Partitions {
			if err := kerr.TypedErrorForCode(p.ErrorCode); err != nil {
				parts = append(parts, fmt.Sprintf("%s/%d %s", topic.Topic, p.Partition, err.Message))
			} else {
				parts = append(parts, fmt.Sprintf("%s/%d %d-%d %v", topic.Topic, p.Partition, p.LogStartOffset, p.HighWatermark, valuesIn(c.t, p)))
			}
		}
	}
	return strings.Join(parts, ", ")
}

func unchanged() *kmsg.FetchRequest { return fetching("") }

func moving(topic string, partition int32, offset int64) *kmsg.FetchRequest {
	request := fetching(topic, offset)
	request.Topics[0].Partitions[0].Partition = partition
	return request
}

func forgetting(topic string, partitions ...int32) *kmsg.FetchRequest {
	request := unchanged()
	request.ForgottenTopics = []kmsg.FetchRequestForgottenTopic{{Topic: topic, Partitions: partitions}}
	return request
}

func (w *wire) putAt(topic string, partition int32, value string) {
	w.t.Helper()
	request := producing(topic, batchOf(value))
	request.Topics[0].Partitions[0].Partition = partition
	requireCode(w.t, nil, produced(w.ask(request)).ErrorCode)
}

func TestASessionAnswersOnlyWithNews(t *testing.T) {
	r := simulate(t)
	r.create("t", &pb.LogConfig{Partitions: 2})
	w := r.dial()
	c, first := r.dial().begin(fetching("t", 0, 0))
	require.Equal(t, "t/0 0-0 [], t/1 0-0 []", first)
	require.Empty(t, c.next(unchanged()))

	c.send(c.stamp(waiting(unchanged())))
	w.putAt("t", 1, "a")
	require.Equal(t, "t/1 0-1 [a]", c.describe(c.receive(unchanged())))
	require.Equal(t, "t/1 0-1 [a]", c.next(unchanged()), "only the consumer moves its offset")
	require.Empty(t, c.next(moving("t", 1, 1)))

	r.http("POST", "/v1/logs/t/trim?before=1&partition=1", "", "")
	require.Equal(t, "t/1 1-1 [], default/0 0-0 []", c.next(fetching("default", 0)))

	require.Equal(t, "t/1 OFFSET_OUT_OF_RANGE", c.next(moving("t", 1, 0)))
	require.Equal(t, "t/1 OFFSET_OUT_OF_RANGE", c.next(waiting(unchanged())))
	require.Equal(t, "t/1 1-1 []", c.next(moving("t", 1, 1)))

	w.putAt("t", 0, "b")
	require.Empty(t, c.next(forgetting("t", 0, 7)))
	w.putAt("t", 0, "c")
	require.Empty(t, c.next(unchanged()))
	require.Equal(t, "t/0 0-2 [c]", c.next(fetching("t", 1)))
}

func TestAllSessionsOfAPartitionNoticeItsChange(t *testing.T) {
	r := simulate(t)
	var all [4]*consumer
	for i := range all {
		all[i], _ = r.dial().begin(fetching("default", 0))
	}
	all[0].next(forgetting("default", 0))
	r.dial().put("default", batchOf("a"))
	for _, c := range all[1:] {
		require.Equal(t, "default/0 0-1 [a]", c.next(unchanged()))
	}
}

func TestThePartitionsOfASessionTakeTurns(t *testing.T) {
	r := simulate(t)
	r.create("t", &pb.LogConfig{Partitions: 3})
	w := r.dial()
	c, _ := r.dial().begin(fetching("t", 0, 0, 0))
	for n := range int32(3) {
		w.putAt("t", 2-n, "a")
	}
	small := func(request *kmsg.FetchRequest) string {
		request.MaxBytes = 1
		return c.next(request)
	}
	require.Equal(t, "t/0 0-1 [a], t/1 0-1 [], t/2 0-1 []", small(unchanged()))
	w.putAt("t", 0, "b")
	require.Equal(t, "t/1 0-1 [a], t/0 0-2 []", small(moving("t", 0, 1)))
	require.Equal(t, "t/2 0-1 [a]", small(moving("t", 1, 1)))
	require.Equal(t, "t/0 0-2 [b]", small(moving("t", 2, 1)))
}

func TestASessionBeginsAndEndsAsInKafka(t *testing.T) {
	const notFound = "FETCH_SESSION_ID_NOT_FOUND"
	r := simulate(t)
	w := r.dial()
	ask := func(id, epoch int32, request *kmsg.FetchRequest) string {
		return (&consumer{w, id, epoch}).next(request)
	}
	c, _ := w.begin(fetching("default", 0))
	require.Equal(t, "INVALID_FETCH_SESSION_EPOCH", ask(c.id, 2, unchanged()))
	require.Equal(t, notFound, ask(0, 1, unchanged()))
	require.Equal(t, notFound, (&consumer{r.dial(), c.id, 1}).next(unchanged()), "another connection")
	require.Zero(t, w.ask(fetching("default", 0)).(*kmsg.FetchResponse).SessionID)
	require.Empty(t, c.next(unchanged()), "none of that has changed the session")
	require.Equal(t, "INVALID_FETCH_SESSION_EPOCH", ask(c.id, 1, unchanged()))

	for _, epoch := range []int32{0, -1} {
		c, _ = w.begin(fetching("default", 0))
		require.Equal(t, "default/0 0-0 []", ask(c.id, epoch, fetching("default", 0)))
		require.Equal(t, notFound, c.next(unchanged()))
	}

	c, _ = w.begin(fetching("default", 0))
	id := c.id
	require.Empty(t, c.next(waiting(forgetting("default", 0))))
	require.Zero(t, c.id)
	require.Equal(t, notFound, ask(id, 2, unchanged()))
}

func TestASessionNoticesADeletedAndARecreatedLog(t *testing.T) {
	r := withOldLog(t)
	c, _ := r.dial().begin(fetching("default", 3))
	r.recreate()
	require.Equal(t, "default/0 OFFSET_OUT_OF_RANGE", c.next(waiting(unchanged())))
	require.Equal(t, "default/0 0-5 []", c.next(fetching("default", 5)))
	require.NoError(t, r.Engine.DeleteLog("default"))
	require.Equal(t, "default/0 UNKNOWN_TOPIC_OR_PARTITION", c.next(waiting(unchanged())))
}

func TestASessionNoticesANewLeader(t *testing.T) {
	cluster := startTrio(t, 1)
	c, _ := cluster.at(cluster.gather()).dial().begin(fetching("orders", 0))
	next := cluster.Members[1]
	require.NoError(t, next.Engine.TransferLeadership(cluster.ctx, next.Name()))
	require.Equal(t, "orders/0 NOT_LEADER_FOR_PARTITION", c.next(waiting(unchanged())))
}

func TestASessionGivesNoRights(t *testing.T) {
	f := fortify(t)
	certificate, _ := f.ca.Issue(devcert.Spec{Usage: devcert.Client, URIs: []string{"spiffe://dev/app"}})
	c, _ := f.secure(certificate.TLS).begin(fetching("default", 0))
	require.NotZero(t, c.id)
	require.NoError(t, c.logIn("read", f.tokens["read"]))
	require.Equal(t, "FETCH_SESSION_ID_NOT_FOUND", c.next(unchanged()))

	c, first := c.begin(fetching("default", 0))
	require.Equal(t, "default/0 0-0 []", first)
	acl := `{"rules": [{"principals": ["user:append"], "actions": ["append"], "logs": ["*"], "effect": "allow"}]}`
	require.NoError(t, os.WriteFile(f.Options.Auth.ACLFile, []byte(acl), 0o600))
	require.NoError(t, f.Guard.Reload())
	f.as("append").put("default", batchOf("secret"))
	require.Equal(t, "default/0 TOPIC_AUTHORIZATION_FAILED", c.next(unchanged()))
}

// lastFetch has the bytes of the last Fetch request with its answer.
type lastFetch struct{ atomic.Int64 }

func (l *lastFetch) OnBrokerE2E(_ kgo.BrokerMetadata, key int16, e kgo.BrokerE2E) {
	if key == kmsg.Fetch.Int16() {
		l.Store(int64(e.BytesWritten + e.BytesRead))
	}
}

func TestIdlePartitionsCostFranzNoBytes(t *testing.T) {
	r := simulate(t)
	r.create("t", &pb.LogConfig{Partitions: 20})
	w, size := r.dial(), new(lastFetch)
	for n := range int32(20) {
		w.putAt("t", n, "old")
	}
	c := r.franz(kgo.ConsumeTopics("t"), kgo.WithHooks(size), kgo.FetchMaxWait(50*time.Millisecond))
	for n := 0; n < 20; {
		n += c.PollFetches(r.ctx).NumRecords()
		require.NoError(t, r.ctx.Err())
	}
	for _, value := range []string{"a", "b", "c"} {
		w.putAt("t", 7, value)
		require.Equal(t, value, string(c.PollFetches(r.ctx).Records()[0].Value))
	}
	require.Less(t, size.Load(), int64(300))
}
