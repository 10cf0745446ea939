package kafka_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/servertest"
)

func TestConsolesGetSizesProducersAndQuotas(t *testing.T) {
	r := simulate(t, func(o *servertest.Options) { o.Server.Limits.ReadRate = 1 << 30 })
	admin := kadm.NewClient(r.franz())
	r.dial().put("default", from(7, 2, 10, batchOf("a", "b")))

	dirs, err := admin.DescribeBrokerLogDirs(r.ctx, 1, nil)
	require.NoError(t, err)
	require.Equal(t, r.stats("default").Bytes, dirs.Size())

	producers, err := admin.DescribeProducers(r.ctx, kadm.TopicsSet{"default": {0: {}}})
	require.NoError(t, err)
	p := producers["default"].Partitions[0].ActiveProducers[7]
	require.Equal(t, []int64{2, 11, -1}, []int64{int64(p.ProducerEpoch), int64(p.LastSequence), p.CurrentTxnStartOffset})

	quotas, err := admin.DescribeClientQuotas(r.ctx, false, nil)
	require.NoError(t, err)
	require.Equal(t, kadm.ClientQuotaValues{{Key: "consumer_byte_rate", Value: 1 << 30}}, quotas[0].Values)
	quotas, err = admin.DescribeClientQuotas(r.ctx, false, []kadm.DescribeClientQuotaComponent{{Type: "user", MatchName: new("ann")}})
	require.NoError(t, err)
	require.Empty(t, quotas)
}

func TestOnlyKafkaSeesAnEmptiedGroupANegativeOffsetAndAnEpoch(t *testing.T) {
	r := withOldLog(t)
	admin, member := kadm.NewClient(r.franz()), r.franz(kgo.ConsumeTopics("default"), kgo.ConsumerGroup("g"), kgo.DisableAutoCommit())
	require.NoError(t, member.PollFetches(r.ctx).Err())
	member.Close()
	for kind, want := range map[string]int{"Classic": 1, "consumer": 0} {
		require.Len(t, r.dial().ask(&kmsg.ListGroupsRequest{Version: 5, TypesFilter: []string{kind}}).(*kmsg.ListGroupsResponse).Groups, want)
	}
	require.JSONEq(t, `{"groups": []}`, r.http("GET", "/v1/groups", "", ""))
	for _, want := range []error{nil, kerr.GroupIDNotFound} {
		_, err := admin.DeleteGroup(r.ctx, "g")
		require.Equal(t, want, err)
	}

	for at, native := range map[int64]string{-2: `[]`, 1: `[{"log": "default", "partition": 0, "offset": 1, "metadata": "m"}]`} {
		offset := kadm.Offset{Topic: "default", TopicID: r.Engine.Logs()[0].UUID, At: at, LeaderEpoch: 5, Metadata: "m"}
		require.NoError(t, admin.CommitAllOffsets(r.ctx, "g", kadm.OffsetsList{offset}.Offsets()))
		r.Restart()
		stored, err := admin.FetchOffsets(r.ctx, "g")
		require.NoError(t, err)
		require.Equal(t, offset, stored["default"][0].Offset)
		require.JSONEq(t, `{"offsets": `+native+`}`, r.http("GET", "/v1/groups/g/offsets", "", ""))
	}
}
