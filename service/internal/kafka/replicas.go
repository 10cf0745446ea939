package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/auth"
	"github.com/tidemark/tidemark/service/engine"
)

// listPartitionReassignments lists none: every member has every partition, so no partition moves.
func (c *conn) listPartitionReassignments(_ context.Context, req *kmsg.ListPartitionReassignmentsRequest) kmsg.Response {
	return req.ResponseKind()
}

const preferred, unclean = 0, 1 // types of elections

// electLeaders moves no leader. It says for each partition whether an election would have changed it.
func (c *conn) electLeaders(ctx context.Context, req *kmsg.ElectLeadersRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.ElectLeadersResponse)
	all := req.Topics == nil
	if req.ElectionType != preferred && req.ElectionType != unclean && (all || len(req.Topics) > 0) {
		resp.ErrorCode = c.code(invalid(kerr.InvalidRequest, "got the election type %d, want 0 (preferred) or 1 (unclean)", req.ElectionType))
	} else if all {
		for _, log := range c.visibleLogs() {
			topic := kmsg.ElectLeadersRequestTopic{Topic: log.Name}
			for n := range int32(log.Config.Partitions) {
				topic.Partitions = append(topic.Partitions, n)
			}
			req.Topics = append(req.Topics, topic)
		}
	}
	for _, topic := range req.Topics {
		results := kmsg.ElectLeadersResponseTopic{Topic: topic.Topic}
		for _, n := range topic.Partitions {
			_, p, err := c.partition(ctx, auth.Admin, topic.Topic, n)
			result := kmsg.ElectLeadersResponseTopicPartition{Partition: n, ErrorCode: c.adminCode(err), ErrorMessage: message(err)}
			if resp.ErrorCode != 0 {
				result.ErrorCode = resp.ErrorCode
			} else if err == nil {
				code, why := c.noElection(p.Leader(), req.ElectionType)
				result.ErrorCode, result.ErrorMessage = code.Code, &why
			}
			if !all || result.ErrorCode != kerr.ElectionNotNeeded.Code {
				results.Partitions = append(results.Partitions, result)
			}
		}
		resp.Topics = append(resp.Topics, results)
	}
	return resp
}

// noElection says why a partition keeps its leader.
func (c *conn) noElection(leader engine.Leader, kind int8) (*kerr.Error, string) {
	switch members := c.Engine.Members(); {
	case leader.Peer != nil && (kind == unclean || len(members) > 0 && leader.Peer.Id == members[0].Id):
		return kerr.ElectionNotNeeded, "the partition has that leader already"
	case kind == unclean:
		return kerr.EligibleLeadersNotAvailable, "a leader needs a majority; without one, see tidemark promote --force"
	}
	return kerr.PreferredLeaderNotAvailable, "Tidemark has no preferred leaders: use tidemark transfer"
}
