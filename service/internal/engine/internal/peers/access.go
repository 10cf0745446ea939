package peers

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
	"github.com/tidemark/tidemark/service/reason"
)

// Access compares whom the members let in. Each member checks its own callers, and can serve all logs.
// So the most open member decides how safe the cluster is.
//
// A member of the release 1a442383 does not tell its access, and is left out.
type Access struct{ *Table }

func (t *Table) Access() Access { return Access{t} }

// Own returns this server's access, or nil if it has no clients.
func (t Access) Own() *peerpb.Access { return t.options.OwnAccess() }

// accessHolder is a member with the access that it has told last.
type accessHolder struct {
	*peerpb.Access
	peer *pb.Peer
}

func (t Access) holders() (all []accessHolder) {
	for _, p := range t.Members() {
		hello, _ := t.Heard(p.Id)
		h := accessHolder{hello.GetAccess(), hello.GetFrom()}
		if p.Id == t.Self().Id {
			h = accessHolder{t.Own(), t.Self()}
		}
		if h.Access != nil {
			all = append(all, h)
		}
	}
	return all
}

func identifies(a *peerpb.Access) bool { return storage.GuardsOf(a).Credentials }

// demandsCredentials is false while a cluster turns its authentication on or off.
func demandsCredentials(a *peerpb.Access) bool { return identifies(a) && !a.AllowAnonymous }

// Guarded returns the name of a member that demands credentials, or "".
func (t Access) Guarded() string { return *t.guarded.Load() }

// CheckNewcomer refuses an empty server that lacks a guard of this member.
func (t Access) CheckNewcomer(who *peerpb.Identify) error {
	own, name := t.Own(), who.Peer.GetName()
	switch {
	case who.ClusterId != "" || who.Access == nil:
	case demandsCredentials(own) && !identifies(who.Access):
		return reason.New(reason.Invalid, "the cluster demands credentials, and %s would serve its logs to anyone: restart it with the --tokens or --client-ca of the members", name)
	case own.GetAcl() != 0 && who.Access.Acl == 0:
		return reason.New(reason.Invalid, "the cluster has an ACL, and %s would let each caller do everything: restart it with the --acl of the members", name)
	}
	return nil
}

// Warnings names the members that let other callers in than the rest.
func (t Access) Warnings() (warnings []string) {
	all := t.holders()
	// compare groups the members by a trait. It leaves out those with the trait "".
	compare := func(subject, remedy string, trait func(accessHolder) string) {
		var traits []string
		names := map[string][]string{}
		for _, h := range all {
			own := trait(h)
			if own == "" {
				continue
			}
			if names[own] == nil {
				traits = append(traits, own)
			}
			names[own] = append(names[own], h.peer.Name)
		}
		if len(traits) < 2 {
			return
		}
		var groups []string
		for _, trait := range traits {
			groups = append(groups, trait+" on "+strings.Join(names[trait], ", "))
		}
		warnings = append(warnings, fmt.Sprintf("the members differ in %s (%s): %s", subject, strings.Join(groups, "; "), remedy))
	}

	compare("their tokens", "give all the same file as --tokens", func(h accessHolder) string { return content(h.Tokens) })
	compare("their client CAs", "give all the same file as --client-ca", func(h accessHolder) string { return content(h.ClientCas) })
	compare("their ACL", "give all the same file as --acl", func(h accessHolder) string { return content(h.Acl) })
	compare("callers without credentials", "set --allow-anonymous on all or on none", func(h accessHolder) string {
		return admission(h.Access, h.AllowAnonymous)
	})
	compare("Kafka clients without credentials", "set --kafka-allow-anonymous on all or on none", func(h accessHolder) string {
		if h.peer.KafkaAddress == "" {
			return ""
		}
		return admission(h.Access, h.KafkaAllowAnonymous)
	})
	return warnings
}

func content(digest uint64) string {
	if digest == 0 {
		return "none"
	}
	return fmt.Sprintf("version %08x", uint32(digest))
}

// admission is "" for a member without tokens and client CAs. Its flag does not matter beside that lack.
func admission(a *peerpb.Access, allowed bool) string {
	switch {
	case !identifies(a):
		return ""
	case allowed:
		return "allowed"
	}
	return "refused"
}

// refresh puts reloaded files into the hellos and into the directory's guards, and logs each new warning.
func (t Access) refresh() {
	if t.options.Access == nil {
		return
	}
	own, warnings, all := t.Own(), t.Warnings(), t.holders()
	guarded := ""
	if i := slices.IndexFunc(all, func(h accessHolder) bool { return demandsCredentials(h.Access) }); i >= 0 {
		guarded = all[i].peer.Name
	}
	t.guarded.Store(&guarded)

	t.mu.Lock()
	before := t.mu.access
	t.mu.Unlock()
	if storage.GuardsOf(own) != storage.GuardsOf(before) {
		t.dir.RememberGuards(own)
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	if !proto.Equal(own, t.mu.access) {
		t.mu.access = own
	}
	for _, warning := range warnings {
		if !slices.Contains(t.mu.accessWarnings, warning) {
			t.dir.Logger.Warn("the members let different callers in", "detail", warning)
		}
	}
	t.mu.accessWarnings = warnings
}
