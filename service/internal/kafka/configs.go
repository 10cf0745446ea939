package kafka

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/service/engine"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// setting is one of Kafka's topic configs, as a view of a LogConfig.
type setting struct {
	name     string
	kind     kmsg.ConfigType
	standard string // the default
	get      func(*pb.LogConfig) string
	set      func(*pb.LogConfig, string) error // nil: it has only its default
	implied  []string                          // weaker than the default; accepted and ignored
}

var logSettings = []setting{
	{"cleanup.policy", kmsg.ConfigTypeList, "delete", getPolicy, setPolicy, nil},
	number("retention.ms", -1, func(c *pb.LogConfig) *uint64 { return &c.RetentionMs }),
	number("retention.bytes", -1, func(c *pb.LogConfig) *uint64 { return &c.RetentionBytes }),
	number("segment.bytes", 64<<20, func(c *pb.LogConfig) *uint32 { return &c.SegmentBytes }),
	number("max.message.bytes", engine.DefaultMaxRecord, func(c *pb.LogConfig) *uint32 { return &c.MaxRecordBytes }),
	number("delete.retention.ms", 24*3600*1000, func(c *pb.LogConfig) *uint64 { return &c.DeleteRetentionMs }),
	number("min.compaction.lag.ms", 0, func(c *pb.LogConfig) *uint64 { return &c.MinCompactionLagMs }),

	// Kafka Streams and many deployment tools spell these out.
	constant("compression.type", kmsg.ConfigTypeString, "producer"),
	constant("message.timestamp.type", kmsg.ConfigTypeString, "CreateTime"),
}

// settings returns the configs of a topic.
func (c *conn) settings() []setting {
	majority := c.majority()
	inSync := constant("min.insync.replicas", kmsg.ConfigTypeInt, fmt.Sprint(majority))
	for n := 1; n < majority; n++ {
		inSync.implied = append(inSync.implied, fmt.Sprint(n))
	}
	return append(slices.Clip(logSettings), inSync)
}

func constant(name string, kind kmsg.ConfigType, value string) setting {
	return setting{name: name, kind: kind, standard: value, get: func(*pb.LogConfig) string { return value }}
}

// number is a setting whose field is 0 for the default. In Kafka, 0 may mean "at once". The field
// then gets the value 1.
func number[T uint32 | uint64](name string, standard int64, field func(*pb.LogConfig) *T) setting {
	kind, highest := kmsg.ConfigTypeLong, int64(math.MaxInt64)
	if uint64(^T(0)) == math.MaxUint32 {
		kind, highest = kmsg.ConfigTypeInt, math.MaxInt32
	}
	get := func(c *pb.LogConfig) string { return fmt.Sprint(cmp.Or(int64(*field(c)), standard)) }
	return setting{name: name, kind: kind, standard: fmt.Sprint(standard), get: get, set: func(c *pb.LogConfig, text string) error {
		switch n, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64); {
		case err != nil || n < min(standard, 0) || n > highest:
			return fmt.Errorf("want a number from %d to %d", min(standard, 0), highest)
		case n == standard:
			*field(c) = 0
		default:
			*field(c) = T(max(n, 1))
		}
		return nil
	}}
}

func getPolicy(c *pb.LogConfig) string {
	switch {
	case !c.Compact:
		return "delete" // without limits it deletes nothing
	case c.Delete:
		return "compact,delete"
	}
	return "compact"
}

func setPolicy(c *pb.LogConfig, text string) error {
	c.Compact, c.Delete = false, false
	for _, word := range list(text) {
		switch word {
		case "compact":
			c.Compact = true
		case "delete":
			c.Delete = true
		default:
			return fmt.Errorf("want compact, delete, or both")
		}
	}
	return nil
}

func list(text string) []string {
	words := strings.Split(text, ",")
	for i := range words {
		words[i] = strings.TrimSpace(words[i])
	}
	return words
}

func (s setting) describe(c *pb.LogConfig) kmsg.DescribeConfigsResponseResourceConfig {
	d := kmsg.DescribeConfigsResponseResourceConfig{
		Name: s.name, Value: new(s.get(c)), ReadOnly: s.set == nil, ConfigType: s.kind, Source: kmsg.ConfigSourceDefaultConfig,
	}
	if *d.Value != s.standard {
		d.Source = kmsg.ConfigSourceDynamicTopicConfig
	}
	return d
}

type change = kmsg.IncrementalAlterConfigsRequestResourceConfig

// configure applies changes to config, and checks the result.
func (c *conn) configure(config *pb.LogConfig, changes []change) error {
	settings := c.settings()
	for _, ch := range changes {
		i := slices.IndexFunc(settings, func(s setting) bool { return s.name == ch.Name })
		if i < 0 {
			var known []string
			for _, s := range settings {
				known = append(known, s.name)
			}
			return invalid(kerr.InvalidConfig, "Tidemark has no config %.60q; it has %s", ch.Name, strings.Join(known, ", "))
		}
		if err := settings[i].apply(config, ch); err != nil {
			return invalid(kerr.InvalidConfig, "%s: %w", ch.Name, err)
		}
	}
	if !config.Compact && (config.RetentionMs != 0 || config.RetentionBytes != 0) {
		config.Delete = true // getPolicy has already reported "delete"
	}
	return as(kerr.InvalidConfig, engine.CheckConfig(config))
}

func (s setting) apply(c *pb.LogConfig, ch change) error {
	var value string
	switch isList := s.kind == kmsg.ConfigTypeList; {
	case ch.Op == kmsg.IncrementalAlterConfigOpDelete:
		value = s.standard
	case ch.Value == nil || len(*ch.Value) > 100:
		return fmt.Errorf("want a value of up to 100 bytes")
	case ch.Op == kmsg.IncrementalAlterConfigOpSet:
		value = *ch.Value
	case ch.Op == kmsg.IncrementalAlterConfigOpAppend && isList:
		value = s.get(c) + "," + *ch.Value
	case ch.Op == kmsg.IncrementalAlterConfigOpSubtract && isList:
		value = strings.Join(slices.DeleteFunc(list(s.get(c)), func(word string) bool { return slices.Contains(list(*ch.Value), word) }), ",")
	default:
		return fmt.Errorf("the operation %v does not apply to it", ch.Op)
	}
	var err error
	if s.set != nil {
		err = s.set(c, value)
	} else if value != s.standard && !slices.Contains(s.implied, value) {
		err = fmt.Errorf("it is always %s", s.standard)
	}
	if err != nil {
		return fmt.Errorf("got %q; %w", value, err)
	}
	return nil
}

func (c *conn) describeConfigs(_ context.Context, req *kmsg.DescribeConfigsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
	seen := map[string]bool{}
	for _, resource := range req.Resources {
		known, config, err := c.settingsOf(resource.ResourceType, resource.ResourceName)
		id := fmt.Sprint(resource.ResourceType, " ", resource.ResourceName)
		if seen[id] {
			continue
		}
		seen[id] = true
		result := kmsg.DescribeConfigsResponseResource{
			ResourceType: resource.ResourceType, ResourceName: resource.ResourceName, ErrorCode: c.code(err), ErrorMessage: message(err),
		}
		for _, s := range known {
			if len(resource.ConfigNames) == 0 || slices.Contains(resource.ConfigNames, s.name) {
				result.Configs = append(result.Configs, s.describe(config))
			}
		}
		resp.Resources = append(resp.Resources, result)
	}
	return resp
}

func (c *conn) settingsOf(kind kmsg.ConfigResourceType, name string) ([]setting, *pb.LogConfig, error) {
	switch kind {
	case kmsg.ConfigResourceTypeTopic:
		c.catchUp() // the client may have changed them on another broker
		log, err := c.visible(name)
		if err != nil {
			return nil, nil, err
		}
		return c.settings(), log.Config, nil
	case kmsg.ConfigResourceTypeBroker:
		if id := c.Engine.Self().Id; name != "" && name != fmt.Sprint(id) {
			return nil, nil, invalid(kerr.InvalidRequest, "the client has asked broker %d for the configs of broker %.60q", id, name)
		}
		return []setting{
			constant("auto.create.topics.enable", kmsg.ConfigTypeBoolean, fmt.Sprint(c.AutoCreate)),
			constant("delete.topic.enable", kmsg.ConfigTypeBoolean, "true"),
			constant("default.replication.factor", kmsg.ConfigTypeInt, fmt.Sprint(len(c.Engine.Members()))),
			constant("num.partitions", kmsg.ConfigTypeInt, "1"),
		}, nil, nil
	}
	return nil, nil, invalid(kerr.InvalidRequest, "only topics and brokers have configs, and the client has asked for %v", kind)
}

func (c *conn) alterConfigs(_ context.Context, req *kmsg.IncrementalAlterConfigsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
	c.altering.Lock()
	defer c.altering.Unlock()
	for _, resource := range req.Resources {
		config, err := c.planConfig(resource)
		if err == nil && !req.ValidateOnly {
			err = c.update(resource.ResourceName, config)
		}
		resp.Resources = append(resp.Resources, kmsg.IncrementalAlterConfigsResponseResource{
			ResourceType: resource.ResourceType, ResourceName: resource.ResourceName, ErrorCode: c.adminCode(err), ErrorMessage: message(err),
		})
	}
	return resp
}

func (c *conn) planConfig(resource kmsg.IncrementalAlterConfigsRequestResource) (*pb.LogConfig, error) {
	if resource.ResourceType != kmsg.ConfigResourceTypeTopic {
		return nil, invalid(kerr.InvalidRequest, "only the configs of topics can be changed; the server has flags instead")
	}
	log, err := c.topic(resource.ResourceName)
	if err != nil {
		return nil, err
	}
	config := proto.CloneOf(log.Config)
	return config, c.configure(config, resource.Configs)
}
