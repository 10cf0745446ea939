package kafka_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/internal/entry"
)

// topicWith creates the topic "t" with the configs name=value.
func (r *rig) topicWith(pairs ...string) *kadm.Client {
	configs, admin := map[string]*string{}, kadm.NewClient(r.franz())
	for _, pair := range pairs {
		name, value, _ := strings.Cut(pair, "=")
		configs[name] = &value
	}
	_, err := admin.CreateTopic(r.ctx, 1, -1, configs, "t")
	require.NoError(r.t, err)
	return admin
}

func (r *rig) sendWith(codec kgo.CompressionCodec, value []byte) error {
	c := r.franz(kgo.ProducerBatchCompression(codec), kgo.ProducerBatchMaxBytes(40<<20))
	return c.ProduceSync(r.ctx, &kgo.Record{Topic: "t", Value: value}).FirstErr()
}

func TestMaxMessageBytesCountsTheStoredBatch(t *testing.T) {
	r := simulate(t)
	admin, w := r.topicWith("max.message.bytes=1000", "max.decompressed.message.bytes=9000"), r.dial()
	require.NoError(t, r.sendWith(kgo.ZstdCompression(), make([]byte, 9000)))
	require.ErrorIs(t, r.sendWith(kgo.ZstdCompression(), make([]byte, 9001)), kerr.InvalidRecord)
	requireCode(t, kerr.MessageTooLarge, produced(w.ask(producing("t", batchOf(make([]string, 200)...)))).ErrorCode)

	altered, err := admin.AlterTopicConfigsState(r.ctx, nil, "t")
	require.NoError(t, err)
	require.NoError(t, altered[0].Err)
	require.NoError(t, r.sendWith(kgo.ZstdCompression(), make([]byte, 5<<20)))
	require.ErrorIs(t, r.sendWith(kgo.NoCompression(), make([]byte, 1<<20+1)), kerr.MessageTooLarge)
	half := strings.Repeat("x", 600_000)
	w.put("t", batchOf(half, half))
}

func TestTheLargestBatchSurvivesAFailover(t *testing.T) {
	c := startTrio(t, 1)
	r, value := c.at(c.Members[0]), make([]byte, entry.MaxKafkaBatch-61-13)
	rand.NewChaCha8([32]byte{}).Read(value)
	r.topicWith(fmt.Sprint("max.message.bytes=", entry.MaxKafkaBatch))
	require.ErrorIs(t, r.sendWith(kgo.NoCompression(), append(value, 0)), kerr.MessageTooLarge)
	require.NoError(t, r.sendWith(kgo.NoCompression(), value))
	c.Leader("t", 0).Restart()
	require.True(t, bytes.Equal(value, c.franz(kgo.ConsumeTopics("t")).PollFetches(c.ctx).Records()[0].Value))
}

func TestATopicSetsTheCompressionAndTheTimeForAllProtocols(t *testing.T) {
	r := simulate(t)
	r.topicWith("compression.type=lz4", "message.timestamp.type=LogAppendTime")
	w, began, batch := r.dial(), time.Now().UnixMilli(), producing("t", from(7, 0, 0, batchOf("a", "b")))
	stamp := produced(w.ask(batch)).LogAppendTime
	require.GreaterOrEqual(t, stamp, began)
	r.http("POST", "/v1/logs/t/records", "application/json", `{"records": [{"value": "c", "timestamp_ms": 9999999999999}]}`)
	require.Equal(t, stamp, produced(w.ask(batch)).LogAppendTime, "a repetition")

	records := r.consume("t", 3)
	require.EqualValues(t, entry.LZ4, records[0].Attrs.CompressionType())
	require.EqualValues(t, 1, records[0].Attrs.TimestampType())
	require.Equal(t, stamp, records[1].Timestamp.UnixMilli())
	require.WithinRange(t, records[2].Timestamp, records[1].Timestamp, time.Now())
	require.Contains(t, r.http("GET", "/v1/logs/t/records?limit=1", "", ""), fmt.Sprint(stamp))
	require.Contains(t, r.http("GET", "/v1/logs/t", "", ""), `"kafka_configs":{"compression.type":"lz4",`)
}

func TestATopicLimitsItsTimestamps(t *testing.T) {
	r := simulate(t)
	r.topicWith("message.timestamp.before.max.ms=3600000", "message.timestamp.after.max.ms=360000000")
	for hours, want := range map[time.Duration]error{-2: kerr.InvalidTimestamp, 0: nil, 99: nil, 101: kerr.InvalidTimestamp} {
		b := batchOf("a")
		b.FirstTimestamp = time.Now().Add(hours * time.Hour).UnixMilli()
		requireCode(t, want, produced(r.dial().ask(producing("t", b))).ErrorCode, hours)
	}
}

func TestAnAppendFailsIfTheClusterHasOutgrownItsMinInSyncReplicas(t *testing.T) {
	c := startTrio(t, 1)
	r := c.at(c.gather())
	r.http("PUT", "/v1/logs/orders", "application/json", `{"kafka_configs": {"min.insync.replicas": "3"}}`)
	request := producing("orders", batchOf("a"))
	requireCode(t, kerr.NotEnoughReplicas, produced(r.dial().ask(request)).ErrorCode)
	request.Acks = 1
	requireCode(t, nil, produced(r.dial().ask(request)).ErrorCode)
}

func TestATableRefusesDeleteRecords(t *testing.T) {
	r := simulate(t)
	admin := r.topicWith("cleanup.policy=compact")
	r.dial().put("t", batchOf("a"))
	var before kadm.Offsets
	before.AddOffset("t", 0, 1, -1)
	results, err := admin.DeleteRecords(r.ctx, before)
	require.NoError(t, err)
	require.ErrorIs(t, results["t"][0].Err, kerr.PolicyViolation)
	require.Zero(t, r.stats("t").Start)
}

func TestTheBrokerHasTheDefaultsThatATopicNames(t *testing.T) {
	r := simulate(t)
	admin := r.topicWith("retention.ms=5")
	topic, err := admin.DescribeTopicConfigs(r.ctx, "t")
	require.NoError(t, err)
	broker, err := admin.DescribeBrokerConfigs(r.ctx, 1)
	require.NoError(t, err)
	defaults, named := map[string]string{}, 0
	for _, c := range broker[0].Configs {
		defaults[c.Key] = c.MaybeValue()
	}
	for _, c := range topic[0].Configs {
		for _, s := range c.Synonyms {
			if s.Source == kmsg.ConfigSourceDefaultConfig {
				require.Equal(t, *s.Value, defaults[s.Key], c.Key)
				named++
			}
		}
	}
	require.Greater(t, named, 25)
	require.Equal(t, "-1", defaults["log.retention.ms"])
}

func TestAnUpdateOverGRPCKeepsTheConfigsThatItDoesNotChange(t *testing.T) {
	r := simulate(t)
	admin := r.topicWith("retention.ms=1000", "flush.ms=5", "segment.ms=7")
	native, err := client.New(r.URL, nil)
	require.NoError(t, err)
	defer native.Close()
	logs, err := native.ListLogs(r.ctx, "t")
	require.NoError(t, err)
	logs[0].Config.RetentionMs = 2000
	_, err = native.UpdateLog(r.ctx, "t", logs[0].Config)
	require.NoError(t, err)

	described, err := admin.DescribeTopicConfigs(r.ctx, "t")
	require.NoError(t, err)
	var set []string
	for _, c := range described[0].Configs {
		if c.Source == kmsg.ConfigSourceDynamicTopicConfig {
			set = append(set, c.Key+"="+*c.Value)
		}
	}
	require.Equal(t, []string{"flush.ms=5", "retention.ms=2000", "segment.ms=7"}, set)
}
