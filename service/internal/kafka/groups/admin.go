package groups

import (
	"cmp"
	"context"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/group"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
	"github.com/tidemark/tidemark/service/reason"
)

// groupOperations is the set of Kafka's operations that the action group stands for.
const groupOperations = 1<<kmsg.ACLOperationRead | 1<<kmsg.ACLOperationDelete | 1<<kmsg.ACLOperationDescribe

// Describe returns the states and the members of classic groups. As in Kafka, it does not know modern ones.
func (a *API) Describe(ctx context.Context, req *kmsg.DescribeGroupsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.DescribeGroupsResponse)
	noMemory := a.caller.Answer.Wait(ctx)
	for _, name := range wire.Distinct(req.Groups, wire.Itself) {
		g := kmsg.NewDescribeGroupsResponseGroup()
		g.Group = name
		err := cmp.Or(a.caller.AllowGroup(name), noMemory)
		if err == nil {
			err = a.describeGroup(&g)
		}
		g.ErrorCode = a.groupCode(err)
		if err == nil && req.IncludeAuthorizedOperations {
			g.AuthorizedOperations = groupOperations
		}
		resp.Groups = append(resp.Groups, g)
	}
	return resp
}

func (a *API) describeGroup(g *kmsg.DescribeGroupsResponseGroup) error {
	v, err := a.Coordinator.View(g.Group)
	if reason.Of(err) == reason.NoSuchGroup || v.Modern != nil {
		g.State = "Dead" // up to version 5, an unknown group is no error
		return nil
	} else if err != nil {
		return err
	}
	g.State = v.State
	g.ProtocolType = v.Membership.ProtocolType
	if v.State == group.Stable {
		g.Protocol = v.Membership.Protocol
	}
	for _, s := range v.Membership.Members {
		m := kmsg.DescribeGroupsResponseGroupMember{
			MemberID: s.Member.GetId(), InstanceID: group.Nullable(s.Member.GetInstanceId()),
			ClientID: s.Member.GetClientId(), ClientHost: s.Member.GetHost(),
		}
		m.MemberAssignment = s.Assignment
		if v.State == group.Stable {
			m.ProtocolMetadata = group.Metadata(s, g.Protocol)
		}
		g.Members = append(g.Members, m)
	}
	return nil
}

// List returns the groups that this server coordinates, and to which the caller has the right.
func (a *API) List(ctx context.Context, req *kmsg.ListGroupsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.ListGroupsResponse)
	if err := a.caller.Answer.Wait(ctx); err != nil {
		resp.ErrorCode = a.groupCode(err)
		return resp
	}
	wanted, wantedTypes := map[string]bool{}, map[string]bool{}
	for _, kind := range req.TypesFilter {
		wantedTypes[strings.ToLower(kind)] = true
	}
	for _, state := range req.StatesFilter {
		wanted[strings.ToLower(strings.TrimSpace(state))] = true
	}
	// A client asks all brokers, and joins their lists. So only the lack of a coordinator is an error.
	views, err := a.Coordinator.Views()
	if leader := a.Engine.Coordinator(); err != nil && (leader.Peer == nil || leader.Peer.Id == a.Engine.Self().Id) {
		resp.ErrorCode = a.caller.Code(wire.As(kerr.CoordinatorNotAvailable, err))
	}
	for _, v := range views {
		matches := (len(wanted) == 0 || wanted[strings.ToLower(v.State)]) && (len(wantedTypes) == 0 || wantedTypes[v.Type()])
		if matches && a.caller.Allow(auth.Group, v.Name) == nil {
			resp.Groups = append(resp.Groups, kmsg.ListGroupsResponseGroup{
				Group:        v.Name,
				ProtocolType: v.Membership.ProtocolType,
				GroupState:   v.State,
				GroupType:    v.Type(),
			})
		}
	}
	return resp
}

// Delete deletes groups with their offsets. The caller needs the right to read each log of those offsets.
func (a *API) Delete(ctx context.Context, req *kmsg.DeleteGroupsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.DeleteGroupsResponse)
	for _, name := range wire.Distinct(req.Groups, wire.Itself) {
		err := a.deleteGroup(ctx, name)
		resp.Groups = append(resp.Groups, kmsg.DeleteGroupsResponseGroup{Group: name, ErrorCode: a.groupCode(err)})
	}
	return resp
}

func (a *API) deleteGroup(ctx context.Context, name string) error {
	if err := cmp.Or(a.caller.AllowGroup(name), ctx.Err(), a.Coordinator.Err()); err != nil {
		return err
	}
	for _, o := range a.Engine.Group(name).GetOffsets() {
		if err := a.caller.Allow(auth.Read, o.Log); err != nil {
			return wire.As(kerr.GroupAuthorizationFailed, err)
		}
	}
	if err := a.Coordinator.Delete(name); err != nil {
		return err
	}
	a.caller.Logger().Info("group deleted", "group", name)
	return nil
}
