package group

import (
	"bytes"
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Sync answers a SyncGroup. It blocks until the leader has sent the assignments, and they are
// durable. If they cannot be saved, the answer is COORDINATOR_NOT_AVAILABLE, and the group
// rebalances. If there is no room for them, new members get GROUP_MAX_SIZE_REACHED. If ctx ends
// first, the answer is NOT_COORDINATOR.
func (c *Coordinator) Sync(ctx context.Context, req *kmsg.SyncGroupRequest) *kmsg.SyncGroupResponse {
	answer := make(chan *kmsg.SyncGroupResponse, 1)
	refusal := c.sync(answer, req)
	if refusal == nil {
		select {
		case resp := <-answer:
			resp.Version = req.Version
			return resp
		case <-ctx.Done():
			refusal = kerr.NotCoordinator
		}
	}
	return &kmsg.SyncGroupResponse{Version: req.Version, ErrorCode: refusal.Code}
}

func (c *Coordinator) sync(answer chan *kmsg.SyncGroupResponse, req *kmsg.SyncGroupRequest) *kerr.Error {
	logs := c.store.Outline()
	c.mu.Lock()
	defer c.mu.Unlock()
	g, refusal := c.find(req.Group)
	if refusal != nil {
		return refusal
	}
	if g.modern != nil {
		return g.syncModern(answer, req, logs)
	}
	m, refusal := g.identify(Caller{req.Group, req.Generation, req.MemberID, req.InstanceID})
	switch {
	case refusal != nil:
		return refusal
	case req.ProtocolType != nil && *req.ProtocolType != g.protocolType:
		return kerr.InconsistentGroupProtocol
	case req.Protocol != nil && g.protocol != "" && *req.Protocol != g.protocol: // a group that was modern has none yet
		return kerr.InconsistentGroupProtocol
	case g.state == PreparingRebalance:
		return kerr.RebalanceInProgress
	}
	defer g.advance()
	if m == g.leader && !g.assigned {
		if refusal := g.assign(req.GroupAssignment); refusal != nil {
			if refusal == kerr.GroupMaxSizeReached {
				g.refuseNewcomers()
			}
			g.rebalance()
			return refusal
		}
	}
	m.release(kerr.RebalanceInProgress) // the client has given up on that request
	m.sync, m.synced = answer, true
	g.renew(m)
	if g.state == Stable {
		g.answerSync(m)
	}
	return nil
}

// assign takes the leader's assignments. A member that has none gets an empty one.
func (g *group) assign(assignments []kmsg.SyncGroupRequestGroupAssignment) *kerr.Error {
	size := 0
	for _, a := range assignments {
		size += len(a.MemberAssignment)
	}
	for _, m := range g.members {
		size -= len(m.state.Assignment)
		m.assign(nil)
	}
	if refusal := g.admit(g.principal, 0, size); refusal != nil {
		return refusal
	}
	for _, a := range assignments {
		if m := g.byID[a.MemberID]; m != nil {
			m.assign(bytes.Clone(a.MemberAssignment))
		}
	}
	g.assigned, g.unsaved = true, true
	return nil
}

// answerSync answers the SyncGroup of m, if one waits.
func (g *group) answerSync(m *member) {
	if m.sync != nil {
		m.sync <- &kmsg.SyncGroupResponse{ProtocolType: new(g.protocolType), Protocol: new(g.protocol), MemberAssignment: m.state.Assignment}
		m.sync = nil
		g.renew(m)
	}
}

// Heartbeat answers a Heartbeat, and starts the member's session again.
func (c *Coordinator) Heartbeat(req *kmsg.HeartbeatRequest) *kmsg.HeartbeatResponse {
	return &kmsg.HeartbeatResponse{Version: req.Version, ErrorCode: codeOf(c.heartbeat(req))}
}

func (c *Coordinator) heartbeat(req *kmsg.HeartbeatRequest) *kerr.Error {
	c.mu.Lock()
	defer c.mu.Unlock()
	g, refusal := c.find(req.Group)
	if refusal != nil {
		return refusal
	}
	if g.modern != nil {
		return g.heartbeatModern(req)
	}
	m, refusal := g.identify(Caller{req.Group, req.Generation, req.MemberID, req.InstanceID})
	if refusal != nil {
		return refusal
	}
	g.renew(m)
	if g.state == PreparingRebalance {
		return kerr.RebalanceInProgress
	}
	return nil
}

// Leave answers a LeaveGroup. It does not wait for the disk: after a crash the members may be back
// until their sessions end.
func (c *Coordinator) Leave(req *kmsg.LeaveGroupRequest) *kmsg.LeaveGroupResponse {
	resp := &kmsg.LeaveGroupResponse{Version: req.Version}
	c.mu.Lock()
	defer c.mu.Unlock()
	g, refusal := c.find(req.Group)
	if refusal != nil && refusal != kerr.UnknownMemberID {
		resp.ErrorCode = refusal.Code
		return resp
	}
	if g == nil {
		g = c.open(req.Group)
	}
	defer g.advance()
	if req.Version < 3 {
		resp.ErrorCode = codeOf(g.leaveAll([]kmsg.LeaveGroupRequestMember{{MemberID: req.MemberID}})[0])
		return resp
	}
	for i, refusal := range g.leaveAll(req.Members) {
		m := req.Members[i]
		resp.Members = append(resp.Members, kmsg.LeaveGroupResponseMember{MemberID: m.MemberID, InstanceID: m.InstanceID, ErrorCode: codeOf(refusal)})
	}
	return resp
}

// leaveAll returns a refusal or nil for each member.
func (g *group) leaveAll(members []kmsg.LeaveGroupRequestMember) (refusals []*kerr.Error) {
	if g.modern != nil {
		return g.dismiss(members)
	}
	for _, m := range members {
		refusals = append(refusals, g.leave(m.MemberID, text(m.InstanceID)))
	}
	return refusals
}

func (g *group) leave(id, instance string) *kerr.Error {
	if g.dropPending(id) {
		if len(g.members) > 0 { // as in Kafka
			g.rebalance()
		}
		return nil
	}
	if m := g.byInstance[instance]; m != nil && id == "" { // an operator knows only the instance id
		id = m.id()
	}
	m, refusal := g.member(id, instance)
	if refusal == nil {
		g.remove(m, "LeaveGroup")
	}
	return refusal
}
