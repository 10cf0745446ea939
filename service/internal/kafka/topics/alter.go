package topics

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/kafka/replication"
	"github.com/tidemark/tidemark/service/internal/kafka/settings"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
	"github.com/tidemark/tidemark/service/reason"
)

// alteration is a change of the configs of one resource.
type alteration struct {
	kind         kmsg.ConfigResourceType
	name         string
	validateOnly bool
	edit         func(set map[string]*string) error // changes the configs that are set
}

// AlterConfigs replaces all configs of each topic.
func (a *API) AlterConfigs(ctx context.Context, req *kmsg.AlterConfigsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.AlterConfigsResponse)
	key := func(r kmsg.AlterConfigsRequestResource) string { return resourceKey(r.ResourceType, r.ResourceName) }
	for r, err := range wire.Once(req.Resources, key) {
		if err == nil {
			edit := func(set map[string]*string) error { return replaceAll(set, r.Configs) }
			err = a.alter(ctx, alteration{kind: r.ResourceType, name: r.ResourceName, validateOnly: req.ValidateOnly, edit: edit})
		}
		resp.Resources = append(resp.Resources, kmsg.AlterConfigsResponseResource{
			ResourceType: r.ResourceType,
			ResourceName: r.ResourceName,
			ErrorCode:    a.caller.AdminCode(err),
			ErrorMessage: wire.Message(err),
		})
	}
	return resp
}

func replaceAll(set map[string]*string, configs []kmsg.AlterConfigsRequestResourceConfig) error {
	clear(set)
	for config, repeated := range wire.Once(configs, func(c kmsg.AlterConfigsRequestResourceConfig) string { return c.Name }) {
		if repeated != nil {
			return repeated
		}
		if config.Value == nil {
			return noValue(config.Name)
		}
		set[config.Name] = config.Value
	}
	return nil
}

// IncrementalAlterConfigs changes only the configs that req names.
func (a *API) IncrementalAlterConfigs(ctx context.Context, req *kmsg.IncrementalAlterConfigsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
	key := func(r kmsg.IncrementalAlterConfigsRequestResource) string {
		return resourceKey(r.ResourceType, r.ResourceName)
	}
	for r, err := range wire.Once(req.Resources, key) {
		if err == nil && r.ResourceType == kmsg.ConfigResourceTypeBroker && slices.ContainsFunc(r.Configs, settings.IsThrottle) {
			err = settings.AlterThrottles(r.Configs)
		} else if err == nil {
			edit := func(set map[string]*string) error { return applyAll(set, r.Configs) }
			err = a.alter(ctx, alteration{kind: r.ResourceType, name: r.ResourceName, validateOnly: req.ValidateOnly, edit: edit})
		}
		resp.Resources = append(resp.Resources, kmsg.IncrementalAlterConfigsResponseResource{
			ResourceType: r.ResourceType,
			ResourceName: r.ResourceName,
			ErrorCode:    a.caller.AdminCode(err),
			ErrorMessage: wire.Message(err),
		})
	}
	return resp
}

// applyAll reports a repeated name or a missing value before any other mistake, as Kafka does.
func applyAll(set map[string]*string, changes []settings.Change) error {
	var first error
	for ch, repeated := range wire.Once(changes, func(ch settings.Change) string { return ch.Name }) {
		if repeated != nil {
			return repeated
		}
		if ch.Value == nil && ch.Op != kmsg.IncrementalAlterConfigOpDelete {
			return noValue(ch.Name)
		}
		err := settings.Apply(set, ch)
		first = cmp.Or(first, err)
	}
	return first
}

func noValue(name string) error {
	return wire.Invalid(kerr.InvalidRequest, "%.60q: want a value", name)
}

func (a *API) alter(ctx context.Context, asked alteration) error {
	if asked.kind != kmsg.ConfigResourceTypeTopic {
		return wire.Invalid(kerr.InvalidRequest,
			"only the configs of topics can be changed: set it on each topic, or see the flags of tidemark serve")
	}
	unlock := a.lockTopic(asked.name)
	defer unlock()
	log, err := a.logs.ToChange(asked.name)
	if err != nil || asked.name == "" {
		return firstMistake(asked, err)
	}
	config := proto.CloneOf(log.Config)
	old := settings.Of(log.Config)
	set := maps.Clone(old)
	var voters []int
	for _, r := range log.Replicas() {
		voters = append(voters, replication.VotersOf(a.Engine, r))
	}
	if err := asked.edit(set); err != nil {
		return err
	}
	if err := settings.Configure(config, old, set, voters...); err != nil {
		return err
	}
	if asked.validateOnly || proto.Equal(config, log.Config) { // MirrorMaker sends the same configs again and again
		return nil
	}
	return a.update(ctx, asked.name, config, nil)
}

// firstMistake returns the error for an alteration whose lookup has failed. Kafka checks the changes, the name,
// the values, and only then the topic.
func firstMistake(asked alteration, lookupErr error) error {
	set := map[string]*string{}
	if err := asked.edit(set); err != nil {
		return err
	}
	if asked.name == "" {
		return wire.Invalid(kerr.InvalidRequest, "the topic has no name")
	}
	if reason.Of(lookupErr) == reason.NoSuchLog {
		if err := settings.Configure(&pb.LogConfig{Partitions: 1}, nil, set); err != nil {
			return err
		}
	}
	return lookupErr
}
