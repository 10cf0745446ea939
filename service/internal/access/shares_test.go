package access

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/tidemark/tidemark/service/auth"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	rpc "github.com/tidemark/tidemark/service/gen/commitlog/v1/commitlogv1connect"
	"github.com/tidemark/tidemark/service/internal/servertest"
)

func (s *site) overKafka(name string) *kgo.Client {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(s.ca.CertPEM)
	client, err := kgo.NewClient(kgo.SeedBrokers(s.KafkaAddr), kgo.DialTLSConfig(&tls.Config{RootCAs: roots}),
		kgo.SASL(plain.Auth{User: name, Pass: s.tokens[name]}.AsMechanism()), kgo.DefaultProduceTopic("default"), kgo.ProducerLinger(0))
	require.NoError(s.t, err)
	s.t.Cleanup(client.Close)
	return client
}

func (s *site) warnings() string {
	ops, status := s.withToken("ops"), new(pb.Status)
	require.NoError(s.t, ops.grpc.Invoke(ops.ctx, rpc.AdminServiceGetStatusProcedure, new(pb.GetStatusRequest), status))
	return fmt.Sprint(status.Warnings)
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
	require.Equal(t, "duplicate", b.produce(uint64(id), 0, 0))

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
