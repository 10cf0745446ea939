package server_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"connectrpc.com/connect/v2/connecthttp"
	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	rpc "github.com/tidemark/tidemark/service/gen/commitlog/v1/commitlogv1connect"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/plain"
	"github.com/tidemark/tidemark/service/internal/server"
	"github.com/tidemark/tidemark/service/reason"
)

func (r *rig) admin(options ...connecthttp.Option) rpc.AdminServiceClient {
	return rpc.NewAdminServiceClient(r.connect(options...))
}

func (r *rig) commit(group string, offsets ...*pb.GroupOffset) error {
	_, err := r.admin().CommitOffsets(ctx, &pb.CommitOffsetsRequest{Group: group, Offsets: offsets})
	return reason.FromRPC(err)
}

// addMember restarts the server with a saved member in the group.
func (r *rig) addMember(group string) {
	member := &pb.MemberState{Member: &pb.GroupMember{Id: "m"}, SessionTimeoutMs: 600_000}
	require.NoError(r.t, r.Engine.SetMembership(group, &pb.Membership{Generation: 1, Leader: "m", Members: []*pb.MemberState{member}}))
	r.Restart()
}

func TestCommittedOffsetsSurviveARestart(t *testing.T) {
	t.Parallel()
	r := start(t, server.Config{})
	r.put("a", "b")
	require.NoError(t, r.commit("g", &pb.GroupOffset{Log: "default", Offset: 2, Metadata: "note"}))

	err := r.commit("g", &pb.GroupOffset{Log: "default", Offset: 1}, &pb.GroupOffset{Log: "default", Offset: 3})
	requireReason(t, reason.BeyondEnd, err)
	require.EqualValues(t, 2, reason.InfoOf(err).HighWatermark)
	requireReason(t, reason.NoSuchLog, r.commit("g", &pb.GroupOffset{Log: "default", Partition: 1}))
	requireReason(t, reason.Invalid, r.commit("", &pb.GroupOffset{Log: "default"}))
	requireReason(t, reason.Invalid, r.commit("g", &pb.GroupOffset{Offset: 1}))
	r.addMember("g")
	requireReason(t, reason.GroupInUse, r.commit("g", &pb.GroupOffset{Log: "default"}))

	fetched, err := r.admin().FetchOffsets(ctx, &pb.FetchOffsetsRequest{Group: "g"})
	require.NoError(t, err)
	require.Equal(t, `{"offsets":[{"log":"default","partition":0,"offset":2,"metadata":"note"}]}`, string(plain.Marshal(fetched)))
}

func TestOffsetsAreCountedBeforeTheyAreDecoded(t *testing.T) {
	r := start(t, server.Config{})
	offset := &pb.GroupOffset{Log: "default", Metadata: strings.Repeat("x", 100)}
	for _, admin := range []rpc.AdminServiceClient{r.admin(connecthttp.WithGRPC()), r.admin(connecthttp.WithProtoJSON())} {
		_, err := admin.CommitOffsets(ctx, &pb.CommitOffsetsRequest{Group: "g", Offsets: slices.Repeat([]*pb.GroupOffset{offset}, engine.DefaultPartitionLimit)})
		require.NoError(t, err)
	}

	// A decoder would complain about the end of each message instead.
	path := rpc.AdminServiceCommitOffsetsProcedure
	require.Contains(t, r.post(path, "application/proto", strings.NewReader(strings.Repeat("\x12\x00", 1_000_000)+"\xff")), "more than 65536 offsets")
	require.Contains(t, r.post(path, "application/json", strings.NewReader(`{"offsets":[`+strings.Repeat("{},", 1_000_000))), "more than 65536 offsets")
	require.Contains(t, r.post(path, "application/proto", bytes.NewReader([]byte{0x12, 0, 0x12, 2, 9 << 3, 1})), "no field 9 of GroupOffset")
}

func TestMetricsHaveTheLargestLags(t *testing.T) {
	r := start(t, server.Config{})
	_, err := r.Engine.UpdateLog("default", &pb.LogConfig{Partitions: 3})
	require.NoError(t, err)
	r.put("a", "b", "c")
	_, err = r.logs.Append(ctx, &pb.AppendRequest{Partition: 1, Records: records("d")})
	require.NoError(t, err)
	for i := range 1010 {
		require.NoError(t, r.Engine.CommitOffsets(fmt.Sprint(i), []*pb.GroupOffset{{Log: "default", Offset: 3}}))
	}
	late := []*pb.GroupOffset{{Log: "default", Offset: 1}, {Log: "default", Partition: 1}, {Log: "default", Partition: 2, Offset: 50}}
	require.NoError(t, r.Engine.CommitOffsets(`z "é"`, late))

	require.EqualValues(t, 3, r.metric(`tidemark_group_lag{group="z \"é\"",log="default"}`))
	require.EqualValues(t, 1011, r.metric("tidemark_groups"))
	require.Equal(t, 1000, strings.Count(r.curl("GET /metrics", ""), "\ntidemark_group_lag{"))
}

func TestListOfGroupsTakesFromTheAnswerBudget(t *testing.T) {
	r := start(t, server.Config{Limits: server.Limits{AnswerBytes: 1000}})
	for i := range 100 {
		require.NoError(t, r.Engine.CommitOffsets(fmt.Sprint(i), []*pb.GroupOffset{{Log: "default", Metadata: strings.Repeat("x", 4000)}}))
	}
	list, err := r.admin().ListGroups(ctx, &pb.ListGroupsRequest{})
	require.NoError(t, err)
	require.Len(t, list.Groups, 100)
	until(func() bool { return r.metric("tidemark_answer_memory_bytes") == 0 })

	unread, err := r.h2c().Post(r.URL+rpc.AdminServiceListGroupsProcedure, "application/json", strings.NewReader("{}"))
	require.NoError(t, err)
	defer unread.Body.Close()
	_, err = r.admin().ListGroups(ctx, &pb.ListGroupsRequest{})
	requireReason(t, reason.Overloaded, err)
}
