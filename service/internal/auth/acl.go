package auth

import (
	"slices"
	"strings"

	"github.com/tidemark/tidemark/service/reason"
)

// Action is a kind of request that a rule allows or denies.
type Action string

// The actions. None implies another.
const (
	Append  Action = "append"  // append records to a log
	Read    Action = "read"    // read or tail a log
	Trim    Action = "trim"    // drop the oldest records of a log
	Admin   Action = "admin"   // create, configure or delete a log
	Monitor Action = "monitor" // see the metrics and the status of the server; has no log
	Group   Action = "group"   // join, describe or delete a consumer group, and use its offsets
	Cluster Action = "cluster" // manage the members of the cluster; has no log
	Backup  Action = "backup"  // copy all logs and groups; has no log. No wildcard allows it

	Transaction Action = "transaction" // use, describe or abort the transactions of a transactional id
)

var actions = []Action{Append, Read, Trim, Admin, Monitor, Group, Cluster, Backup, Transaction}

func (a Action) serverWide() bool { return a == Monitor || a == Cluster || a == Backup }
func (a Action) hasLog() bool     { return !a.serverWide() && a != Group && a != Transaction }

func (a Action) object() string {
	switch a {
	case Group:
		return "group"
	case Transaction:
		return "transactional id"
	}
	return "log"
}

// Allow returns nil if p may do a on the log with that name, and otherwise an error with
// [reason.Denied]. For the action Group, name is the name of a group, and for Transaction a transactional id.
// The name must be empty for Monitor, Cluster and Backup, and only for them. An ACL denies anything else.
func (g *Guard) Allow(p Principal, a Action, name string) error {
	switch {
	case p != "" && g.acl.Load().allows(p, a, name):
		return nil
	case a == Backup:
		return reason.New(reason.Denied, "the ACL does not allow %q the action %s; a rule must name it, since * does not include it", p, a)
	case name == "":
		return reason.New(reason.Denied, "the ACL does not allow %q the action %s", p, a)
	}
	return reason.New(reason.Denied, "the ACL does not allow %q the action %s on %s %.255q", p, a, a.object(), name)
}

// AllowSome returns nil if p may do a on at least one log or group, and otherwise an error with
// [reason.Denied]. That log or group need not exist.
func (g *Guard) AllowSome(p Principal, a Action) error {
	if a.serverWide() {
		return g.Allow(p, a, "")
	}
	if p != "" && g.acl.Load().allowsSome(p, a) {
		return nil
	}
	return reason.New(reason.Denied, "the ACL does not allow %q the action %s on any %s", p, a, a.object())
}

// An acl holds the rules of one file. The nil acl allows everything.
type acl struct {
	allow, deny []rule
	digest      uint64
}

type rule struct {
	principals, logs, groups, transactionalIDs patterns
	actions                                    []Action
}

// names returns the patterns that limit action a.
func (r *rule) names(a Action) patterns {
	switch a {
	case Group:
		return r.groups
	case Transaction:
		return r.transactionalIDs
	}
	return r.logs
}

func (r *rule) concerns(p Principal, a Action) bool {
	return slices.Contains(r.actions, a) && r.principals.match(string(p))
}

func (l *acl) allows(p Principal, a Action, name string) bool {
	if l == nil {
		return true
	}
	// In a request, an empty name means "default". It would slip past a rule that denies that log.
	if a.serverWide() != (name == "") {
		return false
	}
	return anyApplies(l.allow, p, a, name) && !anyApplies(l.deny, p, a, name)
}

// allowsSome tries each allowed pattern as if it were a name. Only a wildcard of a deny
// rule can match a * in that name. So the deny rule matches only if it covers the whole pattern.
func (l *acl) allowsSome(p Principal, a Action) bool {
	if l == nil {
		return true
	}
	for _, r := range l.allow {
		if !r.concerns(p, a) {
			continue
		}
		for _, allowed := range r.names(a) {
			if !anyApplies(l.deny, p, a, strings.Join(allowed, "*")) {
				return true
			}
		}
	}
	return false
}

// allowsEverything reports whether the rules keep nobody from a log or a group. As in allowsSome, only a wildcard
// matches the name *. Backup is left out, since it copies only what each caller may then read.
func (l *acl) allowsEverything() bool {
	return len(l.deny) == 0 && !slices.ContainsFunc(actions, func(a Action) bool {
		name := "*"
		if a.serverWide() {
			name = ""
		}
		return a != Backup && !l.allows("*", a, name)
	})
}

func (l *acl) mentions(p Principal) bool {
	return slices.ContainsFunc(slices.Concat(l.allow, l.deny), func(r rule) bool {
		return r.principals.match(string(p))
	})
}

func anyApplies(rules []rule, p Principal, a Action, name string) bool {
	for i := range rules {
		if r := &rules[i]; r.concerns(p, a) && r.names(a).match(name) {
			return true
		}
	}
	return false
}

// A pattern is the literal texts before, between and after its wildcards.
type pattern []string

func newPattern(text string) pattern { return strings.Split(text, "*") }

// match never backtracks: the first occurrence of each part leaves the most room for the rest.
func (p pattern) match(s string) bool {
	if len(p) == 1 {
		return s == p[0]
	}
	s, ok := strings.CutPrefix(s, p[0])
	for i := 1; ok && i < len(p)-1; i++ {
		_, s, ok = strings.Cut(s, p[i])
	}
	return ok && strings.HasSuffix(s, p[len(p)-1])
}

type patterns []pattern

func (ps patterns) match(s string) bool {
	return slices.ContainsFunc(ps, func(p pattern) bool { return p.match(s) })
}
