// Package groups serves the APIs of consumer groups. It checks the caller's rights and translates the errors. The
// groups themselves, with their rules, are in package group.
//
//	classic.go   the members of the classic protocol
//	consumer.go  the members of the consumer protocol (KIP-848); consumerdescribe.go describes their groups
//	admin.go     describes, lists and deletes groups
//	commit.go    commits and deletes offsets; committed.go returns them, and transactional.go adds them to a transaction
//
// The server saves each assignment, so members keep their partitions when it restarts. franz-go is an
// exception if it sends a heartbeat while the server is down. It then joins the group again by itself.
package groups

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/group"
	"github.com/tidemark/tidemark/service/internal/kafka/caller"
	"github.com/tidemark/tidemark/service/internal/kafka/lookup"
	"github.com/tidemark/tidemark/service/internal/kafka/recreated"
)

// Shared is what the connections of a listener share.
type Shared struct {
	Engine      *engine.Engine
	Coordinator *group.Coordinator
	Reached     *recreated.Marks // how far any consumer has fetched
}

// API serves one connection.
type API struct {
	*Shared
	caller *caller.Caller
	logs   *lookup.Logs

	groupLogs recreated.Marks // the logs for which the client has learned or committed an offset
}

func New(shared *Shared, c *caller.Caller, logs *lookup.Logs) *API {
	return &API{Shared: shared, caller: c, logs: logs}
}

func (a *API) client() group.Client {
	return group.Client{ID: a.caller.ClientID, Host: a.caller.Host(), Principal: a.caller.Principal().Tenant()}
}

// groupCode returns Kafka's code for an error in the answer of a coordinator. There, clients treat
// the storage errors of a partition as fatal, and retry only the errors of a coordinator.
func (a *API) groupCode(err error) int16 {
	if refusal, ok := errors.AsType[*kerr.Error](err); ok {
		return refusal.Code // a step of the protocol, not a failure
	}
	switch code := a.caller.Code(err); code {
	case kerr.NotLeaderForPartition.Code:
		return kerr.NotCoordinator.Code
	case kerr.KafkaStorageError.Code, kerr.RequestTimedOut.Code:
		return kerr.CoordinatorNotAvailable.Code
	case kerr.MessageTooLarge.Code:
		return kerr.InvalidCommitOffsetSize.Code
	default:
		return code
	}
}
