package auth

import (
	"slices"

	"github.com/cespare/xxhash/v2"
)

// Sees reports whether p has any right to a log. Only then may p learn that the log exists.
func (g *Guard) Sees(p Principal, log string) bool {
	return slices.ContainsFunc([]Action{Read, Append, Trim, Admin}, func(a Action) bool { return g.Allow(p, a, log) == nil })
}

// ScopeProducer maps the id of a producer between p's view and the engine's, in either direction.
// So two principals may both pick the id 1, and the engine still sees two producers.
func (p Principal) ScopeProducer(id uint64) uint64 {
	if p == Anonymous {
		return id
	}
	return id ^ xxhash.Sum64String(string(p))>>1
}
