package group

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/group/modern"
	"github.com/tidemark/tidemark/service/internal/group/payload"
	"github.com/tidemark/tidemark/service/internal/outline"
)

// These serve the classic members of a modern group.

// joinModern answers w, or returns its refusal. If the group has become classic, the error is errReplaced.
func (c *Coordinator) joinModern(ctx context.Context, w *joinWait, name, protocolType string, s *pb.MemberState) error {
	logs := c.store.Outline()
	join := modern.ReadJoin(s, w.principal, logs)
	if join == nil || protocolType != payload.ProtocolType {
		return kerr.InconsistentGroupProtocol
	}
	v, err := c.hearClassicJoin(w, name, s, join, logs)
	if err != nil {
		return err
	}
	var generation int32
	err = v.finish(ctx, func() (revision modern.Revision, err error) {
		generation, revision, err = v.mg.AnswerJoin(join, time.Now())
		return revision, err
	})
	if err != nil {
		return err
	}
	w.answer <- &kmsg.JoinGroupResponse{
		Version: w.version, Generation: generation, MemberID: s.Member.Id,
		ProtocolType: new(payload.ProtocolType), Protocol: new(s.Protocols[0].Name),
	}
	return nil
}

func (c *Coordinator) hearClassicJoin(w *joinWait, name string, s *pb.MemberState, join *modern.Join, logs *outline.Logs) (visit, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed || c.follow() != nil {
		return visit{}, kerr.NotCoordinator
	}
	g := c.groups[name]
	if g == nil || !g.hasModernMembers() {
		return visit{}, errReplaced
	}
	defer g.advance()
	if err := g.modern.CheckProtocols(join); err != nil {
		return visit{}, err
	}
	if w.needsID(s) {
		return visit{}, g.offerID(w, s)
	}
	id := s.Member.Id
	isNew := w.memberID == "" || s.Member.InstanceId == "" && g.dropPending(id)
	err := g.modern.HearJoin(join, isNew, time.Now(), g.roomFor(w.principal))
	return g.visit(id, logs), err
}

// hasModernMembers reports whether g is modern, and has members of either protocol.
func (g *group) hasModernMembers() bool { return g.modern != nil && g.modern.Members() > 0 }

// syncModern answers a SyncGroup at once, since the JoinGroup has waited for the save.
func (g *group) syncModern(answer chan *kmsg.SyncGroupResponse, req *kmsg.SyncGroupRequest, logs *outline.Logs) *kerr.Error {
	defer g.advance()
	if req.ProtocolType != nil && *req.ProtocolType != payload.ProtocolType {
		return kerr.InconsistentGroupProtocol
	}
	sender := modern.Sender{MemberID: req.MemberID, InstanceID: text(req.InstanceID), Generation: req.Generation}
	partitions, err := g.modern.Sync(sender, req.Protocol, time.Now())
	if err == nil {
		answer <- &kmsg.SyncGroupResponse{
			ProtocolType: req.ProtocolType, Protocol: req.Protocol, MemberAssignment: modern.Assignment(partitions, logs),
		}
	}
	return refusalOf(err)
}

func (g *group) heartbeatModern(req *kmsg.HeartbeatRequest) *kerr.Error {
	defer g.advance()
	sender := modern.Sender{MemberID: req.MemberID, InstanceID: text(req.InstanceID), Generation: req.Generation}
	return refusalOf(g.modern.ClassicHeartbeat(sender, time.Now()))
}

// dismiss is leave for a modern group. It returns a refusal for each member.
func (g *group) dismiss(members []kmsg.LeaveGroupRequestMember) []*kerr.Error {
	senders := make([]modern.Sender, len(members))
	for i, m := range members {
		senders[i] = modern.Sender{MemberID: m.MemberID, InstanceID: text(m.InstanceID)}
	}
	removed, errs := g.modern.Dismiss(senders)
	g.noteRemoved(removed, "LeaveGroup")
	refusals := make([]*kerr.Error, len(members))
	for i, m := range members {
		if !g.dropPending(m.MemberID) {
			refusals[i] = refusalOf(errs[i])
		}
	}
	return refusals
}

// refusalOf returns the code in an error of package modern, or nil.
func refusalOf(err error) *kerr.Error {
	refusal, _ := errors.AsType[*kerr.Error](err)
	return refusal
}
