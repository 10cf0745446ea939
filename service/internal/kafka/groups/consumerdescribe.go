package groups

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/group"
	"github.com/tidemark/tidemark/service/internal/group/assign"
	"github.com/tidemark/tidemark/service/internal/group/modern"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
	"github.com/tidemark/tidemark/service/internal/outline"
	"github.com/tidemark/tidemark/service/reason"
)

// ConsumerDescribe is Describe for modern groups. For any other group it answers GROUP_ID_NOT_FOUND, and clients then call Describe.
func (a *API) ConsumerDescribe(ctx context.Context, req *kmsg.ConsumerGroupDescribeRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.ConsumerGroupDescribeResponse)
	noMemory := a.caller.Answer.Wait(ctx)
	for _, name := range wire.Distinct(req.Groups, wire.Itself) {
		g := kmsg.NewConsumerGroupDescribeResponseGroup()
		g.Group = name
		err := cmp.Or(a.caller.AllowGroup(name), noMemory)
		if err == nil {
			err = a.describeModern(&g)
		}
		g.ErrorCode = a.groupCode(err)
		g.ErrorMessage = wire.Message(err)
		if err == nil && req.IncludeAuthorizedOperations {
			g.AuthorizedOperations = groupOperations
		}
		resp.Groups = append(resp.Groups, g)
	}
	return resp
}

func (a *API) describeModern(g *kmsg.ConsumerGroupDescribeResponseGroup) error {
	v, err := a.Coordinator.View(g.Group)
	if reason.Of(err) == reason.NoSuchGroup || err == nil && v.Modern == nil {
		return kerr.GroupIDNotFound
	} else if err != nil {
		return err
	}
	d, logs := v.Modern, engine.Outline(a.Engine)
	isHidden := func(log string) bool { return !a.caller.Sees(log) }
	g.State = d.State
	g.Epoch = d.Epoch
	g.AssignmentEpoch = d.TargetEpoch
	g.AssignorName = d.Assignor
	for _, m := range d.Members {
		who, subscription := m.Profile.Member, m.Profile.Subscription
		described := kmsg.ConsumerGroupDescribeResponseGroupMember{
			MemberID:             who.GetId(),
			InstanceID:           group.Nullable(who.GetInstanceId()),
			RackID:               group.Nullable(subscription.GetRack()),
			MemberEpoch:          m.Epoch,
			ClientID:             who.GetClientId(),
			ClientHost:           who.GetHost(),
			SubscribedTopics:     slices.DeleteFunc(slices.Clone(subscription.GetLogs()), isHidden),
			SubscribedTopicRegex: new(subscription.GetPattern()),
			Assignment:           a.visible(m.Assigned.With(m.Revoking), logs),
			TargetAssignment:     a.visible(m.Target, logs),
			MemberType:           modernMember,
		}
		if modern.IsClassic(m.Profile) {
			described.MemberType = classicMember
		}
		g.Members = append(g.Members, described)
	}
	return nil
}

// The values of MemberType.
const (
	classicMember = 0
	modernMember  = 1
)

// visible leaves out deleted logs, and those to which the caller has no right.
func (a *API) visible(partitions assign.Partitions, logs *outline.Logs) (described kmsg.Assignment) {
	for id, indexes := range partitions.ByLog() {
		if name := logs.ByID(id).Name; name != "" && a.caller.Sees(name) {
			topic := kmsg.AssignmentTopicPartition{TopicID: id, Topic: name, Partitions: indexes}
			described.TopicPartitions = append(described.TopicPartitions, topic)
		}
	}
	return described
}
