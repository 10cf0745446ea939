package settings

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
	"github.com/tidemark/tidemark/service/reason"
)

const maxValue = 32<<10 - 1 // bytes of a config

// Description is a config in an answer.
type Description = kmsg.DescribeConfigsResponseResourceConfig

// Change is a change of one config.
type Change = kmsg.IncrementalAlterConfigsRequestResourceConfig

// Of returns the topic configs that are set in c. A stored value counts while it agrees with the
// fields. Another protocol may have changed those, or may have stored any text.
func Of(c *pb.LogConfig) map[string]*string {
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
			if value == "" {
				delete(stored, s.name)
			} else {
				stored[s.name] = &value
			}
		}
	}
	return stored
}

// DescribeTopic describes a topic whose first partition has that many voters.
func DescribeTopic(config *pb.LogConfig, voters int) []Description {
	set := Of(config)
	all := make([]Description, 0, len(settings))
	for i := range settings {
		s := &settings[i]
		d := Description{Name: s.name, Value: set[s.name], ConfigType: s.syntax.kind, Source: kmsg.ConfigSourceDynamicTopicConfig}
		if d.Value == nil {
			if slices.Contains(unlisted, s.name) {
				continue
			}
			d.Value = s.defaultFor(voters)
			d.Source = kmsg.ConfigSourceDefaultConfig
		}
		all = append(all, d)
	}
	return all
}

// Apply applies a change to the configs that are set. It leaves the check of the result to Configure.
func Apply(set map[string]*string, ch Change) error {
	s := findSetting(ch.Name)
	switch {
	case ch.Op == kmsg.IncrementalAlterConfigOpDelete: // also of a config that only another version of Kafka has
		delete(set, ch.Name)
	case ch.Op < 0 || ch.Op > kmsg.IncrementalAlterConfigOpSubtract:
		return wire.Invalid(kerr.InvalidRequest, "%.60q: got the operation %d, want 0 to 3", ch.Name, ch.Op)
	case ch.Op == kmsg.IncrementalAlterConfigOpSet || len(*ch.Value) > maxValue:
		set[ch.Name] = ch.Value
	case s == nil || s.syntax.kind != kmsg.ConfigTypeList:
		return wire.Invalid(kerr.InvalidConfig, "%.60q is no list, so the operation %v does not apply to it", ch.Name, ch.Op)
	default:
		words := list(*cmp.Or(set[ch.Name], &s.byDefault))
		given := list(*ch.Value)
		if ch.Op == kmsg.IncrementalAlterConfigOpAppend {
			words = append(words, given...)
		} else {
			slices.Sort(given)
			words = slices.DeleteFunc(words, func(word string) bool {
				_, found := slices.BinarySearch(given, word)
				return found
			})
		}
		set[ch.Name] = new(strings.Join(words, ","))
	}
	return nil
}

// Configure replaces the topic configs in config by those of set. An unchanged config has its pointer from old.
// voters has the number of voters for each partition.
func Configure(config *pb.LogConfig, old, set map[string]*string, voters ...int) error {
	for _, name := range slices.Sorted(maps.Keys(set)) {
		s := findSetting(name)
		text := set[name]
		switch {
		case s == nil:
			return wire.Invalid(kerr.InvalidConfig, "Kafka 4.4 has no topic config %.60q", name)
		case text == nil || len(*text) > maxValue:
			return wire.Invalid(kerr.InvalidConfig, "%s: want a value of up to %d bytes", name, maxValue)
		case text == old[name]:
			continue
		}
		value, err := s.syntax.parse(strings.TrimSpace(*text))
		if err == nil && name == MinInSync {
			err = CheckMinInSync(value, voters...)
		}
		set[name] = &value
		if err != nil {
			return wire.Invalid(kerr.InvalidConfig, "%s: got %.100q; %v", name, *text, err)
		}
	}
	replaceConfigs(config, old, set)
	return wire.As(kerr.InvalidConfig, engine.CheckConfig(config))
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
		c.RetentionMs = 0
		c.RetentionBytes = 0
	} else if !c.Compact && (c.RetentionMs != 0 || c.RetentionBytes != 0) {
		c.Delete = true
	}
	c.KafkaConfigs = map[string]string{}
	for name, value := range next {
		c.KafkaConfigs[name] = *value
	}
}

// MayExceedMajority reports false for the values of min.insync.replicas that any majority meets.
func MayExceedMajority(value string) bool { return value != "" && value != "1" && value != "2" }

// CheckMinInSync refuses a value of min.insync.replicas that asks for more than a majority in some partition.
// As in Kafka, a value above the number of replicas means all of them.
func CheckMinInSync(value string, voters ...int) error {
	n, _ := strconv.Atoi(value)
	for _, all := range voters {
		if majority := all/2 + 1; min(n, all) > majority {
			return reason.New(reason.Unsupported,
				"%s is %d, but an append waits only for a majority, %d of %d replicas", MinInSync, n, majority, all)
		}
	}
	return nil
}
