package client

import (
	"context"
	"slices"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// The messages of consumer groups. The files in service/proto describe their fields.
type (
	GroupOffset    = pb.GroupOffset
	GroupInfo      = pb.GroupInfo
	GroupMember    = pb.GroupMember
	GroupPartition = pb.GroupPartition
)

// CommitOffsets durably stores where a group goes on reading: all of the offsets, or none. Each is
// the offset of the next record to read. The first commit creates the group.
//
// If an offset is above the high watermark, the reason of the error is BeyondEnd. While Kafka
// consumers are members of the group, the reason is GroupInUse. After UnknownOutcome, the caller
// can safely repeat the call.
func (c *Client) CommitOffsets(ctx context.Context, group string, offsets ...*GroupOffset) error {
	if slices.ContainsFunc(offsets, func(o *GroupOffset) bool { return o.GetLog() == "" }) {
		return errNoName
	}
	_, err := change(ctx, c, coordinator, (*server).CommitOffsets, &pb.CommitOffsetsRequest{Group: group, Offsets: offsets})
	return err
}

// FetchOffsets returns the committed offsets of a group, sorted by log and partition. An unknown
// group has none. FetchOffsets leaves out the logs that the caller may not read.
func (c *Client) FetchOffsets(ctx context.Context, group string) ([]*GroupOffset, error) {
	fetched, err := query(ctx, c, coordinator, (*server).FetchOffsets, &pb.FetchOffsetsRequest{Group: group})
	return fetched.GetOffsets(), err
}

// ListGroups describes the groups whose names start with prefix.
func (c *Client) ListGroups(ctx context.Context, prefix string) ([]*GroupInfo, error) {
	list, err := query(ctx, c, coordinator, (*server).ListGroups, &pb.ListGroupsRequest{Prefix: prefix})
	return list.GetGroups(), err
}

// DescribeGroup returns the state, the members and the partitions of a group. If the group has
// neither offsets nor members, the reason is NoSuchGroup.
func (c *Client) DescribeGroup(ctx context.Context, group string) (*GroupInfo, error) {
	return query(ctx, c, coordinator, (*server).DescribeGroup, &pb.DescribeGroupRequest{Group: group})
}

// DeleteGroup deletes a group with its offsets. The reasons of an error include NoSuchGroup and
// GroupInUse. After UnknownOutcome, the group may be gone.
func (c *Client) DeleteGroup(ctx context.Context, group string) error {
	_, err := change(ctx, c, coordinator, (*server).DeleteGroup, &pb.DeleteGroupRequest{Group: group})
	return err
}

// DeleteIdleGroup is like [Client.DeleteGroup], but the reason is also GroupInUse if the group was
// used within that time.
func (c *Client) DeleteIdleGroup(ctx context.Context, group string, idle time.Duration) error {
	_, err := change(ctx, c, coordinator, (*server).DeleteGroup, &pb.DeleteGroupRequest{Group: group, IdleMs: uint64(max(idle, 0).Milliseconds())})
	return err
}

// ForceDeleteGroup is like [Client.DeleteGroup], but first removes the members. A consumer that still
// runs joins again, and finds no offsets.
func (c *Client) ForceDeleteGroup(ctx context.Context, group string) error {
	_, err := change(ctx, c, coordinator, (*server).DeleteGroup, &pb.DeleteGroupRequest{Group: group, Force: true})
	return err
}
