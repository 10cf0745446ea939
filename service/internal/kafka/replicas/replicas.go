// Package replicas moves partitions, elects their preferred leaders, and reports the sizes of this server's replicas.
package replicas

import (
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/kafka/caller"
	"github.com/tidemark/tidemark/service/internal/kafka/lookup"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
)

// API serves one connection.
type API struct {
	engine *engine.Engine
	caller *caller.Caller
	logs   *lookup.Logs
}

func New(e *engine.Engine, c *caller.Caller, logs *lookup.Logs) *API {
	return &API{engine: e, caller: c, logs: logs}
}

// movable returns the logs that the client may move or see.
func (a *API) movable() []*engine.Log {
	if a.caller.AllowCluster() != nil {
		return a.logs.AllVisible()
	}
	a.logs.CatchUp()
	return a.engine.Logs()
}

// withPartition returns a log that has partition n, unless denied is not nil.
func (a *API) withPartition(name string, n int32, denied error) (*engine.Log, error) {
	log, err := a.logs.Find(name, n, denied)
	if err == nil {
		_, err = log.Partition(uint32(n))
	}
	return log, wire.UnknownIfIllegal(err)
}
