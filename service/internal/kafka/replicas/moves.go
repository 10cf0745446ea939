package replicas

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/kafka/replication"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
	"github.com/tidemark/tidemark/service/reason"
)

// AlterReassignments commits all acceptable changes in one command, and does not wait for the moves.
func (a *API) AlterReassignments(ctx context.Context, req *kmsg.AlterPartitionAssignmentsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.AlterPartitionAssignmentsResponse)
	resp.AllowReplicationFactorChange = req.AllowReplicationFactorChange
	err := a.caller.AllowCluster()
	if err == nil {
		err = a.logs.CatchUp()
	}
	var changes []engine.Assignment
	var pending []*moveResult // one for each change
	for _, topic := range req.Topics {
		results := make([]moveResult, len(topic.Partitions))
		for i, p := range topic.Partitions {
			needed := false
			refusal := err
			if err == nil {
				needed, refusal = a.checkMove(req, topic.Topic, p)
			}
			results[i].Partition = p.Partition
			results[i].ErrorCode = a.caller.AdminCode(refusal)
			results[i].ErrorMessage = wire.Message(refusal)
			if needed && refusal == nil {
				changes = append(changes, engine.Assignment{
					Log:       topic.Topic,
					Partition: uint32(p.Partition),
					Members:   wire.MemberIDs(p.Replicas),
				})
				pending = append(pending, &results[i])
			}
		}
		resp.Topics = append(resp.Topics, kmsg.AlterPartitionAssignmentsResponseTopic{Topic: topic.Topic, Partitions: results})
	}
	if changes != nil {
		err = a.assign(ctx, changes, pending)
	}
	resp.ErrorCode = a.caller.AdminCode(err)
	resp.ErrorMessage = wire.Message(err)
	return resp
}

type (
	move       = kmsg.AlterPartitionAssignmentsRequestTopicPartition
	moveResult = kmsg.AlterPartitionAssignmentsResponseTopicPartition
)

// assign commits changes, and fills in the result of each. It returns an error if the whole command has failed.
func (a *API) assign(ctx context.Context, changes []engine.Assignment, results []*moveResult) error {
	refusals, err := engine.PlacementOf(a.engine).Assign(ctx, changes)
	if err != nil {
		refusals = slices.Repeat([]error{err}, len(changes))
	}
	for i, refusal := range refusals {
		switch {
		case refusal == nil:
			moved := changes[i]
			a.caller.Logger().Info("partition reassigned",
				"log", moved.Log, "partition", moved.Partition, "members", moved.Members)
		case errors.Is(refusal, engine.ErrNoMove):
			refusal = wire.As(kerr.NoReassignmentInProgress, refusal)
		case reason.Of(refusal) == reason.Invalid:
			refusal = wire.As(kerr.InvalidReplicaAssignment, refusal)
		}
		results[i].ErrorCode = a.caller.AdminCode(refusal)
		results[i].ErrorMessage = wire.Message(refusal)
	}
	return err
}

// checkMove checks the new replicas of a partition, and reports whether they change anything. Null cancels its move.
func (a *API) checkMove(req *kmsg.AlterPartitionAssignmentsRequest, topic string, p move) (needed bool, err error) {
	log, err := a.withPartition(topic, p.Partition, nil)
	if err != nil {
		return false, err
	}
	r := log.ReplicasOf(uint32(p.Partition))
	switch wrong := replication.CheckReplicas(a.engine, p.Replicas); {
	case p.Replicas == nil && !r.Moving:
		return false, wire.Invalid(kerr.NoReassignmentInProgress, "log %s, partition %d is not moving", topic, p.Partition)
	case p.Replicas == nil:
	case wrong != nil:
		return false, wrong
	case !req.AllowReplicationFactorChange && len(p.Replicas) != len(r.Members):
		return false, wire.Invalid(kerr.InvalidReplicationFactor,
			"got %d replicas, and the request allows only the present %d", len(p.Replicas), len(r.Members))
	case slices.Equal(p.Replicas, wire.BrokerIDs(r.Members)):
		return false, nil
	}
	return true, wire.As(kerr.InvalidReplicaAssignment, engine.PlacementOf(a.engine).Err())
}

// ListReassignments lists the moves and the repairs that run or wait.
func (a *API) ListReassignments(_ context.Context, req *kmsg.ListPartitionReassignmentsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.ListPartitionReassignmentsResponse)
	if err := a.logs.CatchUp(); err != nil { // a tool would take an old list for the end of its moves
		resp.ErrorCode = a.caller.AdminCode(err)
		resp.ErrorMessage = wire.Message(err)
		return resp
	}
	asked := map[wire.TopicPartition]bool{}
	for _, topic := range req.Topics {
		for _, n := range topic.Partitions {
			asked[wire.At(topic.Topic, n)] = true
		}
	}
	for _, log := range a.movable() {
		moves := kmsg.ListPartitionReassignmentsResponseTopic{Topic: log.Name}
		for n, r := range log.Replicas() {
			if r.Moving && (req.Topics == nil || asked[wire.At(log.Name, int32(n))]) {
				moves.Partitions = append(moves.Partitions, kmsg.ListPartitionReassignmentsResponseTopicPartition{
					Partition:        int32(n),
					Replicas:         wire.BrokerIDs(r.Members, r.Leaving),
					AddingReplicas:   wire.BrokerIDs(r.Adding),
					RemovingReplicas: wire.BrokerIDs(r.Leaving),
				})
			}
		}
		if moves.Partitions != nil {
			resp.Topics = append(resp.Topics, moves)
		}
	}
	return resp
}
