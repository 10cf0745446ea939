package kafka_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/plain"
	"github.com/tidemark/tidemark/service/internal/servertest"
)

func (r *rig) config(name string) string {
	log, err := r.Engine.Log(name)
	require.NoError(r.t, err)
	return string(plain.Marshal(log.Config))
}

func TestATopicIsCreatedGrownAndDeleted(t *testing.T) {
	r := simulate(t)
	admin := kadm.NewClient(r.franz())
	planned, err := admin.ValidateCreateTopics(r.ctx, 2, 1, nil, "t")
	require.NoError(t, err)
	require.NoError(t, planned.Error())
	created, err := admin.CreateTopic(r.ctx, 2, -1, nil, "t")
	require.NoError(t, err)
	require.EqualValues(t, 2, created.NumPartitions)

	grown, _ := admin.UpdatePartitions(r.ctx, 3, "t")
	require.NoError(t, grown.Error())
	require.Contains(t, r.config("t"), `"partitions":3`)
	grown, _ = admin.UpdatePartitions(r.ctx, 3, "t")
	require.ErrorIs(t, grown.Error(), kerr.InvalidPartitions)

	for want, create := range map[error]func() (kadm.CreateTopicResponse, error){
		kerr.TopicAlreadyExists:       func() (kadm.CreateTopicResponse, error) { return admin.CreateTopic(r.ctx, 1, 1, nil, "t") },
		kerr.InvalidTopicException:    func() (kadm.CreateTopicResponse, error) { return admin.CreateTopic(r.ctx, 1, 1, nil, "a b") },
		kerr.InvalidPartitions:        func() (kadm.CreateTopicResponse, error) { return admin.CreateTopic(r.ctx, 0, 1, nil, "u") },
		kerr.PolicyViolation:          func() (kadm.CreateTopicResponse, error) { return admin.CreateTopic(r.ctx, 9999, 1, nil, "u") },
		kerr.InvalidReplicationFactor: func() (kadm.CreateTopicResponse, error) { return admin.CreateTopic(r.ctx, 1, 3, nil, "u") },
	} {
		_, err := create()
		require.ErrorIs(t, err, want)
	}

	_, err = admin.DeleteTopic(r.ctx, "t")
	require.NoError(t, err)
	require.Len(t, r.Engine.Logs(), 1)
}

func TestConfigsMeanWhatTheyMeanInKafka(t *testing.T) {
	r := simulate(t)
	admin := kadm.NewClient(r.franz())
	_, err := admin.CreateTopic(r.ctx, 1, 1, map[string]*string{"retention.ms": new("0"), "message.timestamp.type": new("CreateTime")}, "t")
	require.NoError(t, err)
	log, _ := r.Engine.Log("t")
	require.True(t, log.Config.Delete)
	require.EqualValues(t, 1, log.Config.RetentionMs, "0 would keep the records for ever")

	alter := func(op kadm.IncrementalOp, name, value string) error {
		altered, err := admin.AlterTopicConfigs(r.ctx, []kadm.AlterConfig{{Op: op, Name: name, Value: &value}}, "t")
		require.NoError(t, err)
		return altered[0].Err
	}
	changed := func() map[string]string {
		described, err := admin.DescribeTopicConfigs(r.ctx, "t")
		require.NoError(t, err)
		values := map[string]string{}
		for _, c := range described[0].Configs {
			if c.Source != kmsg.ConfigSourceDefaultConfig {
				values[c.Key] = c.MaybeValue()
			}
		}
		return values
	}
	require.NoError(t, alter(kadm.SetConfig, "retention.ms", "-1"))
	require.NoError(t, alter(kadm.DeleteConfig, "message.timestamp.type", ""))
	require.NoError(t, alter(kadm.DeleteConfig, "message.format.version", ""))
	require.Equal(t, map[string]string{"retention.ms": "-1"}, changed())
	want := map[string]string{
		"cleanup.policy": "compact", "retention.ms": "5000", "retention.bytes": "6000", "segment.bytes": "7000000",
		"max.message.bytes": "8000", "delete.retention.ms": "9000", "min.compaction.lag.ms": "100",
	}
	for name, value := range want {
		require.NoError(t, alter(kadm.SetConfig, name, value), name)
	}
	require.Equal(t, want, changed())
	log, _ = r.Engine.Log("t")
	require.False(t, log.Config.Delete, "with only compact, retention.ms must drop nothing")

	require.NoError(t, alter(kadm.AppendConfig, "cleanup.policy", "delete"))
	require.Equal(t, "compact,delete", changed()["cleanup.policy"])
	require.NoError(t, alter(kadm.SubtractConfig, "cleanup.policy", "compact"))
	require.NoError(t, alter(kadm.DeleteConfig, "segment.bytes", ""))
	require.Len(t, changed(), len(want)-1)

	for name, value := range map[string]string{
		"flush": "1", "cleanup.policy": "shred", "retention.ms": "-2", "segment.bytes": "1", "max.message.bytes": "many", "remote.storage.enable": "TRUE",
		"max.compaction.lag.ms": "99", "min.cleanable.dirty.ratio": "NaN", "compression.gzip.level": "0",
	} {
		require.ErrorIs(t, alter(kadm.SetConfig, name, value), kerr.InvalidConfig, name)
	}
}

func describing(names ...string) *kmsg.MetadataRequest {
	request := &kmsg.MetadataRequest{Version: 9}
	for _, name := range names {
		request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	return request
}

func TestMetadataCreatesATopicOnlyIfBothSidesWantIt(t *testing.T) {
	r := simulate(t)
	code := func(request *kmsg.MetadataRequest) int16 {
		topics := r.dial().ask(request).(*kmsg.MetadataResponse).Topics
		require.Len(t, topics, 1)
		return topics[0].ErrorCode
	}
	request := describing("new", "new")
	request.AllowAutoTopicCreation = true
	requireCode(t, kerr.UnknownTopicOrPartition, code(request))
	r.Options.Server.AutoCreate, r.Options.Server.NumPartitions = true, 3
	r.Restart()
	requireCode(t, kerr.UnknownTopicOrPartition, code(describing("new")))
	requireCode(t, nil, code(request))
	require.Len(t, r.dial().metadata("new").Topics[0].Partitions, 3)
	created, err := kadm.NewClient(r.franz()).CreateTopic(r.ctx, -1, -1, nil, "other")
	require.NoError(t, err)
	require.EqualValues(t, 3, created.NumPartitions)
}

func TestMetadataWithoutTopicsListsAllOnlyInVersion0(t *testing.T) {
	w := simulate(t).dial()
	for version, want := range []int{1, 0} {
		request := &kmsg.MetadataRequest{Version: int16(version), Topics: []kmsg.MetadataRequestTopic{}}
		require.Len(t, w.ask(request).(*kmsg.MetadataResponse).Topics, want)
	}
}

func TestClientsGetTheAdvertisedAddress(t *testing.T) {
	r := simulate(t, func(o *servertest.Options) { o.Server.KafkaAdvertise = "logs.example:19092" })
	w := r.dial()
	require.Equal(t, []kmsg.MetadataResponseBroker{{NodeID: 1, Host: "logs.example", Port: 19092}}, w.ask(describing()).(*kmsg.MetadataResponse).Brokers)
	require.Equal(t, "logs.example", w.ask(new(kmsg.DescribeClusterRequest)).(*kmsg.DescribeClusterResponse).Brokers[0].Host)
	require.Equal(t, "logs.example", w.ask(&kmsg.FindCoordinatorRequest{CoordinatorKey: "g"}).(*kmsg.FindCoordinatorResponse).Host)
}

func TestARequestThatNamesATopicTwiceDoesNotChangeIt(t *testing.T) {
	r := simulate(t)
	twice := kmsg.CreateTopicsRequestTopic{Topic: "twice", NumPartitions: 1, ReplicationFactor: 1}
	created := r.dial().ask(&kmsg.CreateTopicsRequest{Version: 7, Topics: []kmsg.CreateTopicsRequestTopic{twice, twice}}).(*kmsg.CreateTopicsResponse)
	require.Len(t, created.Topics, 1)
	requireCode(t, kerr.InvalidRequest, created.Topics[0].ErrorCode)
	deleted := r.dial().ask(&kmsg.DeleteTopicsRequest{Version: 5, TopicNames: []string{"default", "default"}}).(*kmsg.DeleteTopicsResponse)
	requireCode(t, kerr.InvalidRequest, deleted.Topics[0].ErrorCode)
	require.Len(t, r.Engine.Logs(), 1)
}
