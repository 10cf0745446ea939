package kafka

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/auth"
	"github.com/tidemark/tidemark/service/engine"
	"github.com/tidemark/tidemark/service/internal/group"
	"github.com/tidemark/tidemark/service/reason"
)

// allowGroup checks the name of a group, and the client's right to it.
func (c *conn) allowGroup(name string) error {
	if err := engine.CheckGroupName(name); err != nil {
		return as(kerr.InvalidGroupID, err)
	}
	return as(kerr.GroupAuthorizationFailed, c.allow(auth.Group, name))
}

// groupCode returns Kafka's code for an error in the answer of a coordinator. There, clients treat
// the storage errors of a partition as fatal, and retry only the errors of a coordinator.
func (c *conn) groupCode(err error) int16 {
	if refusal, ok := errors.AsType[*kerr.Error](err); ok {
		return refusal.Code // a step of the protocol, not a failure
	}
	switch code := c.code(err); code {
	case kerr.NotLeaderForPartition.Code:
		return kerr.NotCoordinator.Code
	case kerr.KafkaStorageError.Code, kerr.RequestTimedOut.Code:
		return kerr.CoordinatorNotAvailable.Code
	case kerr.MessageTooLarge.Code:
		return kerr.InvalidCommitOffsetSize.Code
	default:
		return code
	}
}

func (c *conn) joinGroup(ctx context.Context, req *kmsg.JoinGroupRequest) kmsg.Response {
	if err := c.allowGroup(req.Group); err != nil {
		return &kmsg.JoinGroupResponse{Version: req.Version, ErrorCode: c.code(err), Generation: -1, MemberID: req.MemberID}
	}
	return c.Groups.Join(ctx, group.Client{ID: c.clientID, Host: c.host, Principal: c.principal.Tenant()}, req)
}

func (c *conn) syncGroup(ctx context.Context, req *kmsg.SyncGroupRequest) kmsg.Response {
	if err := c.allowGroup(req.Group); err != nil {
		return &kmsg.SyncGroupResponse{Version: req.Version, ErrorCode: c.code(err)}
	}
	return c.Groups.Sync(ctx, req)
}

func (c *conn) heartbeat(_ context.Context, req *kmsg.HeartbeatRequest) kmsg.Response {
	if err := c.allowGroup(req.Group); err != nil {
		return &kmsg.HeartbeatResponse{Version: req.Version, ErrorCode: c.code(err)}
	}
	return c.Groups.Heartbeat(req)
}

func (c *conn) leaveGroup(_ context.Context, req *kmsg.LeaveGroupRequest) kmsg.Response {
	if err := c.allowGroup(req.Group); err != nil {
		return &kmsg.LeaveGroupResponse{Version: req.Version, ErrorCode: c.code(err)}
	}
	return c.Groups.Leave(req)
}

// distinct drops the repetitions of a name. Otherwise a small request could ask for the same large
// answer many times.
func distinct[T any](items []T, name func(T) string) []T {
	seen := map[string]bool{}
	return slices.DeleteFunc(items, func(item T) (repeated bool) {
		repeated, seen[name(item)] = seen[name(item)], true
		return repeated
	})
}

func itself(name string) string { return name }

// groupOperations is the set of Kafka's operations that the action group stands for.
const groupOperations = 1<<kmsg.ACLOperationRead | 1<<kmsg.ACLOperationDelete | 1<<kmsg.ACLOperationDescribe

func (c *conn) describeGroups(ctx context.Context, req *kmsg.DescribeGroupsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.DescribeGroupsResponse)
	short := c.out.Wait(ctx)
	for _, name := range distinct(req.Groups, itself) {
		g := kmsg.NewDescribeGroupsResponseGroup()
		g.Group = name
		err := cmp.Or(c.allowGroup(name), short)
		if err == nil {
			err = c.describeGroup(&g)
		}
		if g.ErrorCode = c.groupCode(err); err == nil && req.IncludeAuthorizedOperations {
			g.AuthorizedOperations = groupOperations
		}
		resp.Groups = append(resp.Groups, g)
	}
	return resp
}

func (c *conn) describeGroup(g *kmsg.DescribeGroupsResponseGroup) error {
	v, err := c.Groups.View(g.Group)
	if reason.Of(err) == reason.NoSuchGroup {
		g.State = "Dead" // up to version 5, an unknown group is no error
		return nil
	} else if err != nil {
		return err
	}
	g.State, g.ProtocolType = v.State, v.Membership.ProtocolType
	if v.State == group.Stable {
		g.Protocol = v.Membership.Protocol
	}
	for _, s := range v.Membership.Members {
		m := kmsg.DescribeGroupsResponseGroupMember{
			MemberID: s.Member.GetId(), InstanceID: group.Nullable(s.Member.GetInstanceId()),
			ClientID: s.Member.GetClientId(), ClientHost: s.Member.GetHost(),
		}
		if m.MemberAssignment = s.Assignment; v.State == group.Stable {
			m.ProtocolMetadata = group.Metadata(s, g.Protocol)
		}
		g.Members = append(g.Members, m)
	}
	return nil
}

func (c *conn) listGroups(ctx context.Context, req *kmsg.ListGroupsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.ListGroupsResponse)
	if resp.ErrorCode = c.groupCode(c.out.Wait(ctx)); resp.ErrorCode != 0 {
		return resp
	}
	const classic = "classic" // the type of all groups, without KIP-848
	if len(req.TypesFilter) > 0 && !slices.ContainsFunc(req.TypesFilter, func(kind string) bool { return strings.EqualFold(kind, classic) }) {
		return resp
	}
	wanted := map[string]bool{}
	for _, state := range req.StatesFilter {
		wanted[strings.ToLower(strings.TrimSpace(state))] = true
	}
	// A client asks all brokers, and joins their lists. So only the lack of a coordinator is an error.
	views, err := c.Groups.Views()
	if leader := c.Engine.Coordinator(); err != nil && (leader.Peer == nil || leader.Peer.Id == c.Engine.Self().Id) {
		resp.ErrorCode = c.code(as(kerr.CoordinatorNotAvailable, err))
	}
	for _, v := range views {
		if (len(wanted) == 0 || wanted[strings.ToLower(v.State)]) && c.allow(auth.Group, v.Name) == nil {
			resp.Groups = append(resp.Groups, kmsg.ListGroupsResponseGroup{Group: v.Name, ProtocolType: v.Membership.ProtocolType, GroupState: v.State, GroupType: classic})
		}
	}
	return resp
}

func (c *conn) deleteGroups(ctx context.Context, req *kmsg.DeleteGroupsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.DeleteGroupsResponse)
	for _, name := range distinct(req.Groups, itself) {
		resp.Groups = append(resp.Groups, kmsg.DeleteGroupsResponseGroup{Group: name, ErrorCode: c.groupCode(c.deleteGroup(ctx, name))})
	}
	return resp
}

func (c *conn) deleteGroup(ctx context.Context, name string) error {
	if err := cmp.Or(c.allowGroup(name), ctx.Err(), c.Groups.Err()); err != nil {
		return err
	}
	for _, o := range c.Engine.Group(name).GetOffsets() {
		if err := c.allow(auth.Read, o.Log); err != nil {
			return as(kerr.GroupAuthorizationFailed, err)
		}
	}
	if err := c.Groups.Delete(name); err != nil {
		return err
	}
	c.logger().Info("group deleted", "group", name)
	return nil
}
