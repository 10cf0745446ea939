// Package login serves SASL, with the mechanisms PLAIN and SCRAM.
package login

import (
	"context"
	"crypto/tls"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/kafka/caller"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
	"github.com/tidemark/tidemark/service/reason"
)

var mechanisms = []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"}

// state is how far a connection has come in SASL.
//
//	notBegun --SaslHandshake v1--> awaitsToken ------last token--> loggedIn
//	notBegun --SaslHandshake v0--> awaitsBareToken --last token--> loggedIn
//
// PLAIN has one token, and SCRAM has two. No step leads back. A wrong token, or a step out of order, ends the
// connection. So a client gets one guess for each connection, and its principal changes at most once.
//
// A client may stay in notBegun if it has a principal without SASL: from its certificate, or because the server checks
// none. It keeps that principal until the last token, but Admit refuses its requests in between.
type state int

const (
	notBegun        state = iota
	awaitsToken           // in a SaslAuthenticate request
	awaitsBareToken       // in a frame without a header
	loggedIn
)

// API is the login of one connection.
type API struct {
	// Set by New.
	guard  *auth.Guard
	caller *caller.Caller
	logOut func()

	// Only a request that runs alone changes these.
	state state
	proof caller.Proof // so far. The caller gets it with the last token
}

// New returns a login that has not begun. Without TLS, secure is nil. The login calls logOut just before the caller gets
// its new principal, to drop what belongs to the earlier one.
func New(guard *auth.Guard, c *caller.Caller, secure *tls.ConnectionState, logOut func()) *API {
	proof := caller.Proof{Credentials: auth.Credentials{TLS: secure}}
	return &API{guard: guard, caller: c, logOut: logOut, proof: proof}
}

// IsOpen reports whether a client may use an API without a principal.
func IsOpen(key kmsg.Key) bool {
	return key == kmsg.ApiVersions || key == kmsg.SASLHandshake || key == kmsg.SASLAuthenticate
}

// Admit checks that the client may now use an API that is not open. After an error the connection must end.
func (a *API) Admit(key kmsg.Key) error {
	err := a.caller.Verify()
	switch {
	case err != nil && a.state == notBegun && a.caller.IsStranger():
		return reason.New(reason.Unauthenticated,
			"%w; a Kafka client sends a token with security.protocol=SASL_SSL or SASL_PLAINTEXT", err)
	case err == nil && a.state == awaitsToken:
		return reason.New(reason.Unauthenticated, "the client has sent %s in the middle of SASL", key.Name())
	}
	return err
}

// Handshake chooses the mechanism.
func (a *API) Handshake(_ context.Context, req *kmsg.SASLHandshakeRequest) wire.Answer {
	resp := req.ResponseKind().(*kmsg.SASLHandshakeResponse)
	resp.SupportedMechanisms = mechanisms
	var err error
	switch {
	case a.state != notBegun:
		resp.ErrorCode = kerr.IllegalSaslState.Code
		err = reason.New(reason.Unauthenticated, "the client has begun SASL twice")
	case !slices.Contains(mechanisms, req.Mechanism):
		resp.ErrorCode = kerr.UnsupportedSaslMechanism.Code
		err = reason.New(reason.Unauthenticated,
			"the client wants the SASL mechanism %.40q, and the server has only %v", req.Mechanism, mechanisms)
	default:
		a.proof.SCRAM = a.guard.NewSCRAM(req.Mechanism, a.proof.Credentials.TLS) // nil for PLAIN
		a.state = awaitsToken
		if req.Version == 0 {
			a.state = awaitsBareToken
		}
	}
	return wire.Answer{Response: resp, HangUp: err}
}

// Authenticate answers a token in a request.
func (a *API) Authenticate(_ context.Context, req *kmsg.SASLAuthenticateRequest) wire.Answer {
	resp := req.ResponseKind().(*kmsg.SASLAuthenticateResponse)
	refuse := func(code *kerr.Error, err error) wire.Answer {
		resp.ErrorCode = code.Code
		resp.ErrorMessage = wire.Message(err)
		return wire.Answer{Response: resp, HangUp: err}
	}
	if a.state != awaitsToken {
		return refuse(kerr.IllegalSaslState, reason.New(reason.Unauthenticated, "SaslAuthenticate must follow a SaslHandshake"))
	}
	challenge, err := a.step(req.SASLAuthBytes)
	if err != nil {
		return refuse(kerr.SaslAuthenticationFailed, err)
	}
	resp.SASLAuthBytes = challenge
	return wire.Answer{Response: resp}
}

// AwaitsBareToken reports whether the next frame is no request, but a token for BareToken.
func (a *API) AwaitsBareToken() bool { return a.state == awaitsBareToken }

// BareToken answers a good token with a frame that has no header. A bad one can only end the connection.
func (a *API) BareToken(token []byte) wire.Answer {
	challenge, err := a.step(token)
	if err != nil {
		return wire.Answer{HangUp: err}
	}
	return wire.Answer{Bare: true, Token: challenge}
}

// step answers a token of the mechanism. After the last one, the client is logged in.
func (a *API) step(token []byte) (challenge []byte, err error) {
	var principal auth.Principal
	if scram := a.proof.SCRAM; scram == nil {
		principal, err = a.plain(token)
	} else {
		var done bool
		challenge, done, err = scram.Step(token)
		if done {
			principal, err = scram.Identify()
		}
	}
	if err != nil {
		return nil, err
	}
	if principal != "" {
		a.logOut()
		a.state = loggedIn
		a.caller.LogIn(principal, a.proof)
	}
	return challenge, nil
}

// plain checks a message of RFC 4616, and keeps its token if it is good. The password is a token, and
// the user is the name of that token.
func (a *API) plain(message []byte) (auth.Principal, error) {
	const actsAs, user, password = 0, 1, 2
	parts := strings.SplitN(string(message), "\x00", 4)
	if len(parts) != 3 || parts[password] == "" || parts[actsAs] != "" && parts[actsAs] != parts[user] {
		return "", reason.New(reason.Unauthenticated, "SASL PLAIN: want a user name, and its token as the password")
	}
	credentials := auth.Credentials{TLS: a.proof.Credentials.TLS, Token: parts[password]}
	principal, err := a.guard.Identify(credentials)
	if err != nil {
		return "", err
	} else if principal != auth.Anonymous && string(principal) != "user:"+parts[user] {
		// The name stays out of the log, since some clients put the token there too.
		return "", reason.New(reason.Unauthenticated, "SASL PLAIN: want the user name %q, which is the name of the token",
			strings.TrimPrefix(string(principal), "user:"))
	}
	a.proof.Credentials = credentials
	return principal, nil
}
