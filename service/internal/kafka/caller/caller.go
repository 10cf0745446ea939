// Package caller is the client of a connection, as the subjects see it: who it is, what it may do, and whose memory
// its answers take. It also counts and logs the errors that the client gets.
package caller

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"

	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/budget"
	"github.com/tidemark/tidemark/service/reason"
)

// Shared is what the callers of a listener share.
type Shared struct {
	Guard   *auth.Guard
	Logger  *slog.Logger
	Metrics Metrics
	Answers *budget.Budget

	refusals refusals
}

// Metrics counts refusals.
type Metrics interface {
	Rejected(error)
}

// Caller is one client. It has no lock: while a request runs alone, nothing else uses the Caller.
type Caller struct {
	// Set by New.
	shared    *Shared
	connected context.Context // ends with the connection
	address   string          // host:port

	// After Identify, only a request that runs alone changes these.
	principal auth.Principal
	proof     Proof

	// ClientID is from the header of the last request. The connection's reader sets it, so the answer to a Produce
	// must not read it.
	ClientID string

	// Answer is the memory of the answer that the connection's writer is building. The writer releases it.
	Answer budget.Booking
}

// Proof is what a client has shown for its principal.
type Proof struct {
	Credentials auth.Credentials
	SCRAM       *auth.SCRAM // a finished exchange, which counts instead of Credentials; or nil
}

// New returns a caller without a principal. ctx must end with its connection.
func New(ctx context.Context, shared *Shared, address string) *Caller {
	return &Caller{shared: shared, connected: ctx, address: address, Answer: budget.Booking{Budget: shared.Answers}}
}

// Identify gives the caller the principal that its connection proves, if any. Without TLS, state is nil.
func (c *Caller) Identify(state *tls.ConnectionState) {
	credentials := auth.Credentials{TLS: state}
	principal, _ := c.shared.Guard.Identify(credentials) // SASL may follow
	c.LogIn(principal, Proof{Credentials: credentials})
}

// LogIn changes the principal, and with it the account. Answer must be empty.
func (c *Caller) LogIn(principal auth.Principal, proof Proof) {
	c.principal = principal
	c.proof = proof
	c.Answer.Caller = budget.CallerOf(principal, c.address)
}

// Verify checks the proof again, against the files that are now in force.
func (c *Caller) Verify() error {
	principal, err := c.proof.identify(c.shared.Guard)
	if err == nil && principal != c.principal {
		return reason.New(reason.Unauthenticated, "the credentials no longer belong to %q", c.principal)
	}
	return err
}

func (p Proof) identify(guard *auth.Guard) (auth.Principal, error) {
	if p.SCRAM != nil {
		return p.SCRAM.Identify()
	}
	return guard.Identify(p.Credentials)
}

// Principal is empty for a stranger.
func (c *Caller) Principal() auth.Principal { return c.principal }

// IsStranger reports whether the client has yet to prove a principal. On a server that checks none, each client
// is auth.Anonymous, and no stranger.
func (c *Caller) IsStranger() bool { return c.principal == "" }

// Account returns the name under which budgets and rates count the caller.
func (c *Caller) Account() budget.Caller { return c.Answer.Caller }

// Host returns the client's address without its port.
func (c *Caller) Host() string {
	host, _, _ := net.SplitHostPort(c.address)
	return host
}

// Logger returns a logger whose lines name the caller.
func (c *Caller) Logger() *slog.Logger {
	return c.shared.Logger.With("principal", string(c.principal), "peer", c.address)
}
