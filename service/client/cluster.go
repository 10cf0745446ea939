package client

import (
	"context"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// The messages of a cluster. The files in service/proto describe their fields.
type (
	AddMemberRequest    = pb.AddMemberRequest
	UpdateMemberRequest = pb.UpdateMemberRequest
	PromoteRequest      = pb.PromoteRequest
	PromoteResponse     = pb.PromoteResponse
	Loss                = pb.Loss
)

// AddMember adds a server that runs on an empty directory, or replaces a member with it. It returns
// once the change is durable. The partitions then follow one by one, until the member is Settled.
// After UnknownOutcome, [Client.Status] shows whether the change has happened.
//
// For a server that is a member already, it tells the cluster the peer address. That needs no
// majority.
func (c *Client) AddMember(ctx context.Context, member *AddMemberRequest) (*Status, error) {
	return change(ctx, c, anyMember, (*server).AddMember, member)
}

// UpdateMember makes a member a voter or a learner. It returns as [Client.AddMember] does.
func (c *Client) UpdateMember(ctx context.Context, member *UpdateMemberRequest) (*Status, error) {
	return change(ctx, c, anyMember, (*server).UpdateMember, member)
}

// RemoveMember removes a member. It returns once that is durable. The status shows the member as
// Leaving until it has left all partitions.
func (c *Client) RemoveMember(ctx context.Context, name string) (*Status, error) {
	return change(ctx, c, anyMember, (*server).RemoveMember, &pb.RemoveMemberRequest{Id: name})
}

// TransferLeadership makes a member the leader of all partitions that it has, and returns when it leads them.
func (c *Client) TransferLeadership(ctx context.Context, name string) (*Status, error) {
	return change(ctx, c, anyMember, (*server).TransferLeadership, &pb.TransferLeadershipRequest{To: name})
}

// Promote makes a member the leader of a cluster with manual elections, and returns when it leads.
// With Force, acknowledged records may be lost, and the answer says which.
func (c *Client) Promote(ctx context.Context, promotion *PromoteRequest) (*PromoteResponse, error) {
	return change(ctx, c, anyMember, (*server).Promote, promotion)
}
