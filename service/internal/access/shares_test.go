package access

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	rpc "github.com/tidemark/tidemark/service/gen/commitlog/v1/commitlogv1connect"
	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/server"
	"github.com/tidemark/tidemark/service/internal/servertest"
)

func (s *site) clientTLS() *tls.Config {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(s.ca.CertPEM)
	return &tls.Config{RootCAs: roots}
}

func (s *site) overKafka(name string) *kgo.Client {
	client, err := kgo.NewClient(kgo.SeedBrokers(s.KafkaAddr), kgo.DialTLSConfig(s.clientTLS()),
		kgo.SASL(plain.Auth{User: name, Pass: s.tokens[name]}.AsMechanism()), kgo.DefaultProduceTopic("default"), kgo.ProducerLinger(0))
	require.NoError(s.t, err)
	s.t.Cleanup(client.Close)
	return client
}

func (s *site) status() *pb.Status {
	ops, status := s.withToken("ops"), new(pb.Status)
	require.NoError(s.t, ops.grpc.Invoke(ops.ctx, rpc.AdminServiceGetStatusProcedure, new(pb.GetStatusRequest), status))
	return status
}

// warnings includes the notices, since a pool gets one first.
func (s *site) warnings() string {
	status := s.status()
	return fmt.Sprint(status.Warnings, status.Notices)
}

// aimedAt returns the id with which ann reaches the stored id of a producer of bob.
func aimedAt(id uint64) uint64 {
	return auth.Principal("user:ann").ScopeProducer(auth.Principal("user:bob").ScopeProducer(id))
}

func TestAComputedIDReachesNoProducerOfAnother(t *testing.T) {
	s := start(t, allowAll)
	a, b, k := ann(s), s.withToken("bob"), s.overKafka("bob")
	require.Equal(t, "appended", a.produce(aimedAt(1), 0, 0))
	require.Equal(t, "appended", b.produce(1, 0, 0))
	require.Equal(t, "appended", a.produce(aimedAt(1), 9, 0))
	require.Equal(t, "appended", b.produce(1, 0, 1))

	require.NoError(t, k.ProduceSync(t.Context(), kgo.StringRecord("x")).FirstErr())
	id, _, err := k.ProducerID(t.Context())
	require.NoError(t, err)
	require.Equal(t, "SEQUENCE_GAP", a.produce(aimedAt(uint64(id)), 0, 1))
	require.Equal(t, "INVALID", b.produce(uint64(id), 0, 0), "bob has used that sequence over Kafka")

	req := kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: "default", Partitions: []int32{0}}}}
	resp, err := req.RequestWith(t.Context(), k)
	require.NoError(t, err)
	var listed []string
	for _, p := range resp.Topics[0].Partitions[0].ActiveProducers {
		listed = append(listed, fmt.Sprint(p.ProducerID, p.ProducerEpoch))
	}
	require.ElementsMatch(t, []string{"1 0", fmt.Sprint(id, 0)}, listed)
}

func TestConnectionsOfOnePrincipalMakeWayForAnother(t *testing.T) {
	s := start(t, allowAll, func(o *servertest.Options) { o.Server.Limits.Connections = 10 })
	for i := range uint32(10) {
		require.Equal(t, "appended", ann(s).produce(1, 0, i))
	}
	require.Equal(t, "OVERLOADED", ann(s).produce(2, 0, 0))
	require.Contains(t, s.warnings(), "10 of 10 connections (user:ann has 100 %")
	require.Error(t, s.overKafka("ann").Ping(t.Context()))
	require.Equal(t, "appended", shop(s).produce(1, 0, 0))
	require.NoError(t, s.overKafka("bob").Ping(t.Context()))
}

func TestCallsOfOnePrincipalLeaveRoomForAnother(t *testing.T) {
	s := start(t, allowAll, func(o *servertest.Options) { o.Server.Limits.Calls = 16 })
	a := ann(s)
	for range 16 {
		a.openAppends()
	}
	require.Equal(t, "OVERLOADED", a.produce(1, 0, 0))
	require.Equal(t, "appended", shop(s).produce(1, 0, 0))
	require.Contains(t, s.warnings(), "of 16 calls (user:ann")
}

func TestTheStatusNamesWhoHoldsTheMemory(t *testing.T) {
	for name, c := range map[string]struct{ request, warning string }{
		"requests": {
			"POST /v1/logs/default/records HTTP/1.1\r\n%sContent-Length: 300000\r\n\r\n" + strings.Repeat("x", 200_000),
			`requests take \d+ % of their memory \(user:ann has \d+ % of that\).*--request-budget`,
		},
		"answers": {
			"GET /v1/logs/default/tail?from=0 HTTP/1.1\r\n%s\r\n",
			`answers take \d+ % of their memory \(user:ann has \d+ % of that\).*--answer-budget`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := start(t, allowAll, func(o *servertest.Options) {
				o.Server.Limits = server.Limits{RequestBytes: 240_000, AnswerBytes: 240_000, Stall: patience}
			})
			for range 40 { // more than the buffers of a socket take
				s.put("default", strings.Repeat("x", 500_000))
			}
			stalled, err := tls.Dial("tcp", s.Addr, s.clientTLS())
			require.NoError(t, err)
			defer stalled.Close()
			require.NoError(t, stalled.NetConn().(*net.TCPConn).SetReadBuffer(128<<10))
			fmt.Fprintf(stalled, c.request, "Host: localhost\r\nAuthorization: Bearer "+s.tokens["ann"]+"\r\n")
			warning := regexp.MustCompile(c.warning)
			require.Eventually(t, func() bool { return warning.MatchString(s.warnings()) }, patience, tick)

			stalled.Close()
			require.Eventually(t, func() bool { return !strings.Contains(s.warnings(), "memory") }, patience, tick)
		})
	}
}

func TestLogsAndGroupsCountForTheirCaller(t *testing.T) {
	s := start(t, allowAll, func(o *servertest.Options) { o.Engine.PartitionLimit = 16 })
	a := ann(s)
	create := &pb.CreateLogRequest{Log: "a", Config: &pb.LogConfig{Partitions: 15}}
	require.NoError(t, a.grpc.Invoke(a.ctx, rpc.AdminServiceCreateLogProcedure, create, new(pb.LogInfo)))
	require.Contains(t, s.warnings(), "16 of 16 partitions (user:ann")
	req := kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "b", NumPartitions: 1, ReplicationFactor: -1}}}
	resp, err := req.RequestWith(t.Context(), s.overKafka("bob"))
	require.NoError(t, err)
	require.Zero(t, resp.Topics[0].ErrorCode)

	commit := &pb.CommitOffsetsRequest{Group: "g", Offsets: []*pb.GroupOffset{{Log: "a"}}}
	require.NoError(t, a.grpc.Invoke(a.ctx, rpc.AdminServiceCommitOffsetsProcedure, commit, new(pb.CommitOffsetsResponse)))
	require.Equal(t, "user:ann", s.Engine.Group("g").Principal)
}

func TestAFullPoolIsANoticeUntilItHasRefusedClientsBeyondAPeak(t *testing.T) {
	t.Parallel()
	s := start(t, allowAll, func(o *servertest.Options) {
		o.Server.Limits.Calls, o.Server.Limits.Connections, o.Engine.PartitionLimit = 16, 10, 10
	})
	a := ann(s)
	create := func(log string) error {
		return a.grpc.Invoke(a.ctx, rpc.AdminServiceCreateLogProcedure, &pb.CreateLogRequest{Log: log, Config: &pb.LogConfig{Partitions: 8}}, new(pb.LogInfo))
	}
	require.NoError(t, create("a"))
	for i := range uint32(8) {
		require.Equal(t, "appended", ann(s).produce(1, 0, i))
	}
	for range 13 {
		a.openAppends()
	}
	status := s.status()
	require.Empty(t, status.Warnings)
	require.Regexp(t, "9 of 10 partitions.*of 10 connections.*of 16 calls", fmt.Sprint(status.Notices))

	require.Error(t, create("b"))
	require.Equal(t, "OVERLOADED", ann(s).produce(2, 0, 0), "a connection")
	for range 3 {
		a.openAppends()
	}
	require.Equal(t, "OVERLOADED", a.produce(2, 0, 0), "a call")
	all := regexp.MustCompile("refused: the logs have 9 of 10 partitions.*refused.*connections.*refused.*calls")
	require.Eventually(t, func() bool { return all.MatchString(fmt.Sprint(s.status().Warnings)) }, patience, 250*time.Millisecond)
}
