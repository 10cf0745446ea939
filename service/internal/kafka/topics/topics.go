// Package topics creates, grows and deletes topics, and describes and alters configs. Any member of a cluster takes
// these requests. Package settings knows what each config means, and package replication chooses the replicas.
package topics

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/gate"
	"github.com/tidemark/tidemark/service/internal/kafka/caller"
	"github.com/tidemark/tidemark/service/internal/kafka/lookup"
	"github.com/tidemark/tidemark/service/internal/kafka/settings"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
	"github.com/tidemark/tidemark/service/internal/plain"
	"github.com/tidemark/tidemark/service/reason"
)

// Shared is what the connections of a listener share.
type Shared struct {
	Engine *engine.Engine
	Broker *settings.Broker

	altering gate.Named // held from reading the configuration of a log until its update
}

// API serves one connection.
type API struct {
	*Shared
	caller *caller.Caller
	logs   *lookup.Logs
	self   wire.Address
}

// New returns the API for c, which reaches this server at self.
func New(shared *Shared, c *caller.Caller, logs *lookup.Logs, self wire.Address) *API {
	return &API{Shared: shared, caller: c, logs: logs, self: self}
}

// lockTopic takes altering for one topic. A client that may not change the topic must not hold up one that may.
func (a *API) lockTopic(name string) (unlock func()) {
	if a.caller.Allow(auth.Admin, name) != nil {
		return func() {}
	}
	a.altering.Lock(name)
	return func() { a.altering.Unlock(name) }
}

// update updates a log. members has those of its new partitions, or is nil.
func (a *API) update(ctx context.Context, name string, config *pb.LogConfig, members [][]uint64) error {
	if err := ctx.Err(); err != nil { // a request may ask for thousands of syncs
		return err
	}
	_, err := engine.TenantOf(a.Engine, a.caller.Principal().Tenant()).UpdateLog(name, config, members...)
	if err == nil {
		a.caller.Logger().Info("log updated", "log", name, "config", string(plain.Marshal(config)))
	}
	return tooManyPartitions(err)
}

func tooManyPartitions(err error) error {
	if reason.Of(err) == reason.TooLarge {
		return wire.As(kerr.PolicyViolation, err)
	}
	return err
}
