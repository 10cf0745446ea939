package group

import (
	"bytes"
	"context"
	"crypto/rand"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/group/payload"
)

// Client describes the connection of a member.
type Client struct{ ID, Host, Principal string }

// Join answers a JoinGroup. It blocks until the next generation begins, if the request needs one.
// If ctx ends first, the answer is NOT_COORDINATOR, and the member still counts as joined.
func (c *Coordinator) Join(ctx context.Context, client Client, req *kmsg.JoinGroupRequest) *kmsg.JoinGroupResponse {
	w := &joinWait{answer: make(chan *kmsg.JoinGroupResponse, 1), version: req.Version, principal: client.Principal, memberID: req.MemberID}
	refusal := checkJoin(req)
	if refusal == nil {
		refusal = c.joinEither(ctx, w, req.Group, req.ProtocolType, stateOf(client, req))
	}
	if refusal != nil {
		w.refuse(refusal)
		return <-w.answer
	}
	select {
	case resp := <-w.answer:
		return resp
	case <-ctx.Done():
		return &kmsg.JoinGroupResponse{Version: req.Version, ErrorCode: kerr.NotCoordinator.Code, Generation: -1, MemberID: req.MemberID}
	}
}

// IsName reports whether a text may be an id, a protocol or a rack of a member.
func IsName(name string) bool { return name != "" && len(name) <= MaxName && utf8.ValidString(name) }

// Member returns the description of a member on that connection.
func (c Client) Member(id, instance string) *pb.GroupMember {
	clientID := strings.Clone(strings.ToValidUTF8(c.ID[:min(len(c.ID), MaxName)], "?"))
	return &pb.GroupMember{Id: id, InstanceId: instance, ClientId: clientID, Host: c.Host}
}

func checkJoin(req *kmsg.JoinGroupRequest) *kerr.Error {
	illegal := func(name string) bool { return !IsName(name) }
	switch session := milliseconds(req.SessionTimeoutMillis); {
	case engine.CheckGroupName(req.Group) != nil:
		return kerr.InvalidGroupID
	case session < MinSession || session > MaxSession:
		return kerr.InvalidSessionTimeout
	case text(req.InstanceID) != "" && illegal(*req.InstanceID):
		return kerr.InvalidRequest
	case req.ProtocolType != "" && illegal(req.ProtocolType), len(req.Protocols) > maxProtocols,
		slices.ContainsFunc(req.Protocols, func(p kmsg.JoinGroupRequestProtocol) bool { return illegal(p.Name) }):
		return kerr.InconsistentGroupProtocol
	}
	return nil
}

// stateOf copies the member out of a request. It gives a new member its id.
func stateOf(client Client, req *kmsg.JoinGroupRequest) *pb.MemberState {
	s := &pb.MemberState{
		Member:             client.Member(req.MemberID, text(req.InstanceID)),
		SessionTimeoutMs:   req.SessionTimeoutMillis,
		RebalanceTimeoutMs: min(req.RebalanceTimeoutMillis, int32(MaxRebalance.Milliseconds())),
	}
	if req.Version == 0 || s.RebalanceTimeoutMs <= 0 {
		s.RebalanceTimeoutMs = s.SessionTimeoutMs
	}
	// Clients rely on these prefixes: a static leader recognizes its former id by the instance id.
	if m := s.Member; m.Id == "" && m.InstanceId != "" {
		m.Id = m.InstanceId + "-" + rand.Text()
	} else if m.Id == "" {
		m.Id = m.ClientId + "-" + rand.Text()
	}
	for _, p := range req.Protocols {
		s.Protocols = append(s.Protocols, &pb.MemberProtocol{Name: p.Name, Metadata: bytes.Clone(p.Metadata)})
	}
	return s
}

// joinEither passes w to a classic or a modern group. If it returns nil, w gets an answer.
func (c *Coordinator) joinEither(ctx context.Context, w *joinWait, name, protocolType string, s *pb.MemberState) *kerr.Error {
	for {
		refusal, isModern := c.joinClassic(w, name, protocolType, s)
		if !isModern {
			return refusal
		}
		if err := c.joinModern(ctx, w, name, protocolType, s); err != errReplaced {
			return refusalOf(err)
		}
	}
}

// joinClassic does nothing if the group is modern, and has members.
func (c *Coordinator) joinClassic(w *joinWait, name, protocolType string, s *pb.MemberState) (_ *kerr.Error, isModern bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed || c.follow() != nil {
		return kerr.NotCoordinator, false
	}
	g := c.open(name)
	if g.hasModernMembers() {
		return nil, true
	}
	defer g.advance()
	return g.join(w, protocolType, s), false
}

// join either refuses w, or attaches it to a member.
func (g *group) join(w *joinWait, protocolType string, s *pb.MemberState) *kerr.Error {
	id, instance := s.Member.Id, s.Member.InstanceId
	m := g.byInstance[instance] // the member that s follows, if any
	var stranger *kerr.Error
	if w.memberID == "" {
		g.keep()
	} else if g.checkExists() != nil && len(g.pending) == 0 {
		return kerr.UnknownMemberID
	} else if instance != "" || g.pending[id] == nil {
		m, stranger = g.member(id, instance)
	}
	if protocolType == "" || len(g.members) > 0 && protocolType != g.protocolType ||
		!slices.ContainsFunc(s.Protocols, func(p *pb.MemberProtocol) bool { return g.allSupport(p.Name, m) }) {
		return kerr.InconsistentGroupProtocol
	}
	switch {
	case stranger != nil:
		return stranger
	case m != nil && m.refused:
		g.remove(m, "no room")
		return kerr.GroupMaxSizeReached
	case m != nil:
		return g.rejoin(w, m, s)
	}
	if refusal := g.makeClassic(); refusal != nil {
		return refusal
	}
	if w.needsID(s) {
		return g.offerID(w, s)
	}
	return g.enter(w, protocolType, s)
}

// offerID makes a client come back with an id (KIP-394). Otherwise each JoinGroup whose answer is
// lost would leave a member behind.
func (g *group) offerID(w *joinWait, s *pb.MemberState) *kerr.Error {
	if refusal := g.admit(w.principal, 1, memberCost); refusal != nil {
		return refusal
	}
	id, expiry := s.Member.Id, new(alarm)
	w.memberID, g.pending[id] = id, expiry
	expiry.set(g, min(milliseconds(s.SessionTimeoutMs), maxPending), func() { g.dropPending(id) })
	return kerr.MemberIDRequired
}

// enter adds a new member.
func (g *group) enter(w *joinWait, protocolType string, s *pb.MemberState) *kerr.Error {
	size := sizeOf(s)
	if g.dropPending(s.Member.Id) {
		size -= memberCost // g.size still counts it
	}
	if refusal := g.admit(w.principal, 1, size); refusal != nil {
		return refusal
	}
	g.protocolType = protocolType
	g.add(s).join = w
	g.rebalance()
	return nil
}

// rejoin handles the JoinGroup of member m, or of a new process with the instance id of m.
func (g *group) rejoin(w *joinWait, m *member, s *pb.MemberState) *kerr.Error {
	old := m.state
	s.Member.InstanceId, s.Assignment = m.instance(), old.Assignment
	if refusal := g.admit(w.principal, 0, sizeOf(s)-m.size); refusal != nil {
		return refusal
	}
	if w.memberID == "" {
		m.release(kerr.FencedInstanceID)
		w.replaced = m.id()
		delete(g.byID, w.replaced)
		g.byID[s.Member.Id] = m
	} else {
		m.release(kerr.RebalanceInProgress) // the client has given up on that request
	}
	m.set(s)
	m.join = w
	g.renew(m)

	switch {
	case w.replaced != "" && g.state == Stable && g.keepsAssignments(old, s):
		g.unsaved = true // the answer waits until the new id is durable (KIP-345)
	case w.replaced == "" && sameProtocols(old, s) && (g.state == CompletingRebalance || g.state == Stable && m != g.leader):
		g.answerJoin(m) // it has missed an answer. A leader differs: it joins to assign again
	default:
		g.rebalance()
	}
	return nil
}

// keepsAssignments reports whether the assignments still fit, now that a static member has a new
// process. Its metadata may differ, since consumers put their present partitions there.
func (g *group) keepsAssignments(old, s *pb.MemberState) bool {
	return g.vote() == g.protocol && (g.protocolType != payload.ProtocolType || payload.SameTopics(Metadata(old, g.protocol), Metadata(s, g.protocol)))
}

// answerJoin answers the JoinGroup of m, if one waits, with the present generation.
func (g *group) answerJoin(m *member) {
	w := m.join
	if w == nil {
		return
	}
	resp := &kmsg.JoinGroupResponse{
		Version: w.version, Generation: g.generation, MemberID: m.id(), LeaderID: g.leader.id(),
		ProtocolType: new(g.protocolType), Protocol: new(g.protocol),
	}
	switch {
	case m != g.leader:
	case g.state == Stable && w.version < 9:
		// A stable group would ignore new assignments. Before KIP-814, a static leader skips the
		// assignment only if the answer calls it a follower.
		resp.LeaderID = w.replaced
	default:
		resp.SkipAssignment = g.state == Stable
		for _, other := range g.members {
			resp.Members = append(resp.Members, kmsg.JoinGroupResponseMember{
				MemberID: other.id(), InstanceID: Nullable(other.instance()), ProtocolMetadata: Metadata(other.state, g.protocol),
			})
		}
	}
	w.answer <- resp
	m.join = nil
	g.renew(m)
}
