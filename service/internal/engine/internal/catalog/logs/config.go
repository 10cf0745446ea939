package logs

import (
	"cmp"
	"math"
	"strings"

	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

// MaxReplicas is the highest replication factor.
const MaxReplicas = 15

const maxConfigBytes = 32 << 10 // for Kafka's configs of one log

// CheckName returns an error with the reason Invalid unless a log may have that name.
func CheckName(name string) error {
	illegal := func(r rune) bool {
		return !('a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' || r == '.' || r == '_' || r == '-')
	}
	if name == "" || len(name) > 249 || strings.ContainsFunc(name, illegal) || name == "." || name == ".." {
		return reason.New(reason.Invalid,
			`%.60q is not the name of a log: want 1 to 249 of a-z, A-Z, 0-9, ".", "_" and "-", and not "." or ".."`, name)
	}
	return nil
}

// CheckConfig returns an error with the reason Invalid unless a log may have these settings.
func CheckConfig(c *pb.LogConfig) error {
	_, err := entry.ParseCompression(c.Compression)
	bounded := c.RetentionMs != 0 || c.RetentionBytes != 0
	switch {
	case err != nil:
		return reason.New(reason.Invalid, "%w", err)
	case bounded && !c.Delete && !c.Compact: // Kafka's tools set retention on compacted logs too
		return reason.New(reason.Invalid,
			"retention_ms and retention_bytes take effect only with delete: set it too, or leave them out")
	case c.RetentionMs > math.MaxInt64 || c.RetentionBytes > math.MaxInt64:
		return reason.New(reason.Invalid, "retention_ms and retention_bytes must be below 2^63; 0 means no limit")
	case c.DeleteRetentionMs > math.MaxInt64 || c.MinCompactionLagMs > math.MaxInt64:
		return reason.New(reason.Invalid, "delete_retention_ms and min_compaction_lag_ms must be below 2^63")
	case c.SegmentBytes != 0 && c.SegmentBytes < wal.MinSegmentSize:
		return reason.New(reason.Invalid, "segment_bytes is %d, want at least %d", c.SegmentBytes, wal.MinSegmentSize)
	case c.MaxRecordBytes > entry.MaxKafkaBatch:
		return reason.New(reason.Invalid, "max_record_bytes is %d, want at most %d", c.MaxRecordBytes, entry.MaxKafkaBatch)
	case max(c.GetSegmentMs(), c.GetMaxCompactionLagMs(), c.GetMaxAheadMs(), c.GetMaxBehindMs()) > math.MaxInt64:
		return reason.New(reason.Invalid, "segment_ms, max_compaction_lag_ms, max_ahead_ms and max_behind_ms must be below 2^63")
	case c.MaxCompactionLagMs != nil && *c.MaxCompactionLagMs < c.MinCompactionLagMs:
		return reason.New(reason.Invalid,
			"max_compaction_lag_ms (Kafka's max.compaction.lag.ms) is %d, want at least min_compaction_lag_ms, %d",
			*c.MaxCompactionLagMs, c.MinCompactionLagMs)
	case c.GetReplicationFactor() > MaxReplicas:
		return reason.New(reason.Invalid, "replication_factor is %d, want at most %d", c.GetReplicationFactor(), MaxReplicas)
	case !(c.GetMinDirtyRatio() >= 0 && c.GetMinDirtyRatio() <= 1):
		return reason.New(reason.Invalid, "min_dirty_ratio is %v, want 0 to 1", c.GetMinDirtyRatio())
	case len(c.KafkaConfigs) > 0 && proto.Size(&pb.LogConfig{KafkaConfigs: c.KafkaConfigs}) > maxConfigBytes:
		return reason.New(reason.Invalid, "the configs that Kafka clients have set take more than %d bytes", maxConfigBytes)
	}
	return nil
}

// WithPartitions returns a copy of config that has n partitions if config says 0.
func WithPartitions(config *pb.LogConfig, n uint32) *pb.LogConfig {
	c := new(pb.LogConfig)
	proto.Merge(c, config)
	c.Partitions = cmp.Or(c.Partitions, n)
	return c
}
