// Package settings translates between Kafka's configs and the configuration of a log. It stores nothing.
//
// A new topic config is a row in table.go. Its syntax is from syntax.go, and its effect on a log from effects.go.
package settings

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/entry"
)

// setting is one of Kafka's topic configs.
type setting struct {
	name       string
	brokerName string // the broker's config that has its default, if there is one
	byDefault  string
	syntax     syntax
	effect     effect
	note       string // for the manual
}

// MinInSync is the config with the number of replicas that an append must reach.
const MinInSync = "min.insync.replicas"

const (
	cleanupPolicy  = "cleanup.policy"
	testSegment    = "internal.segment.bytes"
	downconversion = "message.downconversion.enable"
	formatVersion  = "message.format.version"
	timeDifference = "message.timestamp.difference.max.ms"

	never = "9223372036854775807"

	synced    = "every append is synced"
	noIndex   = "the index has no settings"
	noLevels  = "each algorithm has one level"
	oneRate   = "all moves share the limit of `tidemark rebalance --rate`"
	oneFormat = "of Kafka 3. All batches have the format of Kafka 0.11 and later"
	noTiers   = "there is no tiered storage"

	useTwoLimits = "set message.timestamp.before.max.ms and message.timestamp.after.max.ms"
)

var (
	none      effect
	throttled = listOf(`|\*|\d+:\d+(,\d+:\d+)*`, "*, or a list of partition:broker")

	kafkaVersion = syntax{kmsg.ConfigTypeString, listOf(`\d+(\.\d+)+(-IV\d+)?`, "a version of Kafka, such as 3.0-IV1").parse}
	noDifference = syntax{kmsg.ConfigTypeLong, listOf(never, "no limit here: "+useTwoLimits).parse}

	// unlisted has the configs that a topic lists only if they are set.
	unlisted = []string{testSegment, downconversion, formatVersion, timeDifference}
)

// settings has the topic configs of Kafka 4.4 and 3, sorted by name. ../testdata/topic-configs.txt is made from it.
var settings = []setting{
	{cleanupPolicy, "log.cleanup.policy", "delete",
		listOf(`|(compact|delete)(,(compact|delete))?`, "compact, delete, both or neither"), effect{getPolicy, setPolicy},
		"`compact`, `delete`, both or neither"},
	{"compression.gzip.level", "compression.gzip.level", "-1", intIn(-1, 9).except("0", "want -1, or 1 to 9"), none, noLevels},
	{"compression.lz4.level", "compression.lz4.level", "9", intIn(1, 17), none, noLevels},
	{"compression.type", "compression.type", "producer", oneOf("producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"),
		effect{getCompression, setCompression},
		"with any other value, the server compresses batches again, and also those of the other protocols"},
	{"compression.zstd.level", "compression.zstd.level", "3", intIn(-131072, 22), none, noLevels},
	{"delete.retention.ms", "log.cleaner.delete.retention.ms", "86400000", longFrom(0),
		field(1, func(c *pb.LogConfig) *uint64 { return &c.DeleteRetentionMs }),
		"counts from the first compaction of a tombstone"},
	{"errors.deadletterqueue.group.enable", "", "false", boolean, none, "there are no share groups"},
	{"file.delete.delay.ms", "log.segment.delete.delay.ms", "60000", longFrom(0), none, "files go at once"},
	{"flush.messages", "log.flush.interval.messages", never, longFrom(1), none, synced},
	{"flush.ms", "log.flush.interval.ms", never, longFrom(0), none, synced},
	{"follower.replication.throttled.replicas", "", "", throttled, none, oneRate},
	{"index.interval.bytes", "log.index.interval.bytes", "4096", intFrom(0), none, noIndex},
	{testSegment, "", "", intFrom(math.MinInt32), none, "it is for Kafka's own tests"},
	{"leader.replication.throttled.replicas", "", "", throttled, none, oneRate},
	{"local.retention.bytes", "log.local.retention.bytes", "-2", longFrom(-2), none, noTiers},
	{"local.retention.ms", "log.local.retention.ms", "-2", longFrom(-2), none, noTiers},
	{"max.compaction.lag.ms", "log.cleaner.max.compaction.lag.ms", never, longFrom(1),
		optional(func(c *pb.LogConfig) **uint64 { return &c.MaxCompactionLagMs }),
		"compaction begins once a record is that old, whatever the ratio"},
	{"max.decompressed.message.bytes", "max.decompressed.message.bytes", "2147483639", intIn(1, 2147483639),
		optional(func(c *pb.LogConfig) **uint32 { return &c.MaxExpandedRecordBytes }),
		"limits each record of a compressed batch, when it is appended"},
	{"max.message.bytes", "message.max.bytes", fmt.Sprint(engine.DefaultMaxBatch), intIn(0, entry.MaxKafkaBatch),
		effect{maxRecord.get, setMaxMessage},
		"limits a batch with its compression; at most 16 MiB. " +
			"If it is not set, a batch of up to 4 MiB also passes if no record has more than 1 MiB"},
	{downconversion, "", "true", boolean, none, oneFormat},
	{formatVersion, "", "3.0-IV1", kafkaVersion, none, oneFormat},
	{"message.timestamp.after.max.ms", "log.message.timestamp.after.max.ms", fmt.Sprint(engine.DefaultMaxAhead.Milliseconds()),
		longFrom(0),
		optional(func(c *pb.LogConfig) **uint64 { return &c.MaxAheadMs }),
		"a timestamp far in the future makes later searches by time slow"},
	{"message.timestamp.before.max.ms", "log.message.timestamp.before.max.ms", never, longFrom(0),
		optional(func(c *pb.LogConfig) **uint64 { return &c.MaxBehindMs }),
		"an older timestamp is refused"},
	{timeDifference, "", never, noDifference, none, "of Kafka 3. A limit is refused: " + useTwoLimits},
	{"message.timestamp.type", "log.message.timestamp.type", "CreateTime", oneOf("CreateTime", "LogAppendTime"),
		effect{getTimestamps, setTimestamps},
		"`LogAppendTime` holds for all protocols"},
	{"min.cleanable.dirty.ratio", "log.cleaner.min.cleanable.ratio", "0.5", ratio, effect{getRatio, setRatio},
		"if it is not set, an idle partition is compacted below that ratio too"},
	{"min.compaction.lag.ms", "log.cleaner.min.compaction.lag.ms", "0", longFrom(0),
		field(0, func(c *pb.LogConfig) *uint64 { return &c.MinCompactionLagMs }),
		"counts from the append"},
	{MinInSync, MinInSync, "a majority", intFrom(1), none,
		"an append waits for a majority of the replicas, and a value that asks for more is refused. " +
			"As in Kafka, a value above the number of replicas means all of them. So one server accepts any value"},
	{"preallocate", "log.preallocate", "false", boolean, none, "the log decides that itself"},
	{"remote.copy.lag.bytes", "log.remote.copy.lag.bytes", "-1", longFrom(-1), none, noTiers},
	{"remote.copy.lag.ms", "log.remote.copy.lag.ms", "0", longFrom(-1), none, noTiers},
	{"remote.log.copy.disable", "", "false", boolean, none, noTiers},
	{"remote.log.delete.on.disable", "", "false", boolean, none, noTiers},
	{"remote.storage.enable", "", "false", boolean.except("true", noTiers), none, noTiers + ", so `true` is refused"},
	{"retention.bytes", "log.retention.bytes", "-1", longFrom(math.MinInt64),
		field(1, func(c *pb.LogConfig) *uint64 { return &c.RetentionBytes }), "of each partition"},
	{"retention.ms", "log.retention.ms", "-1", longFrom(-1), field(1, func(c *pb.LogConfig) *uint64 { return &c.RetentionMs }),
		"counts from the append, not from the timestamp of a record"},
	{"segment.bytes", "log.segment.bytes", "67108864", intFrom(0),
		field(1, func(c *pb.LogConfig) *uint32 { return &c.SegmentBytes }),
		"a change takes effect at the next start"},
	{"segment.index.bytes", "log.index.size.max.bytes", "10485760", intFrom(4), none, noIndex},
	{"segment.jitter.ms", "log.roll.jitter.ms", "0", longFrom(0), none, "segments end one at a time"},
	{"segment.ms", "log.roll.ms", never, longFrom(1), optional(func(c *pb.LogConfig) **uint64 { return &c.SegmentMs }),
		"ends a segment, so that retention frees it and compaction covers it. The server looks every 5 s"},
	{"unclean.leader.election.enable", "unclean.leader.election.enable", "false", boolean, none,
		"only `tidemark promote --force` gives up records"},
}

// Count returns the most configs that a topic can have.
func Count() int { return len(settings) }

// findSetting returns nil for an unknown name.
func findSetting(name string) *setting {
	i, found := slices.BinarySearchFunc(settings, name, func(s setting, name string) int { return cmp.Compare(s.name, name) })
	if !found {
		return nil
	}
	return &settings[i]
}

// defaultFor returns the default of a topic config, for partitions with that many voters.
func (s *setting) defaultFor(voters int) *string {
	if s.name == MinInSync {
		return new(fmt.Sprint(voters/2 + 1))
	}
	return &s.byDefault
}

func (s *setting) documentation() string {
	if s.effect.set == nil {
		return "no effect: " + s.note
	}
	return s.note
}
