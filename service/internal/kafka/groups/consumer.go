package groups

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/group"
	"github.com/tidemark/tidemark/service/internal/group/assign"
	"github.com/tidemark/tidemark/service/internal/group/modern"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
)

// unchanged is the rebalance timeout of a heartbeat that has none.
const unchanged = -1

// ConsumerHeartbeat is the one request of a member with group.protocol=consumer (KIP-848). It joins, keeps the
// session, reports the member's partitions, gets new ones, and leaves.
func (a *API) ConsumerHeartbeat(ctx context.Context, req *kmsg.ConsumerGroupHeartbeatRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.ConsumerGroupHeartbeatResponse)
	if err := a.consumerHeartbeat(ctx, req, resp); err != nil {
		resp.ErrorCode = a.heartbeatCode(req.Group, err)
		resp.ErrorMessage = wire.Message(err)
	}
	return resp
}

func (a *API) consumerHeartbeat(ctx context.Context, req *kmsg.ConsumerGroupHeartbeatRequest, resp *kmsg.ConsumerGroupHeartbeatResponse) error {
	if err := a.caller.AllowGroup(req.Group); err != nil {
		return err
	}
	if err := checkHeartbeat(req); err != nil {
		return err
	}
	h := a.heartbeatOf(req)
	answer, err := a.Coordinator.ConsumerHeartbeat(ctx, req.Group, h)
	if err != nil {
		return err
	}
	resp.MemberID = &h.Member.Id
	resp.MemberEpoch = answer.Epoch
	if h.Epoch >= modern.Joining {
		resp.HeartbeatIntervalMillis = int32(a.Coordinator.IntervalAfter(answer).Milliseconds())
	}
	if answer.Tells {
		resp.Assignment = new(kmsg.ConsumerGroupHeartbeatResponseAssignment)
		for log, partitions := range answer.Assigned.ByLog() {
			topic := kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic{TopicID: log, Partitions: partitions}
			resp.Assignment.Topics = append(resp.Assignment.Topics, topic)
		}
	}
	return nil
}

// heartbeatCode is groupCode. It also logs the refusals of the group's rules that need a person, since some clients hide them.
func (a *API) heartbeatCode(name string, err error) int16 {
	switch refusal, _ := errors.AsType[*kerr.Error](err); refusal {
	case kerr.UnreleasedInstanceID, kerr.GroupIDNotFound, kerr.InvalidRequest:
		return a.caller.Code(wire.Invalid(refusal, "group %q: %v", name, err))
	}
	return a.groupCode(err)
}

// checkHeartbeat refuses a request that no group could accept.
func checkHeartbeat(req *kmsg.ConsumerGroupHeartbeatRequest) error {
	if mistake := mistakeIn(req); mistake != "" {
		return wire.Invalid(kerr.InvalidRequest, "group %q: the heartbeat %s", req.Group, mistake)
	}
	if name := req.ServerAssignor; name != nil && assign.ByName(*name) == nil {
		return wire.Invalid(kerr.UnsupportedAssignor, "group %q: group.remote.assignor is %.60q, want uniform or range", req.Group, *name)
	}
	if err := modern.CheckPattern(wire.TextOf(req.SubscribedTopicRegex)); err != nil {
		return wire.Invalid(kerr.InvalidRegularExpression, "group %q: the pattern of the subscription: %.300v", req.Group, err)
	}
	return nil
}

func mistakeIn(req *kmsg.ConsumerGroupHeartbeatRequest) string {
	const wantName = ": want 1 to 255 bytes of UTF-8 that are not all blank"
	isBad := func(name *string) bool {
		return name != nil && (!group.IsName(*name) || strings.TrimSpace(*name) == "")
	}
	joins := req.MemberEpoch == modern.Joining
	asksForID := joins && req.Version == 0 && req.MemberID == ""
	switch {
	case !asksForID && isBad(&req.MemberID):
		return "has a bad member id" + wantName
	case isBad(req.InstanceID):
		return "has a bad instance id" + wantName
	case isBad(req.RackID):
		return "has a bad rack" + wantName
	case req.MemberEpoch < modern.Away:
		return "has an epoch below -2"
	case req.RebalanceTimeoutMillis < unchanged:
		return "has a negative rebalance timeout"
	case joins && req.RebalanceTimeoutMillis == unchanged:
		return "joins without a rebalance timeout"
	case joins && (req.Topics == nil || len(req.Topics) > 0):
		return "joins, so it must report an empty list of partitions"
	case joins && req.SubscribedTopicNames == nil && req.SubscribedTopicRegex == nil:
		return "joins without a subscription"
	}
	return ""
}

// heartbeatOf translates a valid request. In version 0, it gives a new member its id.
func (a *API) heartbeatOf(req *kmsg.ConsumerGroupHeartbeatRequest) *modern.Heartbeat {
	client := a.client()
	h := &modern.Heartbeat{
		Member:    client.Member(req.MemberID, wire.TextOf(req.InstanceID)),
		Principal: client.Principal,
		Epoch:     req.MemberEpoch,
		Report:    reportOf(req.Topics),
		Pattern:   req.SubscribedTopicRegex,
		Assignor:  req.ServerAssignor,
		Rack:      req.RackID,
	}
	if h.Member.Id == "" {
		h.Member.Id = rand.Text()
	}
	if req.RebalanceTimeoutMillis != unchanged {
		h.RebalanceTimeoutMs = new(min(req.RebalanceTimeoutMillis, int32(group.MaxRebalance.Milliseconds())))
	}
	if req.SubscribedTopicNames != nil {
		h.Logs = []string{}
		for _, name := range req.SubscribedTopicNames {
			h.Denied = cmp.Or(h.Denied, a.caller.Allow(auth.Read, name))
			if engine.CheckName(name) == nil { // no log will ever have another name
				h.Logs = append(h.Logs, name)
			}
		}
		slices.Sort(h.Logs)
		h.Logs = slices.Clone(slices.Compact(h.Logs)) // the group keeps it, and counts only its names
	}
	return h
}

func reportOf(topics []kmsg.ConsumerGroupHeartbeatRequestTopic) modern.Report {
	var owned []assign.Partition
	for _, topic := range topics {
		for _, index := range topic.Partitions {
			owned = append(owned, assign.Partition{Log: topic.TopicID, Index: index})
		}
	}
	return modern.Report{Given: topics != nil, Owned: assign.SetOf(owned)}
}
