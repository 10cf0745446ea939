package kafka_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/servertest"
)

func TestAnInternalNameNeverBecomesAnOrdinaryTopic(t *testing.T) {
	r := simulate(t, func(o *servertest.Options) { o.Server.AutoCreate = true })
	w := r.dial()
	for _, name := range []string{"__consumer_offsets", "__transaction_state", "__share_group_state", "__cluster_metadata"} {
		creating := describing(name)
		creating.AllowAutoTopicCreation = true
		requireCode(t, kerr.UnknownTopicOrPartition, w.ask(creating).(*kmsg.MetadataResponse).Topics[0].ErrorCode)
		requireCode(t, kerr.InvalidTopicException, w.create(name, -1).ErrorCode)

		r.create(name, nil)
		require.True(t, w.ask(creating).(*kmsg.MetadataResponse).Topics[0].IsInternal)
		w.put(name, batchOf("a"))
		require.Len(t, valuesIn(t, fetched(w.ask(fetching(name, 0)))[0]), 1)
	}
	requireCode(t, nil, w.create("__debezium-heartbeat", -1).ErrorCode)
}

func TestTheConfigsOfKafka3AreListedOnlyIfTheyAreSet(t *testing.T) {
	r := simulate(t)
	admin := kadm.NewClient(r.franz())
	plain, err := admin.CreateTopic(r.ctx, 1, 1, nil, "plain")
	require.NoError(t, err)
	for name, value := range map[string]string{
		"message.format.version": "2.8-IV1", "message.downconversion.enable": "false", "message.timestamp.difference.max.ms": "9223372036854775807",
	} {
		require.NotContains(t, plain.Configs, name)
		_, err := admin.CreateTopic(r.ctx, 1, 1, map[string]*string{name: new("7")}, name)
		require.ErrorIs(t, err, kerr.InvalidConfig)
		created, err := admin.CreateTopic(r.ctx, 1, 1, map[string]*string{name: &value}, name)
		require.NoError(t, err)
		require.Equal(t, value, *created.Configs[name].Value)
	}
}
