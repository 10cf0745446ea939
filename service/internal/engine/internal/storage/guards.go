package storage

import (
	"errors"

	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
	"github.com/tidemark/tidemark/service/reason"
)

// Guards says how a member has checked its callers in its last run. A member serves its replicas before it
// hears the others, so only its directory can tell it that it has lost a flag.
//
// Older versions ignore the Guards in server.json, and may drop them.
type Guards struct {
	Credentials bool `json:"credentials,omitempty"` // tokens or client CAs
	ACL         bool `json:"acl,omitempty"`         // one that does not allow everything
}

const allowAll = `{"rules": [{"principals": ["*"], "actions": ["*"], "logs": ["*"], "effect": "allow"}]}`

// GuardsOf returns the guards of a server with that access, which may be nil.
func GuardsOf(a *peerpb.Access) Guards {
	return Guards{Credentials: a.GetTokens() != 0 || a.GetClientCas() != 0, ACL: a.GetAcl() != 0}
}

// CheckGuards refuses a member that has lost a guard. It needs the identity.
//
// AllowAnonymous lets a member give up its credentials, but not its ACL: the rules are then all that limits a stranger.
func (d *Dir) CheckGuards(a *peerpb.Access) error {
	id, now := d.Identity(), GuardsOf(a)
	if a == nil || id.MemberID == 0 {
		return nil
	}
	var lost []error
	if id.Guards.Credentials && !now.Credentials && !a.AllowAnonymous {
		lost = append(lost, reason.New(reason.Invalid, "%s has demanded credentials, and would now serve its cluster's logs to anyone: "+
			"set --tokens or --client-ca again. To turn authentication off, set --allow-anonymous", d.Path))
	}
	if id.Guards.ACL && !a.HasAcl {
		lost = append(lost, reason.New(reason.Invalid, "%s has had an ACL, and would now let each caller do everything: "+
			"set --acl again. To give up the rules, first run the member with this ACL: %s", d.Path, allowAll))
	}
	return errors.Join(lost...)
}

// RememberGuards saves the guards for the next CheckGuards. It logs a failure.
func (d *Dir) RememberGuards(a *peerpb.Access) {
	d.saving.Lock()
	defer d.saving.Unlock()
	id := *d.Identity()
	if a == nil || id.Guards == GuardsOf(a) {
		return
	}
	id.Guards = GuardsOf(a)
	if err := d.Space.Ballast.Lend(ForMaintenance, func() error { return d.writeIdentity(id) }); err != nil {
		d.Logger.Warn("cannot note how this member checks its callers; the next start tries again", "error", err)
	}
}
