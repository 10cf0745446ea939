package apache

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tidemark/tidemark/service/internal/servertest/daemon"
)

// topics has the configs of the 50 topics that move. Each has two partitions.
var topics = func() map[string]string {
	topics := map[string]string{
		"orders":   "",
		"logins":   "message.timestamp.type=LogAppendTime",
		"large":    "max.message.bytes=10485760",
		"fleeting": "retention.ms=0", // its records may be gone at any time
	}
	kinds := []string{
		"retention.ms=-1",
		"retention.ms=9223372036854775807 retention.bytes=1073741824",
		"retention.ms=3600000 segment.ms=1000 segment.jitter.ms=100",
		"cleanup.policy=compact",
		"cleanup.policy=compact segment.ms=100 min.cleanable.dirty.ratio=0.01 max.compaction.lag.ms=1000",
		"cleanup.policy=compact,delete min.compaction.lag.ms=60000 delete.retention.ms=3600000",
		"segment.bytes=1048576 segment.index.bytes=4096 index.interval.bytes=128 preallocate=true",
		"flush.messages=1000 flush.ms=1000 file.delete.delay.ms=1 local.retention.ms=1000",
	}
	codecs := []string{"producer", "uncompressed", "gzip compression.gzip.level=1", "snappy", "lz4", "zstd compression.zstd.level=5"}
	for i := 0; len(topics) < 50; i++ {
		topics[fmt.Sprint("topic-", i)] = kinds[i%len(kinds)] + " compression.type=" + codecs[i/len(kinds)]
	}
	return topics
}()

var names = slices.Sorted(maps.Keys(topics))

type partition struct {
	topic string
	n     int32
}

// partitions are those that keep their records.
var partitions = func() (all []partition) {
	for _, name := range names {
		if name != "fleeting" {
			all = append(all, partition{name, 0}, partition{name, 1})
		}
	}
	return all
}()

// side is a client of Kafka or of Tidemark.
type side struct {
	*kadm.Client
	brokers string
	client  *kgo.Client
}

func connect(t *testing.T, brokers string, options ...kgo.Opt) side {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(strings.Split(brokers, ",")...), kgo.AlwaysRetryEOF(),
		kgo.UnknownTopicRetries(-1), kgo.RecordDeliveryTimeout(3*time.Minute), // Kafka serves a new topic only after a while
		kgo.MetadataMinAge(100*time.Millisecond), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchMaxBytes(10<<20))...)
	require.NoError(t, err)
	t.Cleanup(client.Close)
	return side{kadm.NewClient(client), brokers, client}
}

func (s side) createTopics(t *testing.T) {
	for name, text := range topics {
		configs := map[string]*string{}
		for config := range strings.FieldsSeq(text) {
			key, value, _ := strings.Cut(config, "=")
			configs[key] = &value
		}
		_, err := s.CreateTopic(t.Context(), 2, -1, configs, name)
		require.NoError(t, err, name)
	}
}

// write appends a record to each partition, n times. Keys repeat, and every seventh record is a tombstone.
func (s side) write(t *testing.T, label string, n int) {
	for i := range n {
		records := []*kgo.Record{{Topic: "fleeting"}}
		for _, p := range partitions {
			r := &kgo.Record{Topic: p.topic, Partition: p.n, Key: fmt.Append(nil, label, i%10), Headers: []kgo.RecordHeader{{Key: "i", Value: fmt.Append(nil, i)}}}
			if i%7 != 6 {
				r.Value = fmt.Append(nil, p, label, i)
			}
			records = append(records, r)
		}
		require.NoError(t, s.client.ProduceSync(t.Context(), records...).FirstErr())
	}
}

// writeLarge appends 9 MiB that do not compress.
func (s side) writeLarge(t *testing.T) {
	record := &kgo.Record{Topic: "large", Value: make([]byte, 9<<20)}
	rand.NewChaCha8([32]byte{}).Read(record.Value)
	require.NoError(t, s.client.ProduceSync(t.Context(), record).FirstErr())
}

// commit moves a group to the end of all partitions.
func (s side) commit(t *testing.T, group string) {
	ends, err := s.ListEndOffsets(t.Context(), names...)
	require.NoError(t, err)
	require.NoError(t, ends.Error())
	require.NoError(t, s.CommitAllOffsets(t.Context(), group, ends.Offsets()))
}

// configs returns the values of all configs, by "topic config".
func (s side) configs(t *testing.T) map[string]string {
	described, err := s.DescribeTopicConfigs(t.Context(), names...)
	require.NoError(t, err)
	values := map[string]string{}
	for _, topic := range described {
		require.NoError(t, topic.Err, topic.Name)
		for _, config := range topic.Configs {
			values[topic.Name+" "+config.Key] = config.MaybeValue()
		}
	}
	return values
}

// read returns the committed records of each partition, up to the one from write(label, 1).
func (s side) read(t *testing.T, mirror *daemon.Process, label string) map[partition][]*kgo.Record {
	client := connect(t, s.brokers, kgo.ConsumeTopics(names...), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(100*time.Millisecond)).client
	defer client.Close()
	records := map[partition][]*kgo.Record{}
	mirror.Await(t, func() error {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		for r := range client.PollFetches(ctx).RecordsAll() {
			p := partition{r.Topic, r.Partition}
			records[p] = append(records[p], r)
		}
		for _, p := range partitions {
			if got := records[p]; len(got) == 0 || string(got[len(got)-1].Key) != label+"0" {
				return fmt.Errorf("%v at %s has %d records, and lacks the last one", p, s.brokers, len(got))
			}
		}
		return nil
	})
	return records
}

// contents describes the records from an offset on, without their offsets and without repeats. For a
// compacted topic it has only the last record of each key.
func contents(records []*kgo.Record, from int64) (lines []string) {
	last, seen := map[string]*kgo.Record{}, map[string]bool{}
	for _, r := range records {
		last[string(r.Key)] = r
	}
	for _, r := range records {
		line := fmt.Sprintf("%s %s %d %t %.8x", r.Key, r.Headers, r.Timestamp.UnixMilli(), r.Value == nil, sha256.Sum256(r.Value))
		if r.Offset >= from && !seen[line] && (last[string(r.Key)] == r || !strings.Contains(topics[r.Topic], "=compact")) {
			lines, seen[line] = append(lines, line), true
		}
	}
	return lines
}
