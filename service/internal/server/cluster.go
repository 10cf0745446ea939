package server

import (
	"context"
	"fmt"
	"slices"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/share"
)

func (a api) GetStatus(ctx context.Context, _ *pb.GetStatusRequest) (*pb.Status, error) {
	if err := callOf(ctx).allow(auth.Monitor, ""); err != nil {
		return nil, err
	}
	return a.status(ctx), nil
}

func (a api) status(ctx context.Context) *pb.Status {
	status := a.config.Engine.Status(ctx)
	status.Version, status.Failed = a.config.Version, errorText(a.config.Engine.Err())
	warnings := []error{engine.CheckFounded(a.config.Engine), a.config.Engine.Full(), a.authErr()}
	warnings = append(warnings, a.expiries()...)
	warnings = append(warnings, a.metrics.damage.warning(), a.config.Engine.CompactionErr())
	warnings = append(warnings, a.config.Engine.Usage().Warnings()...)
	warnings = append(warnings, a.groups.Warnings()...)
	if a.inTouch(a.config.Engine.Coordinator()) { // otherwise no transaction can end, and this member's list may be old
		warnings = append(warnings, stuckTransactions(a.transactions().Unfinished(), time.Now())...)
	}
	warnings = append(warnings, a.crowding()...)
	warnings = append(warnings, a.laggards(status)...)
	for _, err := range warnings {
		switch {
		case share.IsNotice(err):
			status.Notices = append(status.Notices, errorText(err))
		case err != nil:
			status.Warnings = append(status.Warnings, errorText(err))
		}
	}
	return status
}

// laggards returns a warning for each member that has not caught up. Without a leader, none can.
func (a api) laggards(status *pb.Status) (warnings []error) {
	if status.LeaderId == "" {
		return nil
	}
	members := status.Members
	if !slices.ContainsFunc(members, func(m *pb.Member) bool { return m.Id == status.MemberId }) {
		_, lately := a.config.Engine.CaughtUp() // a new member may not have reached the roster that lists it
		members = append(slices.Clip(members), &pb.Member{Id: status.MemberId, Behind: !lately})
	}
	for _, m := range members {
		if m.Behind && !m.Leaving {
			warnings = append(warnings, fmt.Errorf("%s has not caught up: stop no other member until it has", m.Id))
		}
	}
	return warnings
}

// changeCluster checks the caller's right, makes a change, and returns the status after it.
func (a api) changeCluster(ctx context.Context, change func() error, what string, attrs ...any) (*pb.Status, error) {
	c := callOf(ctx)
	if err := c.allow(auth.Cluster, ""); err != nil {
		return nil, err
	}
	err := change()
	if c.logChange(err, what, attrs...); err != nil {
		return nil, err
	}
	return a.status(ctx), nil
}

// logChange logs a failure too, because the change may have happened all the same.
func (c *call) logChange(err error, what string, attrs ...any) {
	if err != nil {
		attrs = append(attrs, "error", err)
	}
	c.logger().Info(what, attrs...)
}

func (a api) AddMember(ctx context.Context, req *pb.AddMemberRequest) (*pb.Status, error) {
	return a.changeCluster(ctx, func() error { return a.addMember(ctx, req) },
		"add member", "member", req.Id, "peer_address", req.PeerAddress, "learner", req.Learner, "replace", req.Replace)
}

func (a api) UpdateMember(ctx context.Context, req *pb.UpdateMemberRequest) (*pb.Status, error) {
	role := pb.Peer_VOTER
	if req.Learner {
		role = pb.Peer_LEARNER
	}
	return a.changeCluster(ctx, func() error { return a.config.Engine.SetRole(ctx, req.Id, role) },
		"update member", "member", req.Id, "learner", req.Learner)
}

func (a api) RemoveMember(ctx context.Context, req *pb.RemoveMemberRequest) (*pb.Status, error) {
	return a.changeCluster(ctx, func() error { return a.config.Engine.SetRole(ctx, req.Id, pb.Peer_REMOVED) },
		"remove member", "member", req.Id)
}

func (a api) TransferLeadership(ctx context.Context, req *pb.TransferLeadershipRequest) (*pb.Status, error) {
	return a.changeCluster(ctx, func() error { return a.config.Engine.TransferLeadership(ctx, req.To) },
		"transfer leadership", "member", req.To)
}

func (a api) Promote(ctx context.Context, req *pb.PromoteRequest) (*pb.PromoteResponse, error) {
	var losses []*pb.Loss
	status, err := a.changeCluster(ctx, func() (err error) {
		losses, err = a.config.Engine.Promote(ctx, req)
		return err
	}, "promote", "member", req.Id, "force", req.Force, "dry_run", req.DryRun)
	if err != nil {
		return nil, err
	}
	answer := &pb.PromoteResponse{Status: status}
	for _, loss := range losses {
		if loss.Uncovered {
			answer.Uncovered = append(answer.Uncovered, loss)
		} else {
			answer.Losses = append(answer.Losses, loss)
		}
	}
	return answer, nil
}
