package metadata

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
	"github.com/tidemark/tidemark/service/reason"
)

// FindCoordinator names the leader of the meta log, which coordinates all groups and all transactions.
func (a *API) FindCoordinator(_ context.Context, req *kmsg.FindCoordinatorRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.FindCoordinatorResponse)
	if req.Version < 4 {
		found := a.coordinator(req.CoordinatorType, req.CoordinatorKey)
		resp.ErrorCode = found.ErrorCode
		resp.ErrorMessage = found.ErrorMessage
		resp.NodeID = found.NodeID
		resp.Host = found.Host
		resp.Port = found.Port
	}
	for _, key := range req.CoordinatorKeys {
		resp.Coordinators = append(resp.Coordinators, a.coordinator(req.CoordinatorType, key))
	}
	return resp
}

func (a *API) coordinator(kind int8, key string) kmsg.FindCoordinatorResponseCoordinator {
	const ofGroup, ofTransaction = 0, 1
	var found node
	var err error
	switch kind {
	case ofGroup:
		err = wire.As(kerr.GroupAuthorizationFailed, a.caller.Allow(auth.Group, key))
		if err == nil {
			found, err = a.groupCoordinator()
		}
	case ofTransaction:
		if key != "" { // InitProducerId refuses that id, with a clearer error
			err = wire.As(kerr.TransactionalIDAuthorizationFailed, a.caller.Allow(auth.Transaction, key))
		}
		if err == nil {
			found, err = a.groupCoordinator()
		}
	default:
		err = wire.Invalid(kerr.InvalidRequest, "FindCoordinator: the server has no coordinator of type %d", kind)
	}
	if err != nil {
		return kmsg.FindCoordinatorResponseCoordinator{
			Key:          key,
			NodeID:       -1,
			Port:         -1,
			ErrorCode:    a.caller.Code(err),
			ErrorMessage: wire.Message(err),
		}
	}
	return kmsg.FindCoordinatorResponseCoordinator{Key: key, NodeID: found.id, Host: found.Host, Port: found.Port}
}

// groupCoordinator waits for an election, so that it does not name a dead coordinator.
func (a *API) groupCoordinator() (node, error) {
	if found, ok := nodeOf(a.engine, a.self, engine.HearsayOf(a.engine).Coordinator()); ok {
		return found, nil
	}
	err := a.logs.CatchUp()
	found, ok := nodeOf(a.engine, a.self, a.engine.Coordinator().Peer)
	if err == nil && !ok {
		err = reason.New(reason.NotLeader, "the meta log has no leader with a Kafka listener")
	}
	return found, wire.As(kerr.CoordinatorNotAvailable, err)
}
