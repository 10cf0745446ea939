// Package security answers the tools that ask for users, ACLs and quotas. Those come from the server's files and flags,
// so it refuses each change.
package security

import (
	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/budget"
	"github.com/tidemark/tidemark/service/internal/kafka/caller"
)

// API serves one connection.
type API struct {
	guard                *auth.Guard
	caller               *caller.Caller
	appendRate, readRate *budget.Rate
}

// New returns the API for c. A nil rate is no limit.
func New(guard *auth.Guard, c *caller.Caller, appendRate, readRate *budget.Rate) *API {
	return &API{guard: guard, caller: c, appendRate: appendRate, readRate: readRate}
}
