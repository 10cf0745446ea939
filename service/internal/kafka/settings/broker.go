package settings

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/group"
	"github.com/tidemark/tidemark/service/internal/kafka/replication"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
)

const advertised = "advertised.listeners"

// Broker has the facts that a listener reports as the configs of a broker. No client can change them.
type Broker struct {
	Engine *engine.Engine
	Groups *group.Coordinator
	Logger *slog.Logger

	NumPartitions int  // of a topic whose client names none
	AutoCreate    bool // a Metadata request may create a topic
	TLS           bool
	MaxProduce    int64 // bytes of a request
	Idle          time.Duration
}

// Describe returns those of a broker's configs that have a true value here. The client reaches the broker at self.
func (b *Broker) Describe(self wire.Address) (all []Description) {
	put := func(name string, kind kmsg.ConfigType, value string) {
		d := Description{Name: name, Value: &value, ReadOnly: true, ConfigType: kind, Source: kmsg.ConfigSourceDefaultConfig}
		if name == "broker.id" || name == "node.id" || name == "broker.rack" || name == advertised {
			d.Source = kmsg.ConfigSourceStaticBrokerConfig
		}
		all = append(all, d)
	}
	for i := range settings {
		if s := &settings[i]; s.brokerName != "" {
			put(s.brokerName, s.syntax.kind, *s.defaultFor(b.defaultVoters()))
		}
	}
	for name, value := range map[string]int64{
		"broker.id":                            int64(b.Engine.Self().Id),
		"node.id":                              int64(b.Engine.Self().Id),
		"num.partitions":                       int64(b.NumPartitions),
		"default.replication.factor":           int64(replication.Shown(b.Engine, replication.DefaultFactor(b.Engine))),
		"log.retention.hours":                  -1,
		"offsets.retention.minutes":            cmp.Or(int64(b.Engine.Usage().ExpireGroups.Minutes()), math.MaxInt32),
		"offset.metadata.max.bytes":            engine.MaxOffsetMetadata,
		"group.initial.rebalance.delay.ms":     group.InitialDelay.Milliseconds(),
		"group.min.session.timeout.ms":         group.MinSession.Milliseconds(),
		"group.max.session.timeout.ms":         group.MaxSession.Milliseconds(),
		"group.consumer.session.timeout.ms":    b.Groups.Session().Milliseconds(),
		"group.consumer.heartbeat.interval.ms": b.Groups.Interval().Milliseconds(),
		"socket.request.max.bytes":             b.MaxProduce,
		"fetch.max.bytes":                      wire.MaxFetch,
	} {
		put(name, kmsg.ConfigTypeInt, fmt.Sprint(value))
	}
	put("connections.max.idle.ms", kmsg.ConfigTypeLong, fmt.Sprint(b.Idle.Milliseconds()))
	put("auto.create.topics.enable", kmsg.ConfigTypeBoolean, fmt.Sprint(b.AutoCreate))
	put("delete.topic.enable", kmsg.ConfigTypeBoolean, "true")
	put("group.coordinator.rebalance.protocols", kmsg.ConfigTypeList, "classic,consumer")
	put("group.consumer.assignors", kmsg.ConfigTypeList, "uniform,range")
	put("log.dirs", kmsg.ConfigTypeList, wire.LogDir)
	if rack := b.Engine.Self().Rack; rack != "" {
		put("broker.rack", kmsg.ConfigTypeString, rack)
	}
	protocol := "PLAINTEXT"
	if b.TLS {
		protocol = "SSL"
	}
	put(advertised, kmsg.ConfigTypeList, protocol+"://"+net.JoinHostPort(self.Host, fmt.Sprint(self.Port)))
	slices.SortFunc(all, func(a, b Description) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

// DescribeLogger returns the level of the server's only logger.
func (b *Broker) DescribeLogger(ctx context.Context) []Description {
	level := slog.LevelDebug
	for level < slog.LevelError && !b.Logger.Enabled(ctx, level) {
		level += slog.LevelInfo - slog.LevelDebug
	}
	return []Description{{
		Name:     "root",
		Value:    new(level.String()),
		ReadOnly: true,
		Source:   kmsg.ConfigSourceDynamicBrokerLoggerConfig,
	}}
}

// Explain adds the synonyms and the documentation of a config, if req asks for them.
func (b *Broker) Explain(d *Description, kind kmsg.ConfigResourceType, req *kmsg.DescribeConfigsRequest) {
	type synonym = kmsg.DescribeConfigsResponseResourceConfigConfigSynonym
	var s *setting
	if kind == kmsg.ConfigResourceTypeTopic {
		s = findSetting(d.Name)
	}
	if req.IncludeSynonyms && (s == nil || d.Source != kmsg.ConfigSourceDefaultConfig) {
		d.ConfigSynonyms = append(d.ConfigSynonyms, synonym{Name: d.Name, Value: d.Value, Source: d.Source})
	}
	if req.IncludeSynonyms && s != nil && s.brokerName != "" {
		value := &s.byDefault
		if s.name == MinInSync {
			value = s.defaultFor(b.defaultVoters())
		}
		d.ConfigSynonyms = append(d.ConfigSynonyms, synonym{
			Name:   s.brokerName,
			Value:  value,
			Source: kmsg.ConfigSourceDefaultConfig,
		})
	}
	if req.IncludeDocumentation && s != nil {
		d.Documentation = new(s.documentation())
	} else if req.IncludeDocumentation && kind == kmsg.ConfigResourceTypeBroker {
		d.Documentation = new(brokerNote(d.Name))
	}
}

func (b *Broker) defaultVoters() int {
	return replication.Voters(b.Engine, replication.DefaultFactor(b.Engine))
}

// brokerNote returns the documentation of a broker's config.
func brokerNote(name string) string {
	if i := slices.IndexFunc(settings, func(s setting) bool { return s.brokerName == name }); i >= 0 {
		return "the default of " + settings[i].name + ": " + settings[i].documentation()
	} else if name == advertised {
		return "the address at which clients reach this server: see --kafka-advertise"
	}
	return "it is fixed, or follows from the flags of tidemark serve"
}

// IsThrottle reports whether a change concerns one of Kafka's limits for moves.
func IsThrottle(ch Change) bool {
	switch ch.Name {
	case "leader.replication.throttled.rate",
		"follower.replication.throttled.rate",
		"replica.alter.log.dirs.io.max.bytes.per.second":
		return true
	}
	return false
}

// AlterThrottles only lets a client delete throttles, which are never set. kafka-reassign-partitions does that after each move.
func AlterThrottles(changes []Change) error {
	for _, ch := range changes {
		if !IsThrottle(ch) || ch.Op != kmsg.IncrementalAlterConfigOpDelete {
			return wire.Invalid(kerr.InvalidRequest,
				"the configs of a broker cannot be changed, and all moves share one limit: see tidemark rebalance --rate")
		}
	}
	return nil
}
