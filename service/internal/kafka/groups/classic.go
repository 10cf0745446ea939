package groups

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Join may wait for the other members to join.
func (a *API) Join(ctx context.Context, req *kmsg.JoinGroupRequest) kmsg.Response {
	if err := a.caller.AllowGroup(req.Group); err != nil {
		return &kmsg.JoinGroupResponse{
			Version:    req.Version,
			ErrorCode:  a.caller.Code(err),
			Generation: -1,
			MemberID:   req.MemberID,
		}
	}
	return a.Coordinator.Join(ctx, a.client(), req)
}

// Sync may wait for the assignment from the group's leader.
func (a *API) Sync(ctx context.Context, req *kmsg.SyncGroupRequest) kmsg.Response {
	if err := a.caller.AllowGroup(req.Group); err != nil {
		return &kmsg.SyncGroupResponse{Version: req.Version, ErrorCode: a.caller.Code(err)}
	}
	return a.Coordinator.Sync(ctx, req)
}

// Heartbeat keeps a member in its group, and tells it of a rebalance.
func (a *API) Heartbeat(_ context.Context, req *kmsg.HeartbeatRequest) kmsg.Response {
	if err := a.caller.AllowGroup(req.Group); err != nil {
		return &kmsg.HeartbeatResponse{Version: req.Version, ErrorCode: a.caller.Code(err)}
	}
	return a.Coordinator.Heartbeat(req)
}

// Leave removes members from their group.
func (a *API) Leave(_ context.Context, req *kmsg.LeaveGroupRequest) kmsg.Response {
	if err := a.caller.AllowGroup(req.Group); err != nil {
		return &kmsg.LeaveGroupResponse{Version: req.Version, ErrorCode: a.caller.Code(err)}
	}
	return a.Coordinator.Leave(req)
}
