package kafka

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/engine"
	"github.com/tidemark/tidemark/service/entry"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// setting is one of Kafka's topic configs.
type setting struct {
	name     string
	broker   string // the broker's config that has its default, if there is one
	standard string // the default
	syntax   syntax
	effect   effect
	note     string // for the manual
}

// effect ties a setting to fields of a LogConfig. A setting with the zero value has no effect.
type effect struct {
	get func(*pb.LogConfig) string   // "" for the default
	set func(*pb.LogConfig, *string) // a valid value, or nil for the default
}

const (
	cleanupPolicy  = "cleanup.policy"
	minInSync      = "min.insync.replicas"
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

// settings has the topic configs of Kafka 4.4 and 3, sorted by name. testdata/topic-configs.txt is made from it.
var settings = []setting{
	{cleanupPolicy, "log.cleanup.policy", "delete", listOf(`|(compact|delete)(,(compact|delete))?`, "compact, delete, both or neither"), effect{getPolicy, setPolicy},
		"`compact`, `delete`, both or neither"},
	{"compression.gzip.level", "compression.gzip.level", "-1", intIn(-1, 9).except("0", "want -1, or 1 to 9"), none, noLevels},
	{"compression.lz4.level", "compression.lz4.level", "9", intIn(1, 17), none, noLevels},
	{"compression.type", "compression.type", "producer", oneOf("producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"), effect{getCompression, setCompression},
		"with any other value, the server compresses batches again, and also those of the other protocols"},
	{"compression.zstd.level", "compression.zstd.level", "3", intIn(-131072, 22), none, noLevels},
	{"delete.retention.ms", "log.cleaner.delete.retention.ms", "86400000", longFrom(0), field(1, func(c *pb.LogConfig) *uint64 { return &c.DeleteRetentionMs }),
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
	{"max.compaction.lag.ms", "log.cleaner.max.compaction.lag.ms", never, longFrom(1), optional(func(c *pb.LogConfig) **uint64 { return &c.MaxCompactionLagMs }),
		"compaction begins once a record is that old, whatever the ratio"},
	{"max.decompressed.message.bytes", "max.decompressed.message.bytes", "2147483639", intIn(1, 2147483639),
		optional(func(c *pb.LogConfig) **uint32 { return &c.MaxExpandedRecordBytes }), "limits each record of a compressed batch, when it is appended"},
	{"max.message.bytes", "message.max.bytes", fmt.Sprint(engine.DefaultMaxBatch), intIn(0, entry.MaxKafkaBatch), effect{maxRecord.get, setMaxMessage},
		"limits a batch with its compression; at most 16 MiB. If it is not set, a batch of up to 4 MiB also passes if no record has more than 1 MiB"},
	{downconversion, "", "true", boolean, none, oneFormat},
	{formatVersion, "", "3.0-IV1", kafkaVersion, none, oneFormat},
	{"message.timestamp.after.max.ms", "log.message.timestamp.after.max.ms", fmt.Sprint(engine.DefaultMaxAhead.Milliseconds()), longFrom(0),
		optional(func(c *pb.LogConfig) **uint64 { return &c.MaxAheadMs }), "a timestamp far in the future makes later searches by time slow"},
	{"message.timestamp.before.max.ms", "log.message.timestamp.before.max.ms", never, longFrom(0), optional(func(c *pb.LogConfig) **uint64 { return &c.MaxBehindMs }),
		"an older timestamp is refused"},
	{timeDifference, "", never, noDifference, none, "of Kafka 3. A limit is refused: " + useTwoLimits},
	{"message.timestamp.type", "log.message.timestamp.type", "CreateTime", oneOf("CreateTime", "LogAppendTime"), effect{getTimestamps, setTimestamps},
		"`LogAppendTime` holds for all protocols"},
	{"min.cleanable.dirty.ratio", "log.cleaner.min.cleanable.ratio", "0.5", ratio, effect{getRatio, setRatio},
		"if it is not set, an idle partition is compacted below that ratio too"},
	{"min.compaction.lag.ms", "log.cleaner.min.compaction.lag.ms", "0", longFrom(0), field(0, func(c *pb.LogConfig) *uint64 { return &c.MinCompactionLagMs }),
		"counts from the append"},
	{minInSync, minInSync, "a majority", intFrom(1), none, "an append waits for a majority of the replicas, and a value that asks for more is refused. As in Kafka, a value above the number of replicas means all of them. So one server accepts any value"},
	{"preallocate", "log.preallocate", "false", boolean, none, "the log decides that itself"},
	{"remote.copy.lag.bytes", "log.remote.copy.lag.bytes", "-1", longFrom(-1), none, noTiers},
	{"remote.copy.lag.ms", "log.remote.copy.lag.ms", "0", longFrom(-1), none, noTiers},
	{"remote.log.copy.disable", "", "false", boolean, none, noTiers},
	{"remote.log.delete.on.disable", "", "false", boolean, none, noTiers},
	{"remote.storage.enable", "", "false", boolean.except("true", noTiers), none, noTiers + ", so `true` is refused"},
	{"retention.bytes", "log.retention.bytes", "-1", longFrom(math.MinInt64), field(1, func(c *pb.LogConfig) *uint64 { return &c.RetentionBytes }), "of each partition"},
	{"retention.ms", "log.retention.ms", "-1", longFrom(-1), field(1, func(c *pb.LogConfig) *uint64 { return &c.RetentionMs }),
		"counts from the append, not from the timestamp of a record"},
	{"segment.bytes", "log.segment.bytes", "67108864", intFrom(0), field(1, func(c *pb.LogConfig) *uint32 { return &c.SegmentBytes }),
		"a change takes effect at the next start"},
	{"segment.index.bytes", "log.index.size.max.bytes", "10485760", intFrom(4), none, noIndex},
	{"segment.jitter.ms", "log.roll.jitter.ms", "0", longFrom(0), none, "segments end one at a time"},
	{"segment.ms", "log.roll.ms", never, longFrom(1), optional(func(c *pb.LogConfig) **uint64 { return &c.SegmentMs }),
		"ends a segment, so that retention frees it and compaction covers it. The server looks every 5 s"},
	{"unclean.leader.election.enable", "unclean.leader.election.enable", "false", boolean, none, "only `tidemark promote --force` gives up records"},
}

func findSetting(name string) *setting {
	if i, found := slices.BinarySearchFunc(settings, name, func(s setting, name string) int { return cmp.Compare(s.name, name) }); found {
		return &settings[i]
	}
	return nil
}

// field is the effect on a field that is 0 for the default, or for no limit. In Kafka, 0 may mean "at
// once". The field then gets the value zero.
func field[T uint32 | uint64](zero T, of func(*pb.LogConfig) *T) effect {
	return effect{
		func(c *pb.LogConfig) string { return strings.TrimLeft(fmt.Sprint(*of(c)), "0") },
		func(c *pb.LogConfig, value *string) {
			*of(c) = 0
			if n, err := strconv.ParseUint(textOf(value), 10, 64); err == nil {
				*of(c) = max(T(n), zero)
			}
		},
	}
}

// optional is the effect on a field that is absent for the default.
func optional[T uint32 | uint64](of func(*pb.LogConfig) **T) effect {
	get := func(c *pb.LogConfig) string {
		if *of(c) == nil {
			return ""
		}
		return fmt.Sprint(**of(c))
	}
	return effect{get, func(c *pb.LogConfig, value *string) {
		*of(c) = nil
		if n, err := strconv.ParseUint(textOf(value), 10, 64); err == nil {
			*of(c) = new(T(n))
		}
	}}
}

var maxRecord = field(1, func(c *pb.LogConfig) *uint32 { return &c.MaxRecordBytes })

func setMaxMessage(c *pb.LogConfig, value *string) {
	maxRecord.set(c, value)
	c.LimitBatches = present(value != nil)
}

// present returns an optional field that is absent for false.
func present(on bool) *bool {
	if on {
		return &on
	}
	return nil
}

func getPolicy(c *pb.LogConfig) string {
	switch {
	case !c.Compact:
		return "" // without limits, the default deletes nothing
	case c.Delete:
		return "compact,delete"
	}
	return "compact"
}

func setPolicy(c *pb.LogConfig, value *string) {
	c.Compact, c.Delete = strings.Contains(textOf(value), "compact"), value == nil || strings.Contains(*value, "delete")
}

func getCompression(c *pb.LogConfig) string {
	if !c.GetRecompress() {
		return ""
	}
	return strings.Replace(cmp.Or(c.Compression, "none"), "none", "uncompressed", 1)
}

func setCompression(c *pb.LogConfig, value *string) {
	if value != nil && *value != "producer" {
		c.Compression, c.Recompress = strings.Replace(*value, "uncompressed", "none", 1), new(true)
	} else if c.GetRecompress() {
		c.Compression, c.Recompress = "", nil
	}
}

func getTimestamps(c *pb.LogConfig) string {
	if c.GetAppendTime() {
		return "LogAppendTime"
	}
	return ""
}

func setTimestamps(c *pb.LogConfig, value *string) {
	c.AppendTime = present(textOf(value) == "LogAppendTime")
}

func getRatio(c *pb.LogConfig) string {
	if c.MinDirtyRatio == nil {
		return ""
	}
	return formatRatio(*c.MinDirtyRatio)
}

func setRatio(c *pb.LogConfig, value *string) {
	c.MinDirtyRatio = nil
	if x, err := strconv.ParseFloat(textOf(value), 64); err == nil {
		c.MinDirtyRatio = &x
	}
}

// configsOf returns the topic configs that are set in c. A stored value counts while it agrees with the
// fields. Another protocol may have changed those, or may have stored any text.
func configsOf(c *pb.LogConfig) map[string]*string {
	stored := map[string]*string{}
	for name, text := range c.KafkaConfigs {
		if s := findSetting(name); s != nil {
			if value, err := s.syntax.parse(text); err == nil {
				stored[name] = &value
			}
		}
	}
	if policy := stored[cleanupPolicy]; policy != nil && *policy == "" && c.Delete {
		delete(stored, cleanupPolicy)
	}
	agreed := new(pb.LogConfig)
	replaceConfigs(agreed, nil, stored)
	for _, s := range settings {
		if s.effect.get == nil {
			continue
		}
		if value := s.effect.get(c); value != s.effect.get(agreed) {
			if stored[s.name] = &value; value == "" {
				delete(stored, s.name)
			}
		}
	}
	return stored
}

// replaceConfigs replaces the topic configs old by next, which must be valid. A config with the same
// pointer in both keeps its fields, since the other protocols can set those more finely.
func replaceConfigs(c *pb.LogConfig, old, next map[string]*string) {
	for _, s := range settings {
		if s.effect.set != nil && (old[s.name] != next[s.name] || strings.HasPrefix(s.name, "retention.")) {
			s.effect.set(c, next[s.name])
		}
	}
	if policy := next[cleanupPolicy]; policy != nil && *policy == "" {
		c.RetentionMs, c.RetentionBytes = 0, 0
	} else if !c.Compact && (c.RetentionMs != 0 || c.RetentionBytes != 0) {
		c.Delete = true
	}
	c.KafkaConfigs = map[string]string{}
	for name, value := range next {
		c.KafkaConfigs[name] = *value
	}
}
