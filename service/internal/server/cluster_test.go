package server_test

import (
	"net/http"
	"testing"

	"connectrpc.com/connect/v2/connecthttp"
	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	rpc "github.com/tidemark/tidemark/service/gen/commitlog/v1/commitlogv1connect"
	"github.com/tidemark/tidemark/service/internal/server"
	"github.com/tidemark/tidemark/service/internal/servertest"
	"github.com/tidemark/tidemark/service/reason"
)

func rigOf(t *testing.T, s *servertest.Server) *rig {
	r := &rig{Server: s, t: t}
	r.logs = rpc.NewLogServiceClient(r.connect(connecthttp.WithGRPC()))
	return r
}

// startCluster starts three members, and returns two of them. The leader leads all logs.
func startCluster(t *testing.T, config server.Config) (members *servertest.Cluster, leader, follower *rig) {
	members = servertest.StartCluster(t, 3, servertest.Options{Server: config})
	s := members.Leader("default", 0)
	require.NoError(t, s.Engine.TransferLeadership(ctx, s.Name()))
	return members, rigOf(t, s), rigOf(t, members.Others(s)[0])
}

func TestFollowerRedirectsAppendsAndServesReads(t *testing.T) {
	t.Parallel()
	_, leader, follower := startCluster(t, server.Config{})
	const path = "/v1/logs/default/records?key=a%20b"
	response := follower.request("POST "+path, "x")
	require.Equal(t, http.StatusTemporaryRedirect, response.StatusCode)
	require.Equal(t, leader.URL+path, response.Header.Get("Location"))

	polled := make(chan *pb.ReadResponse)
	go func() {
		page, _ := follower.logs.Read(ctx, &pb.ReadRequest{MaxWaitMs: 60_000})
		polled <- page
	}()
	leader.put("first")
	require.Equal(t, []string{"first"}, values((<-polled).GetRecords()))
	require.Contains(t, follower.curl("GET /v1/logs/default", ""), `"leader":"`+leader.Name()+`"`)
	require.Contains(t, follower.curl("GET /v1/status", ""), `"member_id":"`+follower.Name()+`"`)
	for r, want := range map[*rig]float64{leader: 1, follower: 0} {
		require.Equal(t, want, r.metric(`tidemark_partition_leader{log="default",partition="0"}`))
		require.Equal(t, want, r.metric("tidemark_coordinator"))
	}
}

func TestRedirectDoesNotGiveUpTLS(t *testing.T) {
	t.Parallel()
	files, client := secure(t)
	members := servertest.StartCluster(t, 2, servertest.Options{Auth: files})
	leader, follower := members.Members[0], members.Members[1]
	for address, want := range map[string]int{"https://a.test": 307, "http://a.test": 503} {
		leader.Options.Engine.Cluster.ClientAddress = address
		leader.Restart()
		members.Settle()
		require.NoError(t, leader.Engine.TransferLeadership(ctx, leader.Name()))
		members.Settle()
		response, err := client.Post(follower.URL+"/v1/logs/default/records", "", nil)
		require.NoError(t, err)
		response.Body.Close()
		require.Equal(t, want, response.StatusCode)
	}
}

func TestMemberThatIsCutOffSaysSoAndStillLists(t *testing.T) {
	t.Parallel()
	_, leader, follower := startCluster(t, server.Config{})
	require.Equal(t, "200 ok", follower.curl("GET /readyz", ""))
	follower.Isolate()
	leader.put("missed")
	until(func() bool { return follower.metric("tidemark_live_members") == 1 })

	require.Contains(t, follower.curl("GET /readyz", ""), "503 the server is not in touch")
	require.Equal(t, "200 ok", follower.curl("GET /livez", ""))
	require.EqualValues(t, 1, follower.metric("tidemark_leaderless_partitions"))
	require.Regexp(t, `^200 {"records":\[\],.*"leaderless":true`, follower.curl("GET /v1/logs/default/records?consistency=stale", ""))
	require.Contains(t, follower.curl("GET /v1/logs", ""), `200 {"logs":[{"log":"default"`)
	response := follower.request("POST /v1/logs/default/records", "x")
	require.Equal(t, http.StatusServiceUnavailable, response.StatusCode)
	require.Equal(t, "1", response.Header.Get("Retry-After"))
}

// The member lags when each request arrives. It may refuse, but must not give an old answer.
func TestMemberThatLagsGivesNoStaleAnswer(t *testing.T) {
	t.Parallel()
	_, leader, follower := startCluster(t, server.Config{})
	for _, step := range []struct{ change, ask, want string }{
		{"POST /v1/logs/default/records", "GET /v1/logs/default/offsets?consistency=linearizable", `"high_watermark":1`},
		{"POST /v1/logs/default/records", "GET /v1/logs/default/records?consistency=linearizable", `"high_watermark":2`},
		{"POST /v1/logs/default/records", "GET /v1/logs/default/offsets", `"high_watermark":3`},
		{"POST /v1/logs/default/records", "GET /v1/logs/default/records", `"high_watermark":4`},
		{"POST /v1/logs/default/records", "GET /v1/logs/default/tail?last=1&stop_at=5", `"offset":4`},
		{"PUT /v1/logs/new", "GET /v1/logs/new/offsets", `"high_watermark":0`},
	} {
		follower.Isolate()
		require.Regexp(t, "^201", leader.curl(step.change, " "))
		follower.Rejoin()
		require.Regexp(t, "(?s)^200 .*"+step.want+"|NOT_LEADER", follower.curl(step.ask, ""))
	}
	require.Regexp(t, "^400", follower.curl("GET /v1/logs/default/offsets?consistency=strong", ""))
}

// The coordinator does not know yet that it is cut off. Another one could have taken commits.
func TestCoordinatorThatIsCutOffListsNoGroups(t *testing.T) {
	t.Parallel()
	_, leader, _ := startCluster(t, server.Config{})
	require.Regexp(t, "^200", leader.curl("GET /v1/groups", ""))
	leader.Isolate()
	require.Contains(t, leader.curl("GET /v1/groups", ""), "NOT_LEADER")
	require.Regexp(t, "^200", leader.curl("GET /v1/groups?stale=true", ""))
}

func TestServerThatWaitsToBeAddedIsNotReadyAndCreatesNothing(t *testing.T) {
	t.Parallel()
	spare := rigOf(t, servertest.StartCluster(t, 1, servertest.Options{Server: server.Config{AutoCreate: true}}).StartSpare())
	require.Equal(t, "503 the server waits to be added to a cluster", spare.curl("GET /readyz", ""))
	require.Regexp(t, "^503 .*NOT_LEADER", spare.curl("GET /v1/logs", ""))
	require.Regexp(t, "^503 .*NOT_LEADER", spare.curl("POST /v1/logs/new/records", "x"))
	require.Regexp(t, "^200", spare.curl("GET /v1/status", ""))
}

// The stream's server leads again at the end. But it may have dropped appends in between.
func TestAppendStreamEndsWithTheEpochOfItsLeader(t *testing.T) {
	t.Parallel()
	_, leader, follower := startCluster(t, server.Config{})
	stream, err := leader.logs.AppendStream(ctx)
	require.NoError(t, err)
	defer stream.Close()
	require.NoError(t, stream.Send(&pb.AppendRequest{Records: records("first")}))
	_, err = stream.Receive()
	require.NoError(t, err)

	require.NoError(t, leader.Engine.TransferLeadership(ctx, follower.Name()))
	require.NoError(t, leader.Engine.TransferLeadership(ctx, leader.Name()))
	require.NoError(t, stream.Send(&pb.AppendRequest{Records: records("second")}))
	_, err = stream.Receive()
	requireReason(t, reason.NotLeader, err)
	require.EqualValues(t, 1, leader.stats().Next)
}
