package kafka

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/service/engine"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/budget"
	"github.com/tidemark/tidemark/service/reason"
)

const maxValue = 32<<10 - 1 // bytes of a config

type description = kmsg.DescribeConfigsResponseResourceConfig

func resourceKey(kind kmsg.ConfigResourceType, name string) string {
	return fmt.Sprint(int8(kind), " ", name)
}

func (c *conn) describeConfigs(_ context.Context, req *kmsg.DescribeConfigsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
	unknownType := slices.ContainsFunc(req.Resources, func(r kmsg.DescribeConfigsRequestResource) bool { return r.ResourceType.String() == "UNKNOWN" })
	for _, r := range distinct(req.Resources, func(r kmsg.DescribeConfigsRequestResource) string { return resourceKey(r.ResourceType, r.ResourceName) }) {
		all, err := c.describeResource(r.ResourceType, r.ResourceName)
		if unknownType { // Kafka refuses the whole request
			all, err = nil, invalid(kerr.InvalidRequest, "the request has a resource of an unknown type")
		}
		if len(r.ConfigNames) > 0 {
			all = slices.Clone(slices.DeleteFunc(all, func(d description) bool { return !slices.Contains(r.ConfigNames, d.Name) }))
		}
		if short := c.bookConfigs(len(all)); short != nil {
			all, err = nil, short
		}
		for i := range all {
			c.explain(&all[i], r.ResourceType, req)
		}
		resp.Resources = append(resp.Resources, kmsg.DescribeConfigsResponseResource{
			ResourceType: r.ResourceType, ResourceName: r.ResourceName, ErrorCode: c.code(err), ErrorMessage: message(err), Configs: all,
		})
	}
	return resp
}

// bookConfigs books the memory for n configs of an answer. They take far more than the request that asks for them.
func (c *conn) bookConfigs(n int) error {
	const configCost = 160 // bytes
	size := int64(n) * configCost
	if size > 0 && c.out.Size()+size > smallAnswer {
		return c.out.Grow(size, budget.TwoThirds)
	}
	c.out.Add(size)
	return nil
}

func (c *conn) describeResource(kind kmsg.ConfigResourceType, name string) ([]description, error) {
	switch kind {
	case kmsg.ConfigResourceTypeTopic:
		c.catchUp() // the client may have changed them on another broker
		log, err := c.visible(name)
		if err != nil {
			return nil, err
		}
		return describeTopic(log.Config, c.votersOf(log.ReplicasOf(0))), nil
	case kmsg.ConfigResourceTypeBroker, kmsg.ConfigResourceTypeBrokerLogger:
		if id := c.Engine.Self().Id; name != "" && name != fmt.Sprint(id) {
			return nil, invalid(kerr.InvalidRequest, "the client has asked broker %d for the configs of broker %.60q", id, name)
		} else if kind == kmsg.ConfigResourceTypeBrokerLogger {
			return c.describeLogger(), nil
		}
		return c.describeBroker(), nil
	}
	return nil, invalid(kerr.InvalidRequest, "only topics and brokers have configs, and the client has asked for %v", kind)
}

// describeTopic describes a topic whose first partition has that many voters.
func describeTopic(config *pb.LogConfig, voters int) []description {
	set, all := configsOf(config), make([]description, 0, len(settings))
	for i := range settings {
		s := &settings[i]
		if value := set[s.name]; value != nil {
			all = append(all, description{Name: s.name, Value: value, ConfigType: s.syntax.kind, Source: kmsg.ConfigSourceDynamicTopicConfig})
		} else if !slices.Contains(unlisted, s.name) {
			all = append(all, description{Name: s.name, Value: s.defaultFor(voters), ConfigType: s.syntax.kind, Source: kmsg.ConfigSourceDefaultConfig})
		}
	}
	return all
}

// defaultFor returns the default of a topic config, for partitions with that many voters.
func (s *setting) defaultFor(voters int) *string {
	if s.name == minInSync {
		return new(fmt.Sprint(voters/2 + 1))
	}
	return &s.standard
}

// explain adds the synonyms and the documentation of a config, if req asks for them.
func (c *conn) explain(d *description, kind kmsg.ConfigResourceType, req *kmsg.DescribeConfigsRequest) {
	type synonym = kmsg.DescribeConfigsResponseResourceConfigConfigSynonym
	var s *setting
	if kind == kmsg.ConfigResourceTypeTopic {
		s = findSetting(d.Name)
	}
	if req.IncludeSynonyms && (s == nil || d.Source != kmsg.ConfigSourceDefaultConfig) {
		d.ConfigSynonyms = append(d.ConfigSynonyms, synonym{Name: d.Name, Value: d.Value, Source: d.Source})
	}
	if req.IncludeSynonyms && s != nil && s.broker != "" {
		value := &s.standard
		if s.name == minInSync {
			value = s.defaultFor(c.voting(c.defaultFactor()))
		}
		d.ConfigSynonyms = append(d.ConfigSynonyms, synonym{Name: s.broker, Value: value, Source: kmsg.ConfigSourceDefaultConfig})
	}
	if req.IncludeDocumentation && s != nil {
		d.Documentation = new(s.documentation())
	} else if req.IncludeDocumentation && kind == kmsg.ConfigResourceTypeBroker {
		d.Documentation = new(brokerNote(d.Name))
	}
}

func (s *setting) documentation() string {
	if s.effect.set == nil {
		return "no effect: " + s.note
	}
	return s.note
}

// configure replaces the topic configs in config by those of set. An unchanged config has its pointer from old.
// voters has the number of voters for each partition.
func configure(config *pb.LogConfig, old, set map[string]*string, voters ...int) error {
	for _, name := range slices.Sorted(maps.Keys(set)) {
		s, text := findSetting(name), set[name]
		switch {
		case s == nil:
			return invalid(kerr.InvalidConfig, "Kafka 4.4 has no topic config %.60q", name)
		case text == nil || len(*text) > maxValue:
			return invalid(kerr.InvalidConfig, "%s: want a value of up to %d bytes", name, maxValue)
		case text == old[name]:
			continue
		}
		value, err := s.syntax.parse(strings.TrimSpace(*text))
		if err == nil && name == minInSync {
			err = checkCopies(value, voters...)
		}
		if set[name] = &value; err != nil {
			return invalid(kerr.InvalidConfig, "%s: got %.100q; %v", name, *text, err)
		}
	}
	replaceConfigs(config, old, set)
	return as(kerr.InvalidConfig, engine.CheckConfig(config))
}

// alter changes the configs of a topic. edit gets those that are set.
func (c *conn) alter(kind kmsg.ConfigResourceType, name string, validateOnly bool, edit func(set map[string]*string) error) error {
	if kind != kmsg.ConfigResourceTypeTopic {
		return invalid(kerr.InvalidRequest, "only the configs of topics can be changed: set it on each topic, or see the flags of tidemark serve")
	}
	defer c.lockTopic(name)()
	log, err := c.topic(name)
	switch set := map[string]*string{}; { // Kafka checks the changes, the name, the values, and then the topic
	case name == "":
		return cmp.Or(edit(set), invalid(kerr.InvalidRequest, "the topic has no name"))
	case reason.Of(err) == reason.NoSuchLog:
		return cmp.Or(edit(set), configure(&pb.LogConfig{Partitions: 1}, nil, set), err)
	case err != nil:
		return cmp.Or(edit(set), err)
	}
	config, old := proto.CloneOf(log.Config), configsOf(log.Config)
	set := maps.Clone(old)
	var voters []int
	for _, r := range log.Replicas() {
		voters = append(voters, c.votersOf(r))
	}
	if err = edit(set); err == nil {
		err = configure(config, old, set, voters...)
	}
	if err != nil || validateOnly || proto.Equal(config, log.Config) { // MirrorMaker sends the same configs again and again
		return err
	}
	return c.update(name, config, nil)
}

// alterConfigs replaces all configs of each topic.
func (c *conn) alterConfigs(_ context.Context, req *kmsg.AlterConfigsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.AlterConfigsResponse)
	for r, err := range once(req.Resources, func(r kmsg.AlterConfigsRequestResource) string { return resourceKey(r.ResourceType, r.ResourceName) }) {
		if err == nil {
			err = c.alter(r.ResourceType, r.ResourceName, req.ValidateOnly, func(set map[string]*string) error {
				clear(set)
				for config, repeated := range once(r.Configs, func(c kmsg.AlterConfigsRequestResourceConfig) string { return c.Name }) {
					if set[config.Name] = config.Value; repeated != nil || config.Value == nil {
						return cmp.Or(repeated, invalid(kerr.InvalidRequest, "%.60q: want a value", config.Name))
					}
				}
				return nil
			})
		}
		resp.Resources = append(resp.Resources, kmsg.AlterConfigsResponseResource{
			ResourceType: r.ResourceType, ResourceName: r.ResourceName, ErrorCode: c.adminCode(err), ErrorMessage: message(err),
		})
	}
	return resp
}

func (c *conn) incrementalAlterConfigs(_ context.Context, req *kmsg.IncrementalAlterConfigsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
	for r, err := range once(req.Resources, func(r kmsg.IncrementalAlterConfigsRequestResource) string {
		return resourceKey(r.ResourceType, r.ResourceName)
	}) {
		if err == nil && r.ResourceType == kmsg.ConfigResourceTypeBroker && slices.ContainsFunc(r.Configs, isThrottle) {
			err = alterThrottles(r.Configs)
		} else if err == nil {
			err = c.alter(r.ResourceType, r.ResourceName, req.ValidateOnly, func(set map[string]*string) (err error) {
				for ch, repeated := range once(r.Configs, func(ch change) string { return ch.Name }) {
					if repeated != nil || ch.Value == nil && ch.Op != kmsg.IncrementalAlterConfigOpDelete { // Kafka checks these first
						return cmp.Or(repeated, invalid(kerr.InvalidRequest, "%.60q: want a value", ch.Name))
					}
					err = cmp.Or(err, apply(set, ch))
				}
				return err
			})
		}
		resp.Resources = append(resp.Resources, kmsg.IncrementalAlterConfigsResponseResource{
			ResourceType: r.ResourceType, ResourceName: r.ResourceName, ErrorCode: c.adminCode(err), ErrorMessage: message(err),
		})
	}
	return resp
}

type change = kmsg.IncrementalAlterConfigsRequestResourceConfig

// apply applies a change to the configs that are set. It leaves the check of the result to configure.
func apply(set map[string]*string, ch change) error {
	s := findSetting(ch.Name)
	switch {
	case ch.Op == kmsg.IncrementalAlterConfigOpDelete: // also of a config that only another version of Kafka has
		delete(set, ch.Name)
	case ch.Op < 0 || ch.Op > kmsg.IncrementalAlterConfigOpSubtract:
		return invalid(kerr.InvalidRequest, "%.60q: got the operation %d, want 0 to 3", ch.Name, ch.Op)
	case ch.Op == kmsg.IncrementalAlterConfigOpSet || len(*ch.Value) > maxValue:
		set[ch.Name] = ch.Value
	case s == nil || s.syntax.kind != kmsg.ConfigTypeList:
		return invalid(kerr.InvalidConfig, "%.60q is no list, so the operation %v does not apply to it", ch.Name, ch.Op)
	default:
		words, given := list(*cmp.Or(set[ch.Name], &s.standard)), list(*ch.Value)
		if ch.Op == kmsg.IncrementalAlterConfigOpAppend {
			words = append(words, given...)
		} else {
			slices.Sort(given)
			words = slices.DeleteFunc(words, func(word string) bool { _, found := slices.BinarySearch(given, word); return found })
		}
		set[ch.Name] = new(strings.Join(words, ","))
	}
	return nil
}
