package kafka

import (
	"cmp"
	"fmt"
	"log/slog"
	"math"
	"net"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/engine"
	"github.com/tidemark/tidemark/service/internal/group"
)

const advertised = "advertised.listeners"

// describeBroker returns those of a broker's configs that have a true value here.
func (c *conn) describeBroker() (all []description) {
	put := func(name string, kind kmsg.ConfigType, value string) {
		d := description{Name: name, Value: &value, ReadOnly: true, ConfigType: kind, Source: kmsg.ConfigSourceDefaultConfig}
		if name == "broker.id" || name == "node.id" || name == "broker.rack" || name == advertised {
			d.Source = kmsg.ConfigSourceStaticBrokerConfig
		}
		all = append(all, d)
	}
	for i := range settings {
		if s := &settings[i]; s.broker != "" {
			put(s.broker, s.syntax.kind, *s.defaultFor(c.voting(c.defaultFactor())))
		}
	}
	for name, value := range map[string]int64{
		"broker.id":                        int64(c.Engine.Self().Id),
		"node.id":                          int64(c.Engine.Self().Id),
		"num.partitions":                   int64(c.NumPartitions),
		"default.replication.factor":       int64(c.shown(c.defaultFactor())),
		"log.retention.hours":              -1,
		"offsets.retention.minutes":        cmp.Or(int64(c.Engine.Usage().ExpireGroups.Minutes()), math.MaxInt32),
		"offset.metadata.max.bytes":        engine.MaxOffsetMetadata,
		"group.initial.rebalance.delay.ms": group.InitialDelay.Milliseconds(),
		"group.min.session.timeout.ms":     group.MinSession.Milliseconds(),
		"group.max.session.timeout.ms":     group.MaxSession.Milliseconds(),
		"socket.request.max.bytes":         min(maxProduce, c.Requests.Limit/2),
		"fetch.max.bytes":                  largestAnswer,
	} {
		put(name, kmsg.ConfigTypeInt, fmt.Sprint(value))
	}
	put("connections.max.idle.ms", kmsg.ConfigTypeLong, fmt.Sprint(c.Idle.Milliseconds()))
	put("auto.create.topics.enable", kmsg.ConfigTypeBoolean, fmt.Sprint(c.AutoCreate))
	put("delete.topic.enable", kmsg.ConfigTypeBoolean, "true")
	put("group.coordinator.rebalance.protocols", kmsg.ConfigTypeList, "classic")
	put("log.dirs", kmsg.ConfigTypeList, logDir)
	if rack := c.Engine.Self().Rack; rack != "" {
		put("broker.rack", kmsg.ConfigTypeString, rack)
	}
	protocol := "PLAINTEXT"
	if c.tls != nil {
		protocol = "SSL"
	}
	put(advertised, kmsg.ConfigTypeList, protocol+"://"+net.JoinHostPort(c.self.Host, fmt.Sprint(c.self.Port)))
	slices.SortFunc(all, func(a, b description) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

// brokerNote returns the documentation of a broker's config.
func brokerNote(name string) string {
	if i := slices.IndexFunc(settings, func(s setting) bool { return s.broker == name }); i >= 0 {
		return "the default of " + settings[i].name + ": " + settings[i].documentation()
	} else if name == advertised {
		return "the address at which clients reach this server: see --kafka-advertise"
	}
	return "it is fixed, or follows from the flags of tidemark serve"
}

// isThrottle reports whether a change concerns one of Kafka's limits for moves.
func isThrottle(ch change) bool {
	return slices.Contains([]string{"leader.replication.throttled.rate", "follower.replication.throttled.rate", "replica.alter.log.dirs.io.max.bytes.per.second"}, ch.Name)
}

// alterThrottles only lets a client delete throttles, which are never set. kafka-reassign-partitions does that after each move.
func alterThrottles(changes []change) error {
	if slices.ContainsFunc(changes, func(ch change) bool { return !isThrottle(ch) || ch.Op != kmsg.IncrementalAlterConfigOpDelete }) {
		return invalid(kerr.InvalidRequest, "the configs of a broker cannot be changed, and all moves share one limit: see tidemark rebalance --rate")
	}
	return nil
}

// describeLogger returns the level of the server's only logger.
func (c *conn) describeLogger() []description {
	level := slog.LevelDebug
	for level < slog.LevelError && !c.Logger.Enabled(c.ctx, level) {
		level += slog.LevelInfo - slog.LevelDebug
	}
	return []description{{Name: "root", Value: new(level.String()), ReadOnly: true, Source: kmsg.ConfigSourceDynamicBrokerLoggerConfig}}
}
