// Package offsets finds offsets in a partition, by time or by leader epoch, and trims a partition up to an offset.
// The offsets that groups commit are in package groups.
package offsets

import (
	"golang.org/x/sync/semaphore"

	"github.com/tidemark/tidemark/service/internal/kafka/caller"
	"github.com/tidemark/tidemark/service/internal/kafka/lookup"
)

// API serves one connection.
type API struct {
	caller   *caller.Caller
	logs     *lookup.Logs
	searches *semaphore.Weighted
}

// New returns the API for c. Each search by time takes one unit of searches.
func New(c *caller.Caller, logs *lookup.Logs, searches *semaphore.Weighted) *API {
	return &API{caller: c, logs: logs, searches: searches}
}
