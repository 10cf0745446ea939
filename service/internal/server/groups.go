package server

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/budget"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/reason"
)

func (a api) allowGroup(c *call, name string) error {
	if err := engine.CheckGroupName(name); err != nil {
		return err
	}
	return c.allow(auth.Group, name)
}

// coordinate is allowGroup for a call that needs all the commits of the group.
func (a api) coordinate(ctx context.Context, name string) error {
	if err := a.allowGroup(callOf(ctx), name); err != nil {
		return err
	}
	return a.groups.Confirm(ctx)
}

func (a api) mayRead(c *call, log string) bool {
	return a.config.Guard.Allow(c.principal, auth.Read, log) == nil
}

// tenantMayRead checks the right of a principal that is given by its [auth.Principal.Tenant].
func (s *Server) tenantMayRead(tenant, log string) bool {
	return s.config.Guard.Allow(cmp.Or(auth.Principal(tenant), auth.Anonymous), auth.Read, log) == nil
}

func (a api) CommitOffsets(ctx context.Context, req *pb.CommitOffsetsRequest) (*pb.CommitOffsetsResponse, error) {
	c := callOf(ctx)
	if err := a.allowGroup(c, req.Group); err != nil {
		return nil, err
	}
	if err := a.groups.Err(); err != nil {
		return nil, err
	}
	var commits []commit
	for _, o := range req.Offsets {
		if err := engine.CheckName(o.Log); err != nil { // an unset variable must not move the group in the default log
			return nil, err
		}
		log, p, err := a.partition(c, auth.Read, o.Log, o.Partition)
		if err != nil {
			return nil, err
		}
		o.LeaderEpoch, o.Negative = nil, nil
		commits = append(commits, commit{o, log, p})
	}
	if err := a.checkEnds(ctx, commits); err != nil {
		return nil, err
	} else if err := a.groups.Commit(c.principal.Tenant(), req.Group, req.Offsets); err != nil {
		return nil, err
	}
	return new(pb.CommitOffsetsResponse), nil
}

func (a api) FetchOffsets(ctx context.Context, req *pb.FetchOffsetsRequest) (*pb.FetchOffsetsResponse, error) {
	c := callOf(ctx)
	if err := a.coordinate(ctx, req.Group); err != nil {
		return nil, err
	}
	answer := new(pb.FetchOffsetsResponse)
	for _, o := range a.config.Engine.Group(req.Group).GetOffsets() {
		if a.mayRead(c, o.Log) && o.Negative == nil {
			answer.Offsets = append(answer.Offsets, &pb.GroupOffset{Log: o.Log, Partition: o.Partition, Offset: o.Offset, Metadata: o.Metadata})
		}
	}
	return answer, c.bookAnswer(proto.Size(answer))
}

func (a api) DeleteGroup(ctx context.Context, req *pb.DeleteGroupRequest) (*pb.DeleteGroupResponse, error) {
	c := callOf(ctx)
	if err := a.coordinate(ctx, req.Group); err != nil {
		return nil, err
	}
	for _, o := range a.config.Engine.Group(req.Group).GetOffsets() {
		if !a.mayRead(c, o.Log) { // the error must not name that log
			return nil, reason.New(reason.Denied, "group %q has offsets of a log that the ACL does not allow %q to read", req.Group, c.principal)
		}
	}
	var err error
	switch {
	case req.Force && req.IdleMs > 0:
		err = reason.New(reason.Invalid, "a group with members is not idle: want either force or idle_ms")
	case req.Force:
		err = a.groups.ForceDelete(req.Group)
	case req.IdleMs > 0:
		err = a.config.Engine.DeleteIdleGroup(req.Group, idleTime(req.IdleMs))
	default:
		err = a.groups.Delete(req.Group)
	}
	if err != nil {
		return nil, err
	}
	c.logger().Info("group deleted", "group", req.Group)
	return new(pb.DeleteGroupResponse), nil
}

func (a api) ListGroups(ctx context.Context, req *pb.ListGroupsRequest) (*pb.ListGroupsResponse, error) {
	c, answer := callOf(ctx), new(pb.ListGroupsResponse)
	if err := a.groups.Confirm(ctx); err != nil {
		return nil, err
	}
	views, err := a.groups.Views()
	if err != nil {
		return nil, err
	}
	for _, v := range views {
		if !strings.HasPrefix(v.Name, req.Prefix) || a.config.Guard.Allow(c.principal, auth.Group, v.Name) != nil {
			continue
		}
		if info, err := a.describeGroup(c, v.Name); err == nil {
			answer.Groups = append(answer.Groups, info)
		} else if reason.Of(err) != reason.NoSuchGroup { // it may have ended just now
			return nil, err
		}
	}
	a.addRemoteEnds(answer.Groups...)
	return answer, nil
}

func (a api) DescribeGroup(ctx context.Context, req *pb.DescribeGroupRequest) (*pb.GroupInfo, error) {
	c := callOf(ctx)
	if err := a.coordinate(ctx, req.Group); err != nil {
		return nil, err
	}
	info, err := a.describeGroup(c, req.Group)
	if err == nil {
		a.addRemoteEnds(info)
	}
	return info, err
}

// describeGroup leaves out the logs that the caller may not read.
func (a api) describeGroup(c *call, name string) (*pb.GroupInfo, error) {
	info, err := a.groups.Describe(name)
	if err != nil {
		return nil, err
	}
	return info, a.showGroup(c, info)
}

// showGroup drops the partitions that the caller may not read, and books the rest.
func (a api) showGroup(c *call, info *pb.GroupInfo) error {
	info.Partitions = slices.DeleteFunc(info.Partitions, func(p *pb.GroupPartition) bool { return !a.mayRead(c, p.Log) })
	return c.bookAnswer(proto.Size(info) + itemCost*(1+len(info.Members)+len(info.Partitions)))
}

// bookAnswer books size more bytes until the call ends. A call that is alone may exceed the budget.
func (c *call) bookAnswer(size int) error {
	return c.out.Grow(int64(size), budget.NearlyAll)
}
