package auth

import "github.com/tidemark/tidemark/service/reason"

// This file decides what becomes of a caller without credentials.

// WithAnonymous returns a Guard with the same files that admits each caller without credentials as [Anonymous].
// A server has one for each port that the operator has opened.
func (g *Guard) WithAnonymous() *Guard { return &Guard{guardFiles: g.guardFiles, allowAnonymous: true} }

// Identifies reports whether the server has tokens or client CAs.
func (g *Guard) Identifies() bool { return !g.config.anonymous() }

// FollowCluster makes a server without tokens and client CAs refuse all callers while guarded returns the
// name of a member that demands credentials. That does not apply to a Guard from [Guard.WithAnonymous].
func (g *Guard) FollowCluster(guarded func() string) { g.guardedMember.Store(&guarded) }

// ClusterErr returns the error with which [Guard.FollowCluster] makes g refuse all callers, or nil.
func (g *Guard) ClusterErr() error {
	guarded := g.guardedMember.Load()
	if guarded == nil || g.allowAnonymous || g.Identifies() {
		return nil
	}
	if name := (*guarded)(); name != "" {
		return reason.New(reason.Unauthenticated, "the member %s demands credentials, and this member cannot check any, so it serves nobody: "+
			"restart it with the --tokens or --client-ca of %[1]s", name)
	}
	return nil
}

// admitUnchecked is Identify for a server without tokens and client CAs.
func (g *Guard) admitUnchecked(c Credentials) (Principal, error) {
	if err := g.ClusterErr(); err != nil {
		return "", err
	}
	// With the flag, a proxy may check the tokens and pass them on.
	if c.Token != "" && !g.allowAnonymous {
		return refuse("the request has a token, but this server has no --tokens, and lets anyone in: start it with --tokens, or send no token")
	}
	return Anonymous, nil
}
