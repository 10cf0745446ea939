package auth

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
)

// Digests identify the files in force, so that the members of a cluster can compare theirs. They do not
// depend on comments, on the layout or on the order of the entries. A file that is not configured has 0,
// and so has an ACL that allows everything.
type Digests struct{ Tokens, ClientCAs, ACL uint64 }

// Digests returns those of the files in force.
func (g *Guard) Digests() (d Digests) {
	if t := g.tokens.Load(); t != nil {
		d.Tokens = max(1, t.digest) // a file that stays empty is not parsed
	}
	if cas := g.clientCAs.Load(); cas != nil {
		d.ClientCAs = cas.digest
	}
	if l := g.acl.Load(); l != nil && !l.allowsEverything() {
		d.ACL = l.digest
	}
	return d
}

// digestOf sorts the entries. Its result is never 0.
func digestOf(entries []string) uint64 {
	slices.Sort(entries)
	hash := sha256.Sum256(fmt.Appendf(nil, "%q", slices.Compact(entries)))
	return max(1, binary.LittleEndian.Uint64(hash[:]))
}

func (t *tokens) entries() (all []string) {
	for hash, p := range t.byHash {
		all = append(all, fmt.Sprintf("%s %x", p, hash))
	}
	return all
}

func (l *acl) entries() (all []string) {
	for effect, rules := range map[string][]rule{"allow": l.allow, "deny": l.deny} {
		for _, r := range rules {
			all = append(all, fmt.Sprintf("%s %q %q %q %q %q", effect, r.principals, r.actions, r.logs, r.groups, r.transactionalIDs))
		}
	}
	return all
}
