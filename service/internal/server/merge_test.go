package server_test

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	health "google.golang.org/grpc/health/grpc_health_v1"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/server"
	"github.com/tidemark/tidemark/service/internal/servertest"
)

func TestMetricsOfPartitionsAreMerged(t *testing.T) {
	for detail, log := range map[server.MetricsDetail]string{server.PerLog: "default", server.PerServer: "*"} {
		r := start(t, server.Config{Metrics: detail})
		_, err := r.Engine.UpdateLog("default", &pb.LogConfig{Partitions: 3})
		require.NoError(t, err)
		for n := range uint32(3) {
			_, err := r.logs.Append(ctx, &pb.AppendRequest{Partition: n, Records: records("a", "b")})
			require.NoError(t, err)
		}
		labels, walLabel := fmt.Sprintf(`log=%q,partition="*"`, log), fmt.Sprintf(`log="%s/*"`, log)
		require.EqualValues(t, 6, r.metric("tidemark_partition_high_watermark{"+labels+"}"))
		require.EqualValues(t, 1, r.metric("tidemark_partition_ok{"+labels+"}"))
		require.EqualValues(t, 1, r.metric("tidemark_partition_info{"+labels+`,wal="`+log+`/*"}`))
		require.GreaterOrEqual(t, r.metric("tidemark_wal_written_records_total{"+walLabel+"}"), 3.0)
		require.GreaterOrEqual(t, r.metric("tidemark_wal_sync_duration_seconds_bucket{"+walLabel+`,le="17.179869184"}`), 3.0)
		require.NotRegexp(t, `partition="\d|/\d"`, r.curl("GET /metrics", ""))

		failSyncs(r)
		_, err = r.logs.Append(ctx, &pb.AppendRequest{Records: records("c")})
		require.Error(t, err)
		require.Zero(t, r.metric("tidemark_partition_ok{"+labels+"}"))
	}
}

func TestMergedMetricsOfAMemberKeepTheirNames(t *testing.T) {
	t.Parallel()
	names := func(detail server.MetricsDetail) []string {
		options := servertest.Options{Server: server.Config{Metrics: detail}}
		r := &rig{Server: servertest.StartCluster(t, 1, options).Coordinator(), t: t}
		_, err := r.Engine.CreateLog("wide", &pb.LogConfig{Partitions: 2, Compact: true})
		require.NoError(t, err)
		return regexp.MustCompile(`(?m)^# TYPE tidemark_.*`).FindAllString(r.curl("GET /metrics", ""), -1)
	}
	merged := names(server.PerServer)
	require.True(t, slices.Contains(merged, "# TYPE tidemark_partition_leader gauge"))
	require.Equal(t, names(server.PerPartition), merged)
}

func TestAWatchLearnsOfAFailedPartition(t *testing.T) {
	t.Parallel() // the server checks once a second
	r := start(t, server.Config{})
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	watch, err := health.NewHealthClient(r.grpcGo()).Watch(ctx, new(health.HealthCheckRequest))
	require.NoError(t, err)
	state, _ := watch.Recv()
	require.Equal(t, health.HealthCheckResponse_SERVING, state.GetStatus())
	failSyncs(r)
	_, err = r.logs.Append(ctx, &pb.AppendRequest{Records: records("a")})
	require.Error(t, err)
	state, _ = watch.Recv()
	require.Equal(t, health.HealthCheckResponse_NOT_SERVING, state.GetStatus())
}
