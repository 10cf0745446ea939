package kafka

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/auth"
	"github.com/tidemark/tidemark/service/engine"
	"github.com/tidemark/tidemark/service/reason"
)

// allowMoves checks the right to move replicas and leaders.
func (c *conn) allowMoves() error {
	return as(kerr.ClusterAuthorizationFailed, c.allow(auth.Cluster, ""))
}

// movable returns the logs that the client may move or see.
func (c *conn) movable() []*engine.Log {
	if c.allowMoves() != nil {
		return c.visibleLogs()
	}
	c.catchUp()
	return c.Engine.Logs()
}

// withPartition returns a log that has partition n, unless denied is not nil.
func (c *conn) withPartition(name string, n int32, denied error) (*engine.Log, error) {
	log, err := c.find(name, n, denied)
	if err == nil {
		_, err = log.Partition(uint32(n))
	}
	return log, unknownIfIllegal(err)
}

// alterPartitionReassignments commits all acceptable changes in one command, and does not wait for the moves.
func (c *conn) alterPartitionReassignments(ctx context.Context, req *kmsg.AlterPartitionAssignmentsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.AlterPartitionAssignmentsResponse)
	resp.AllowReplicationFactorChange = req.AllowReplicationFactorChange
	err := c.allowMoves()
	if err == nil {
		err = c.catchUp()
	}
	var changes []engine.Assignment
	var pending []*kmsg.AlterPartitionAssignmentsResponseTopicPartition // one for each change
	for _, topic := range req.Topics {
		results := make([]kmsg.AlterPartitionAssignmentsResponseTopicPartition, len(topic.Partitions))
		for i, p := range topic.Partitions {
			needed, refusal := false, err
			if err == nil {
				needed, refusal = c.checkMove(topic.Topic, p, req.AllowReplicationFactorChange)
			}
			results[i].Partition, results[i].ErrorCode, results[i].ErrorMessage = p.Partition, c.adminCode(refusal), message(refusal)
			if needed && refusal == nil {
				changes = append(changes, engine.Assignment{Log: topic.Topic, Partition: uint32(p.Partition), Members: memberIDs(p.Replicas)})
				pending = append(pending, &results[i])
			}
		}
		resp.Topics = append(resp.Topics, kmsg.AlterPartitionAssignmentsResponseTopic{Topic: topic.Topic, Partitions: results})
	}
	if changes != nil {
		var refusals []error
		if refusals, err = c.placement().Assign(ctx, changes); err != nil {
			refusals = slices.Repeat([]error{err}, len(changes))
		}
		for i, refusal := range refusals {
			if errors.Is(refusal, engine.ErrNoMove) {
				refusal = as(kerr.NoReassignmentInProgress, refusal)
			} else if reason.Of(refusal) == reason.Invalid {
				refusal = as(kerr.InvalidReplicaAssignment, refusal)
			} else if refusal == nil {
				c.logger().Info("partition reassigned", "log", changes[i].Log, "partition", changes[i].Partition, "members", changes[i].Members)
			}
			pending[i].ErrorCode, pending[i].ErrorMessage = c.adminCode(refusal), message(refusal)
		}
	}
	resp.ErrorCode, resp.ErrorMessage = c.adminCode(err), message(err)
	return resp
}

// checkMove checks the new replicas of a partition, and reports whether they change anything. Null cancels its move.
func (c *conn) checkMove(topic string, p kmsg.AlterPartitionAssignmentsRequestTopicPartition, mayResize bool) (needed bool, err error) {
	log, err := c.withPartition(topic, p.Partition, nil)
	if err != nil {
		return false, err
	}
	r := log.ReplicasOf(uint32(p.Partition))
	switch wrong := c.checkReplicas(p.Replicas); {
	case p.Replicas == nil && !r.Moving:
		return false, invalid(kerr.NoReassignmentInProgress, "log %s, partition %d is not moving", topic, p.Partition)
	case p.Replicas == nil:
	case wrong != nil:
		return false, wrong
	case !mayResize && len(p.Replicas) != len(r.Members):
		return false, invalid(kerr.InvalidReplicationFactor, "got %d replicas, and the request allows only the present %d", len(p.Replicas), len(r.Members))
	case slices.Equal(p.Replicas, brokerIDs(r.Members)):
		return false, nil
	}
	return true, as(kerr.InvalidReplicaAssignment, c.placement().Err())
}

// listPartitionReassignments lists the moves and the repairs that run or wait.
func (c *conn) listPartitionReassignments(_ context.Context, req *kmsg.ListPartitionReassignmentsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.ListPartitionReassignmentsResponse)
	if err := c.catchUp(); err != nil { // a tool would take an old list for the end of its moves
		resp.ErrorCode, resp.ErrorMessage = c.adminCode(err), message(err)
		return resp
	}
	asked := map[topicPartition]bool{}
	for _, topic := range req.Topics {
		for _, n := range topic.Partitions {
			asked[topicPartition{topic.Topic, n}] = true
		}
	}
	for _, log := range c.movable() {
		moves := kmsg.ListPartitionReassignmentsResponseTopic{Topic: log.Name}
		for n, r := range log.Replicas() {
			if r.Moving && (req.Topics == nil || asked[topicPartition{log.Name, int32(n)}]) {
				moves.Partitions = append(moves.Partitions, kmsg.ListPartitionReassignmentsResponseTopicPartition{
					Partition: int32(n), Replicas: brokerIDs(r.Members, r.Leaving), AddingReplicas: brokerIDs(r.Adding), RemovingReplicas: brokerIDs(r.Leaving),
				})
			}
		}
		if moves.Partitions != nil {
			resp.Topics = append(resp.Topics, moves)
		}
	}
	return resp
}

const preferred, unclean = 0, 1 // types of elections

// electLeaders hands partitions to their preferred leaders, and waits a few seconds for that.
func (c *conn) electLeaders(ctx context.Context, req *kmsg.ElectLeadersRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.ElectLeadersResponse)
	all := req.Topics == nil
	if req.ElectionType != preferred && req.ElectionType != unclean && (all || len(req.Topics) > 0) {
		resp.ErrorCode = c.code(invalid(kerr.InvalidRequest, "got the election type %d, want 0 (preferred) or 1 (unclean)", req.ElectionType))
	} else if all {
		for _, log := range c.movable() {
			topic := kmsg.ElectLeadersRequestTopic{Topic: log.Name}
			for n := range int32(log.Config.Partitions) {
				topic.Partitions = append(topic.Partitions, n)
			}
			req.Topics = append(req.Topics, topic)
		}
	}
	c.catchUp() // the client may have changed the preferred leaders on another broker
	due := map[*engine.Log][]uint32{}
	var reports []func() // fill in the results of the due partitions
	for _, topic := range req.Topics {
		results := make([]kmsg.ElectLeadersResponseTopicPartition, 0, len(topic.Partitions))
		for _, n := range topic.Partitions {
			log, err := c.checkElection(topic.Topic, n, req.ElectionType)
			result := kmsg.ElectLeadersResponseTopicPartition{Partition: n, ErrorCode: resp.ErrorCode, ErrorMessage: message(err)}
			if err == errNoElection && all {
				continue
			} else if err == errNoElection { // the metrics must not count it as a refusal
				result.ErrorCode = cmp.Or(resp.ErrorCode, kerr.ElectionNotNeeded.Code)
			} else if resp.ErrorCode == 0 {
				result.ErrorCode = c.adminCode(err)
			}
			if results = append(results, result); result.ErrorCode == 0 {
				result := &results[len(results)-1]
				due[log], reports = append(due[log], uint32(n)), append(reports, func() {
					if !hasPreferredLeader(c.newest(log), uint32(n)) {
						result.ErrorCode, result.ErrorMessage = kerr.PreferredLeaderNotAvailable.Code, new("the first replica is down, behind or short of space")
					}
				})
			}
		}
		resp.Topics = append(resp.Topics, kmsg.ElectLeadersResponseTopic{Topic: topic.Topic, Partitions: results})
	}
	if len(due) > 0 {
		c.placement().ElectPreferred(ctx, due) // the leaders show the outcome
	}
	for _, report := range reports {
		report()
	}
	return resp
}

// checkElection returns the log of a partition that needs an election, and may have one. The right to
// change the log is enough to learn that it needs none.
func (c *conn) checkElection(topic string, n int32, kind int8) (*engine.Log, error) {
	var denied error
	if c.allowMoves() != nil {
		denied = c.allow(auth.Admin, topic)
	}
	log, err := c.withPartition(topic, n, denied)
	if err != nil {
		return nil, err
	}
	switch p, _ := log.Partition(uint32(n)); {
	case kind == unclean && p.Leader().Peer != nil || hasPreferredLeader(log, uint32(n)):
		return nil, errNoElection
	case kind == unclean:
		return nil, invalid(kerr.EligibleLeadersNotAvailable, "a leader needs a majority; without one, see tidemark promote --force")
	}
	return log, cmp.Or(c.allowMoves(), as(kerr.PreferredLeaderNotAvailable, c.placement().Err()))
}

var errNoElection = invalid(kerr.ElectionNotNeeded, "the partition has that leader already")

func hasPreferredLeader(log *engine.Log, n uint32) bool {
	p, _ := log.Partition(n)
	return p.Leader().Peer.GetId() == log.ReplicasOf(n).Members[0]
}
