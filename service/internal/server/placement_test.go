package server_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/client"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/servertest"
)

// startPlaced starts three members. Only holder has the log orders, with two records, and the coordinator lacks it.
func startPlaced(t *testing.T) (members *servertest.Cluster, coordinator, holder *rig) {
	members = servertest.StartCluster(t, 3, servertest.Options{})
	coordinator = rigOf(t, members.Coordinator())
	holder = rigOf(t, members.Others(coordinator.Server)[0])
	_, err := holder.Engine.CreateLog("orders", &pb.LogConfig{Partitions: 1}, []uint64{holder.Engine.Self().Id})
	require.NoError(t, err)
	for range 2 {
		require.Regexp(t, "^201", holder.curl("POST /v1/logs/orders/records", "x"))
	}
	return members, coordinator, holder
}

func TestMemberWithoutAReplicaRedirectsAndLists(t *testing.T) {
	t.Parallel()
	_, other, holder := startPlaced(t)
	for _, route := range [][2]string{{"POST", "records"}, {"GET", "records"}, {"GET", "records/0"}, {"GET", "tail?last=1"}, {"GET", "offsets"}, {"POST", "trim?before=1"}} {
		path := "/v1/logs/orders/" + route[1]
		response := other.request(route[0]+" "+path, "x")
		require.Equal(t, http.StatusTemporaryRedirect, response.StatusCode, path)
		require.Equal(t, holder.URL+path, response.Header.Get("Location"))
	}
	for _, route := range []string{"GET /v1/logs", "GET /v1/logs/orders"} {
		require.Regexp(t, `"high_watermark":2,.*"error":"","replicas":\["`+holder.Name()+`"\]`, other.curl(route, ""))
	}
	require.NotContains(t, other.curl("GET /metrics", ""), `log="orders"`)
	require.EqualValues(t, 1, other.metric("tidemark_replicas"))
	require.EqualValues(t, 2, holder.metric("tidemark_replicas"))
}

func TestCoordinatorWithoutAReplicaKnowsTheEnd(t *testing.T) {
	t.Parallel()
	_, coordinator, holder := startPlaced(t)
	commit := func(offset int) string {
		return coordinator.curl("POST /v1/groups/g/offsets", fmt.Sprintf(`{"offsets":[{"log":"orders","offset":%d}]}`, offset))
	}
	require.Regexp(t, `BEYOND_END.*"high_watermark":2`, commit(3))
	require.Regexp(t, "^204", commit(2))
	for i, route := range []string{"GET /v1/groups/g", "GET /v1/groups"} {
		holder.curl("POST /v1/logs/orders/records", "x")
		require.Contains(t, coordinator.curl(route, ""), fmt.Sprintf(`"lag":%d`, 1+i))
	}
	holder.curl("POST /v1/logs/orders/records", "x")
	require.EqualValues(t, 3, coordinator.metric(`tidemark_group_lag{group="g",log="orders"}`))

	holder.Stop()
	require.Contains(t, coordinator.curl("GET /v1/logs", ""), "no member that has it answers for it")
	require.Contains(t, coordinator.curl("GET /v1/groups/g", ""), `"end_unknown":true}`)
	require.Regexp(t, "^503 .*NOT_LEADER", commit(9))
}

func TestClientFollowsAPartitionThatMoves(t *testing.T) {
	t.Parallel()
	members, other, _ := startPlaced(t)
	c, err := client.New(other.URL, nil)
	require.NoError(t, err)
	defer c.Close()
	log, next := c.Log("orders").Partition(0), uint64(0)
	for record, err := range log.Tail(t.Context(), client.Earliest(), nil) {
		require.NoError(t, err)
		require.Equal(t, next, record.Offset)
		if next++; next == 5 {
			break
		} else if next < 2 {
			continue
		}
		from := members.Leader("orders", 0)
		to := members.Others(from)[next%2].Engine.Self().Id
		results, err := engine.PlacementOf(from.Engine).Assign(ctx, []engine.Assignment{{Log: "orders", Members: []uint64{to}}})
		require.NoError(t, err)
		require.NoError(t, results[0])
		until(func() bool { return rigOf(t, from).metric("tidemark_moving_partitions") == 0 })
		offset, err := log.Append(ctx, &client.Record{Value: []byte("x")})
		require.NoError(t, err)
		require.Equal(t, next, offset)
	}
}
