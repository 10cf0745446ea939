package kafka_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestAFollowerServesFetchesUntilItFallsBehind(t *testing.T) {
	c := startTrio(t, 1)
	leader := c.gather()
	follower := c.Others(leader)[0]
	producer, w := c.at(leader).dial(), c.at(follower).dial()
	epoch := producer.first("orders").LeaderEpoch
	fetch := func(version int16, replica int32, offset int64) kmsg.FetchResponseTopicPartition {
		request := fetching("orders", offset)
		request.Version, request.ReplicaID = version, replica
		return fetched(w.ask(request))[0]
	}
	poll := waiting(fetching("orders", 0))
	w.send(poll)
	producer.put("orders", batchOf("a"))
	require.Len(t, valuesIn(t, fetched(w.receive(poll))[0]), 1)
	requireCode(t, kerr.NotLeaderForPartition, fetch(10, -1, 0).ErrorCode, "an old consumer")
	requireCode(t, kerr.NotLeaderForPartition, fetch(12, 3, 0).ErrorCode, "a broker")
	c.await(func() bool { return fetch(12, -1, 2).ErrorCode == kerr.OffsetOutOfRange.Code })

	follower.Starve()
	producer.put("orders", batchOf("b"))
	ahead := fetching("orders", 2)
	ahead.Topics[0].Partitions[0].LastFetchedEpoch = epoch
	requireCode(t, kerr.NotLeaderForPartition, fetched(w.ask(ahead))[0].ErrorCode, "the leader has that offset")
	follower.Isolate()
	c.await(func() bool { return fetch(12, -1, 1).ErrorCode == kerr.NotLeaderForPartition.Code })
	require.Len(t, valuesIn(t, fetch(12, -2, 0)), 1)
	listing := askingForTheEnd()
	listing.ReplicaID = -2
	listing.Topics[0].Partitions[0].CurrentLeaderEpoch = -1
	requireCode(t, nil, endCode(w.ask(listing)))
}
