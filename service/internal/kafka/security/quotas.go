package security

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/kafka/wire"
	"github.com/tidemark/tidemark/service/reason"
)

// DescribeClientQuotas lists the limits in bytes a second. They hold for each caller, as the quotas of Kafka's default user do.
func (a *API) DescribeClientQuotas(_ context.Context, req *kmsg.DescribeClientQuotasRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.DescribeClientQuotasResponse)
	if err := checkFilters(req.Components); err != nil {
		resp.ErrorCode = a.caller.Code(err)
		resp.ErrorMessage = wire.Message(err)
		return resp
	}
	resp.Entries = []kmsg.DescribeClientQuotasResponseEntry{} // null is for errors
	matches := len(req.Components) > 0 || !req.Strict
	for _, filter := range req.Components {
		matches = matches && filter.EntityType == "user" && filter.MatchType != kmsg.QuotasMatchTypeExact
	}
	quotas := kmsg.DescribeClientQuotasResponseEntry{Entity: []kmsg.DescribeClientQuotasResponseEntryEntity{{Type: "user"}}}
	put := func(key string, perSecond int) {
		if perSecond > 0 {
			quotas.Values = append(quotas.Values, kmsg.DescribeClientQuotasResponseEntryValue{
				Key:   key,
				Value: float64(perSecond),
			})
		}
	}
	put("consumer_byte_rate", a.readRate.PerSecond())
	put("producer_byte_rate", a.appendRate.PerSecond())
	if matches && len(quotas.Values) > 0 {
		resp.Entries = append(resp.Entries, quotas)
	}
	return resp
}

func checkFilters(filters []kmsg.DescribeClientQuotasRequestComponent) error {
	seen := map[string]bool{}
	for _, f := range filters {
		switch kind := f.EntityType; {
		case kind == "" || seen[kind]:
			return wire.Invalid(kerr.InvalidRequest, "each filter of quotas needs an entity type of its own")
		case kind != "user" && kind != "client-id" && kind != "ip":
			return reason.New(reason.Unsupported, "got the entity type %.60q, want user, client-id or ip", kind)
		case f.MatchType < 0 || f.MatchType > kmsg.QuotasMatchTypeAny,
			(f.MatchType == kmsg.QuotasMatchTypeExact) != (f.Match != nil):
			return wire.Invalid(kerr.InvalidRequest,
				"a filter of quotas needs a known match type, and a name only for an exact match")
		}
		seen[f.EntityType] = true
	}
	if seen["ip"] && len(seen) > 1 {
		return wire.Invalid(kerr.InvalidRequest, "a filter of quotas by ip cannot have other entity types")
	}
	return nil
}

// AlterClientQuotas refuses each entry.
func (a *API) AlterClientQuotas(_ context.Context, req *kmsg.AlterClientQuotasRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.AlterClientQuotasResponse)
	err := wire.Invalid(kerr.InvalidRequest, "Tidemark's quotas are the flags --append-rate and --read-rate")
	for _, asked := range req.Entries {
		result := kmsg.AlterClientQuotasResponseEntry{ErrorCode: a.caller.Code(err), ErrorMessage: wire.Message(err)}
		for _, entity := range asked.Entity {
			result.Entity = append(result.Entity, kmsg.AlterClientQuotasResponseEntryEntity{Type: entity.Type, Name: entity.Name})
		}
		resp.Entries = append(resp.Entries, result)
	}
	return resp
}
