package server_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/server"
	"github.com/tidemark/tidemark/service/reason"
)

func TestBeyondItsRatesACallerIsToldWhenToComeBack(t *testing.T) {
	r := start(t, server.Config{Limits: server.Limits{AppendRate: 10, ReadRate: 10}})
	r.put(strings.Repeat("x", 36_000), "y")
	require.Regexp(t, `^429 .*"retry_after_ms":3\d{6},.*10 bytes a second for appends`, r.curl("POST /v1/logs/default/records", "x"))

	answer, err := r.logs.Read(ctx, new(pb.ReadRequest))
	require.NoError(t, err)
	require.Len(t, answer.Records, 1)
	_, err = r.logs.Read(ctx, new(pb.ReadRequest))
	requireReason(t, reason.Overloaded, err)

	tail := r.tail(&pb.TailRequest{Start: &pb.TailRequest_Offset{Offset: 1}, HeartbeatMs: 10})
	for range 3 {
		heartbeat, err := tail.Receive()
		require.NoError(t, err)
		require.Empty(t, heartbeat.Records, "a throttled tail gets only heartbeats")
	}
	require.EqualValues(t, 1, r.metric(`tidemark_throttled_total{limit="append"}`))
	require.EqualValues(t, 1, r.metric(`tidemark_throttled_total{limit="read"}`))
	require.Contains(t, r.curl("GET /v1/status", ""), "200 ")
}

func TestThrottledStreamsSlowDownAndLoseNothing(t *testing.T) {
	t.Parallel()
	const rate, pause = 100_000, 200 * time.Millisecond
	r := start(t, server.Config{Limits: server.Limits{AppendRate: rate, ReadRate: rate}})
	large := strings.Repeat("x", rate*1.2)

	began := time.Now()
	stream := r.stream(&pb.AppendRequest{Records: records(large)}, &pb.AppendRequest{Records: records("y")})
	stream.CloseSend()
	got, _, _ := answers(stream)
	require.Equal(t, []string{"0", "1"}, got)
	require.GreaterOrEqual(t, time.Since(began), pause)

	began = time.Now()
	tail := r.tail(&pb.TailRequest{Start: &pb.TailRequest_Earliest{Earliest: true}, HeartbeatMs: 3_600_000})
	for _, want := range []string{large, "y"} {
		answer, err := tail.Receive()
		require.NoError(t, err)
		require.Equal(t, []string{want}, values(answer.Records))
	}
	require.GreaterOrEqual(t, time.Since(began), pause)
}

func TestTheStatusAndTheMetricsAnswerAtTheLimitOfCalls(t *testing.T) {
	r := start(t, server.Config{Limits: server.Limits{Calls: 1, RequestBytes: 1, AnswerBytes: 1}})
	r.tail(new(pb.TailRequest)).Receive()
	require.Contains(t, r.curl("GET /v1/logs/default/records", ""), "OVERLOADED")
	_, err := r.admin().GetStatus(ctx, new(pb.GetStatusRequest))
	require.NoError(t, err)
	require.EqualValues(t, 1, r.metric("tidemark_tails"))
}
