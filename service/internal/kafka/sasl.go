package kafka

import (
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/auth"
	"github.com/tidemark/tidemark/service/internal/budget"
	"github.com/tidemark/tidemark/service/reason"
)

// login is the state of a connection in SASL.
type login int

const (
	notBegun        login = iota
	awaitsToken           // in a SaslAuthenticate request
	awaitsBareToken       // in a frame without a header, after version 0 of SaslHandshake
	loggedIn
)

var mechanisms = []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"}

// admit checks that the client may send a request now. After an error the connection ends.
func (c *conn) admit(t *turn, key kmsg.Key, version int16) error {
	if key == kmsg.ApiVersions || key == kmsg.SASLHandshake || key == kmsg.SASLAuthenticate {
		return nil
	}
	err := c.identified()
	if err != nil && c.login == notBegun && c.principal == "" {
		err = reason.New(reason.Unauthenticated, "%w; a Kafka client sends a token with security.protocol=SASL_SSL or SASL_PLAINTEXT", err)
	} else if err == nil && c.login == awaitsToken {
		err = reason.New(reason.Unauthenticated, "the client has sent %s in the middle of SASL", key.Name())
	}
	if err != nil {
		if resp := errorResponse(key, version, kerr.SaslAuthenticationFailed, err); resp != nil {
			c.alone(t, func() kmsg.Response { return resp })
		}
		return err
	}
	return c.checkMember()
}

// identified checks the credentials against the files that are now in force.
func (c *conn) identified() error {
	principal, err := c.identify()
	if err == nil && principal != c.principal {
		return reason.New(reason.Unauthenticated, "the credentials no longer belong to %q", c.principal)
	}
	return err
}

func (c *conn) identify() (auth.Principal, error) {
	if c.scram != nil && c.login == loggedIn {
		return c.scram.Identify()
	}
	return c.Guard.Identify(c.credentials)
}

func (c *conn) saslHandshake(_ context.Context, req *kmsg.SASLHandshakeRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.SASLHandshakeResponse)
	resp.SupportedMechanisms = mechanisms
	refuse := func(code *kerr.Error, format string, args ...any) {
		resp.ErrorCode = code.Code
		c.hangUp(reason.New(reason.Unauthenticated, format, args...))
	}
	switch {
	case c.login != notBegun:
		refuse(kerr.IllegalSaslState, "the client has begun SASL twice")
	case !slices.Contains(mechanisms, req.Mechanism):
		refuse(kerr.UnsupportedSaslMechanism, "the client wants the SASL mechanism %.40q, and the server has only %v", req.Mechanism, mechanisms)
	default:
		c.login, c.scram = awaitsToken, c.Guard.NewSCRAM(req.Mechanism, c.credentials.TLS)
		if req.Version == 0 {
			c.login = awaitsBareToken
		}
	}
	return resp
}

func (c *conn) saslAuthenticate(_ context.Context, req *kmsg.SASLAuthenticateRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.SASLAuthenticateResponse)
	code, err := kerr.SaslAuthenticationFailed, error(nil)
	if c.login == awaitsToken {
		resp.SASLAuthBytes, err = c.authenticate(req.SASLAuthBytes)
	} else {
		code, err = kerr.IllegalSaslState, reason.New(reason.Unauthenticated, "SaslAuthenticate must follow a SaslHandshake")
	}
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = code.Code, message(err)
		c.hangUp(err)
	}
	return resp
}

// bareToken answers a good message with a frame that has no header. A bad one can only end the connection.
func (c *conn) bareToken(t *turn, message []byte) kmsg.Response {
	var err error
	t.challenge, err = c.authenticate(message)
	if t.bare = err == nil; err != nil {
		c.hangUp(err)
	}
	return nil
}

// authenticate answers a message of the mechanism. After the last one, the client is logged in.
func (c *conn) authenticate(message []byte) (answer []byte, err error) {
	var principal auth.Principal
	var done bool
	if c.scram == nil {
		principal, err = c.plain(message)
	} else if answer, done, err = c.scram.Step(message); done {
		principal, err = c.scram.Identify()
	}
	if err != nil {
		return nil, err
	} else if principal != "" {
		c.endSession() // it belongs to the earlier principal
		c.principal, c.login = principal, loggedIn
		c.out.Caller = budget.CallerOf(principal, c.socket.RemoteAddr().String())
	}
	return answer, nil
}

// plain checks a message of RFC 4616, and keeps its token if it is good. The password is a token, and
// the user is the name of that token.
func (c *conn) plain(message []byte) (auth.Principal, error) {
	if c.principal == auth.Anonymous {
		return c.principal, nil // the server has nothing to check it against
	}
	parts := strings.SplitN(string(message), "\x00", 4)
	if len(parts) != 3 || parts[2] == "" || parts[0] != "" && parts[0] != parts[1] {
		return "", reason.New(reason.Unauthenticated, "SASL PLAIN: want a user name, and its token as the password")
	}
	credentials := auth.Credentials{TLS: c.credentials.TLS, Token: parts[2]}
	principal, err := c.Guard.Identify(credentials)
	if err != nil {
		return "", err
	} else if string(principal) != "user:"+parts[1] {
		// The name stays out of the log, since some clients put the token there too.
		return "", reason.New(reason.Unauthenticated, "SASL PLAIN: want the user name %q, which is the name of the token",
			strings.TrimPrefix(string(principal), "user:"))
	}
	c.credentials = credentials
	return principal, nil
}
