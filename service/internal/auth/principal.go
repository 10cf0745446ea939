package auth

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/cespare/xxhash/v2"
)

// Sees reports whether p has any right to a log. Only then may p learn that the log exists.
func (g *Guard) Sees(p Principal, log string) bool {
	return slices.ContainsFunc([]Action{Read, Append, Trim, Admin}, func(a Action) bool { return g.Allow(p, a, log) == nil })
}

// ScopeProducer maps the id of a producer between p's view and the engine's, in either direction.
// So two principals may both pick the id 1, and the engine still sees two producers. Anyone can
// compute the mapping, so only [Principal.Owner] keeps one principal from the producers of another.
func (p Principal) ScopeProducer(id uint64) uint64 {
	if p == Anonymous {
		return id
	}
	return id ^ xxhash.Sum64String(string(p))>>1
}

// Owner returns the number that entries store beside the id of a producer of p. It is 0 for [Anonymous].
func (p Principal) Owner() uint64 {
	if p == Anonymous {
		return 0
	}
	hash := sha256.Sum256([]byte(p))
	return max(1, binary.LittleEndian.Uint64(hash[:]))
}

// Tenant returns the name under which p has its shares of the server. It is empty for [Anonymous].
func (p Principal) Tenant() string {
	if p == Anonymous {
		return ""
	}
	return string(p)
}
