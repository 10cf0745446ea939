package server_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/servertest"
)

func TestNewMemberWithoutTheRosterSaysThatItIsBehind(t *testing.T) {
	t.Parallel()
	members := servertest.StartCluster(t, 1, servertest.Options{})
	b := rigOf(t, members.StartSpare())
	b.Starve()
	require.NoError(t, members.Members[0].Engine.AddMember(ctx, &pb.AddMemberRequest{Id: "b", PeerAddress: b.PeerAddr}))
	until(func() bool { return b.Engine.ClusterID() != "" && b.Engine.Coordinator().Peer != nil })
	require.Contains(t, b.curl("GET /v1/status", ""), `"warnings":["b has not caught up`)
	require.Regexp(t, "^503", b.curl("GET /readyz", ""))
}
