package access

import (
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/servertest"
)

func TestAMoveNamesOnlyALogThatTheCallerMaySee(t *testing.T) {
	t.Parallel()
	s := start(t, tableACL, func(o *servertest.Options) {
		o.Engine = engine.Options{Name: "a", Cluster: &engine.Cluster{Bootstrap: true}}
	})
	other := servertest.Start(t, servertest.Options{Engine: engine.Options{Name: "b", Cluster: new(engine.Cluster)}})
	for _, name := range []string{"orders", "secret"} {
		_, err := s.Engine.CreateLog(name, &pb.LogConfig{ReplicationFactor: new(uint32(1))})
		require.NoError(t, err)
	}
	require.NoError(t, s.Engine.AddMember(t.Context(), &pb.AddMemberRequest{Id: "b", PeerAddress: other.PeerAddr}))

	plan, err := s.withToken("ops").overConnect(request{method: "commitlog.v1.PlacementService/Rebalance", message: `{"drain":"a","dryRun":true}`}).all()
	require.NoError(t, err)
	require.Regexp(t, `"orders".*"from".*"from"`, plan)
	require.NotContains(t, plan, "secret")
}
