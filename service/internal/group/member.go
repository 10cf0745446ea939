package group

import (
	"bytes"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// member is a member of a group.
type member struct {
	// state is replaced and never changed, so that a save can use it without the mutex.
	state *pb.MemberState
	size  int // sizeOf(state)

	session alarm // removes the member; stopped while the member waits for an answer
	synced  bool  // it has sent a SyncGroup in this generation
	refused bool  // the group has no room for it, and its next JoinGroup says so
	writes  int   // its commits in flight, which include those of a process that it has replaced

	// The requests that wait. Each channel has room for its one answer, so nothing blocks if the
	// client has gone. Such a request still counts: the client may repeat it.
	join *joinWait
	sync chan *kmsg.SyncGroupResponse
}

// joinWait is a JoinGroup that waits for its answer.
type joinWait struct {
	answer    chan *kmsg.JoinGroupResponse
	version   int16
	principal string
	memberID  string // as in the request
	replaced  string // the id of the static member whose place it takes
}

func (w *joinWait) refuse(refusal *kerr.Error) {
	w.answer <- &kmsg.JoinGroupResponse{Version: w.version, ErrorCode: refusal.Code, Generation: -1, MemberID: w.memberID}
}

// needsID reports whether the client must first come back with the id of s.
func (w *joinWait) needsID(s *pb.MemberState) bool {
	return w.memberID == "" && s.Member.InstanceId == "" && w.version >= 4
}

func sizeOf(s *pb.MemberState) int { return memberCost + proto.Size(s) }

func (m *member) id() string       { return m.state.GetMember().GetId() }
func (m *member) instance() string { return m.state.GetMember().GetInstanceId() }

func (m *member) set(s *pb.MemberState) { m.state, m.size = s, sizeOf(s) }

func (m *member) assign(assignment []byte) {
	s := m.state
	m.set(&pb.MemberState{
		Member: s.Member, SessionTimeoutMs: s.SessionTimeoutMs, RebalanceTimeoutMs: s.RebalanceTimeoutMs,
		Protocols: s.Protocols, Assignment: assignment,
	})
}

// release refuses the requests that wait.
func (m *member) release(refusal *kerr.Error) {
	if m.join != nil {
		m.join.refuse(refusal)
	}
	if m.sync != nil {
		m.sync <- &kmsg.SyncGroupResponse{ErrorCode: refusal.Code}
	}
	m.join, m.sync = nil, nil
}

func (m *member) supports(protocol string) bool {
	return slices.ContainsFunc(m.state.Protocols, func(p *pb.MemberProtocol) bool { return p.Name == protocol })
}

// Metadata returns the metadata that a member has sent for a protocol, or nil.
func Metadata(s *pb.MemberState, protocol string) []byte {
	for _, p := range s.Protocols {
		if p.Name == protocol {
			return p.Metadata
		}
	}
	return nil
}

func sameProtocols(a, b *pb.MemberState) bool {
	return slices.EqualFunc(a.Protocols, b.Protocols, func(a, b *pb.MemberProtocol) bool {
		return a.Name == b.Name && bytes.Equal(a.Metadata, b.Metadata)
	})
}

// member returns the member with those ids. The instance id may be "".
func (g *group) member(id, instance string) (*member, *kerr.Error) {
	m := g.byID[id]
	if instance != "" {
		m = g.byInstance[instance]
	}
	switch {
	case m == nil:
		return nil, kerr.UnknownMemberID
	case m.id() != id:
		return nil, kerr.FencedInstanceID
	}
	return m, nil
}

func (g *group) add(s *pb.MemberState) *member {
	m := new(member)
	m.set(s)
	g.members = append(g.members, m)
	g.byID[m.id()] = m
	if m.instance() != "" {
		g.byInstance[m.instance()] = m
	}
	return m
}

// remove takes m out of the group, and starts a rebalance.
func (g *group) remove(m *member, why string) {
	m.release(kerr.UnknownMemberID)
	m.session.stop()
	g.members = slices.DeleteFunc(g.members, func(other *member) bool { return other == m })
	delete(g.byID, m.id())
	delete(g.byInstance, m.instance())
	if g.leader == m {
		g.leader = nil
	}
	g.logRemoval(m.id(), why)
	g.rebalance()
}

func (g *group) logRemoval(id, why string) {
	g.c.logger.Info("a member is out of its group", "group", g.name, "member", id, "why", why)
}

// renew starts the session of m again. A member that waits for an answer cannot send heartbeats,
// so its session starts with the answer.
func (g *group) renew(m *member) {
	if m.join != nil || m.sync != nil {
		m.session.stop()
		return
	}
	m.session.set(g, milliseconds(m.state.SessionTimeoutMs), func() { g.remove(m, "no heartbeat within its session timeout") })
}

// dropPending forgets an id that the group has given out, and reports whether it was pending.
func (g *group) dropPending(id string) bool {
	expiry := g.pending[id]
	if expiry != nil {
		expiry.stop()
		delete(g.pending, id)
	}
	return expiry != nil
}
