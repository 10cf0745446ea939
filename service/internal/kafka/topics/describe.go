package topics

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/budget"
	"github.com/tidemark/tidemark/service/internal/kafka/replication"
	"github.com/tidemark/tidemark/service/internal/kafka/settings"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
)

// DescribeConfigs describes the configs of topics, of this broker, and of its logger.
func (a *API) DescribeConfigs(ctx context.Context, req *kmsg.DescribeConfigsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
	unknownType := slices.ContainsFunc(req.Resources, func(r kmsg.DescribeConfigsRequestResource) bool {
		return r.ResourceType.String() == "UNKNOWN"
	})
	key := func(r kmsg.DescribeConfigsRequestResource) string { return resourceKey(r.ResourceType, r.ResourceName) }
	for _, r := range wire.Distinct(req.Resources, key) {
		all, err := a.describeResource(ctx, r.ResourceType, r.ResourceName)
		if unknownType { // Kafka refuses the whole request
			all = nil
			err = wire.Invalid(kerr.InvalidRequest, "the request has a resource of an unknown type")
		}
		if len(r.ConfigNames) > 0 {
			all = slices.DeleteFunc(all, func(d settings.Description) bool { return !slices.Contains(r.ConfigNames, d.Name) })
			all = slices.Clone(all) // the answer must keep only the memory that it books
		}
		if noMemory := a.bookConfigs(len(all)); noMemory != nil {
			all = nil
			err = noMemory
		}
		for i := range all {
			a.Broker.Explain(&all[i], r.ResourceType, req)
		}
		resp.Resources = append(resp.Resources, kmsg.DescribeConfigsResponseResource{
			ResourceType: r.ResourceType,
			ResourceName: r.ResourceName,
			ErrorCode:    a.caller.Code(err),
			ErrorMessage: wire.Message(err),
			Configs:      all,
		})
	}
	return resp
}

func resourceKey(kind kmsg.ConfigResourceType, name string) string {
	return fmt.Sprint(int8(kind), " ", name)
}

func (a *API) describeResource(ctx context.Context, kind kmsg.ConfigResourceType, name string) ([]settings.Description, error) {
	switch kind {
	case kmsg.ConfigResourceTypeTopic:
		a.logs.CatchUp() // the client may have changed them on another broker
		log, err := a.logs.Visible(name)
		if err != nil {
			return nil, err
		}
		return settings.DescribeTopic(log.Config, replication.VotersOf(a.Engine, log.ReplicasOf(0))), nil
	case kmsg.ConfigResourceTypeBroker, kmsg.ConfigResourceTypeBrokerLogger:
		if id := a.Engine.Self().Id; name != "" && name != fmt.Sprint(id) {
			return nil, wire.Invalid(kerr.InvalidRequest,
				"the client has asked broker %d for the configs of broker %.60q", id, name)
		} else if kind == kmsg.ConfigResourceTypeBrokerLogger {
			return a.Broker.DescribeLogger(ctx), nil
		}
		return a.Broker.Describe(a.self), nil
	}
	return nil, wire.Invalid(kerr.InvalidRequest, "only topics and brokers have configs, and the client has asked for %v", kind)
}

// bookConfigs books the memory for n configs of an answer. They take far more than the request that asks for them.
func (a *API) bookConfigs(n int) error {
	const configCost = 160 // bytes
	size := int64(n) * configCost
	if size > 0 && a.caller.Answer.Size()+size > wire.SmallAnswer {
		return a.caller.Answer.Grow(size, budget.TwoThirds)
	}
	a.caller.Answer.Add(size)
	return nil
}
