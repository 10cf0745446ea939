package metadata

import (
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
)

func TestNoRequestWaitsForAMoveThatLacksAMajority(t *testing.T) {
	move := engine.Replicas{Placed: true, Moving: true, Members: []uint64{1, 2, 4}, Adding: []uint64{4}, Leaving: []uint64{3}}
	for ids, want := range map[string]bool{"12": true, "134": true, "14": false, "13": false, "4": false} {
		var live []*pb.Peer
		for _, id := range ids {
			live = append(live, &pb.Peer{Id: uint64(id - '0')})
		}
		require.Equal(t, want, mayElect(move, live), ids)
	}
}
