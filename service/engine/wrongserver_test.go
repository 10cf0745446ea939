package engine

import (
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

func TestRefusalOfAHelloNamesTheFlagToCheck(t *testing.T) {
	withFleet(t, 2, func(f *fleet) {
		m := f.nodes[1].member
		m.mu.Lock()
		defer m.mu.Unlock()
		for name, want := range map[string]string{"b": "check --data", "c": "check --name and --peer-listen"} {
			hello := &pb.Hello{ClusterId: "cluster", From: &pb.Peer{Id: 1}, ToId: 2, ToName: name, ToServerId: "another"}
			require.ErrorContains(f.t, m.admit(hello), want)
		}
	})
}
