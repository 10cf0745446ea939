package settings

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
)

// effect ties a setting to fields of a LogConfig. A setting with the zero value has no effect.
type effect struct {
	get func(*pb.LogConfig) string   // "" for the default
	set func(*pb.LogConfig, *string) // a valid value, or nil for the default
}

// field is the effect on a field that is 0 for the default, or for no limit. In Kafka, 0 may mean "at
// once". The field then gets the value atOnce.
func field[T uint32 | uint64](atOnce T, of func(*pb.LogConfig) *T) effect {
	return effect{
		get: func(c *pb.LogConfig) string {
			if *of(c) == 0 {
				return ""
			}
			return fmt.Sprint(*of(c))
		},
		set: func(c *pb.LogConfig, value *string) {
			*of(c) = 0
			if n, err := strconv.ParseUint(wire.TextOf(value), 10, 64); err == nil {
				*of(c) = max(T(n), atOnce)
			}
		},
	}
}

// optional is the effect on a field that is absent for the default.
func optional[T uint32 | uint64](of func(*pb.LogConfig) **T) effect {
	return effect{
		get: func(c *pb.LogConfig) string {
			if *of(c) == nil {
				return ""
			}
			return fmt.Sprint(**of(c))
		},
		set: func(c *pb.LogConfig, value *string) {
			*of(c) = nil
			if n, err := strconv.ParseUint(wire.TextOf(value), 10, 64); err == nil {
				*of(c) = new(T(n))
			}
		},
	}
}

var maxRecord = field(1, func(c *pb.LogConfig) *uint32 { return &c.MaxRecordBytes })

func setMaxMessage(c *pb.LogConfig, value *string) {
	maxRecord.set(c, value)
	c.LimitBatches = nil
	if value != nil {
		c.LimitBatches = new(true)
	}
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
	c.Compact = strings.Contains(wire.TextOf(value), "compact")
	c.Delete = value == nil || strings.Contains(*value, "delete")
}

func getCompression(c *pb.LogConfig) string {
	if !c.GetRecompress() {
		return ""
	}
	return strings.Replace(cmp.Or(c.Compression, "none"), "none", "uncompressed", 1)
}

func setCompression(c *pb.LogConfig, value *string) {
	if value != nil && *value != "producer" {
		c.Compression = strings.Replace(*value, "uncompressed", "none", 1)
		c.Recompress = new(true)
	} else if c.GetRecompress() {
		c.Compression = ""
		c.Recompress = nil
	}
}

func getTimestamps(c *pb.LogConfig) string {
	if c.GetAppendTime() {
		return "LogAppendTime"
	}
	return ""
}

func setTimestamps(c *pb.LogConfig, value *string) {
	c.AppendTime = nil
	if wire.TextOf(value) == "LogAppendTime" {
		c.AppendTime = new(true)
	}
}

func getRatio(c *pb.LogConfig) string {
	if c.MinDirtyRatio == nil {
		return ""
	}
	return formatRatio(*c.MinDirtyRatio)
}

func setRatio(c *pb.LogConfig, value *string) {
	c.MinDirtyRatio = nil
	if x, err := strconv.ParseFloat(wire.TextOf(value), 64); err == nil {
		c.MinDirtyRatio = &x
	}
}
