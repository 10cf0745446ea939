package kafka

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/engine"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// LeaderWithoutWaiting returns the leader that Metadata names for partition 0 if the request's time is up.
func LeaderWithoutWaiting(e *engine.Engine, topic string) int32 {
	c := &conn{broker: &broker{Config: Config{Engine: e}}}
	c.waits.election.at = longAgo
	log, _ := e.Log(topic)
	alive := c.awaitLeaders(context.Background(), []*engine.Log{log}, engine.HearsayOf(e))
	return c.layout().partitions(log, alive)[0].Leader
}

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
