package auth

import (
	"crypto/tls"
	"crypto/x509"
	"strings"
	"unicode"

	"github.com/tidemark/tidemark/service/reason"
)

// Principal is the name of a caller. The package comment lists its forms.
type Principal string

// Anonymous is every caller of a server that has neither client CAs nor tokens. See also [Guard.WithAnonymous].
const Anonymous Principal = "anonymous"

// The sources of principals, other than URIs. No URI may have one of them as its scheme.
const (
	sourceToken = "user"
	sourceDNS   = "dns"
	sourceCN    = "cn"
)

// Credentials are the proofs that came with a request.
type Credentials struct {
	TLS   *tls.ConnectionState // after the handshake; nil on a connection without TLS
	Token string               // without "Bearer "; empty if the caller sent none
}

// Identify returns the principal that c proves, or an error with [reason.Unauthenticated].
//
// It checks against the current time and the files now in force. Call it for each request, and
// regularly for each stream: then a revoked or expired caller loses open connections too.
func (g *Guard) Identify(c Credentials) (Principal, error) {
	if g.config.anonymous() {
		return g.admitUnchecked(c)
	}
	certified, err := g.checkConnection(c.TLS)
	switch {
	case err != nil:
		return "", err
	case c.Token != "":
		return g.identifyToken(c.Token)
	case certified:
		return g.identifyCertificate(c.TLS.PeerCertificates[0])
	case g.allowAnonymous:
		return Anonymous, nil
	}
	return refuse("the request has no credentials, want %s", g.wanted())
}

// checkConnection reports whether the client has shown a certificate. It returns an error if no
// credentials count on this connection.
func (g *Guard) checkConnection(state *tls.ConnectionState) (certified bool, err error) {
	cas := g.clientCAs.Load()
	if state == nil && g.config.CertFile != "" {
		return false, reason.New(reason.Unauthenticated, "the connection has no TLS: connect with https and show %s", g.wanted())
	} else if cas == nil || len(state.PeerCertificates) == 0 { // client CAs need a CertFile
		return false, nil
	} else if err := cas.verify(state); err != nil {
		return false, reason.New(reason.Unauthenticated, "the client certificate is refused: %w; connect again with a valid one", err)
	}
	return true, nil
}

func (g *Guard) identifyToken(token string) (Principal, error) {
	known := g.tokens.Load()
	if known == nil {
		return refuse("this server accepts no tokens, want only %s", g.wanted())
	}
	if p, ok := known.lookup(token); ok {
		return p, nil
	}
	return refuse("the token is unknown or revoked")
}

func (g *Guard) identifyCertificate(c *x509.Certificate) (Principal, error) {
	var name string
	switch {
	case len(c.URIs) > 1:
		return refuse("the client certificate has %d URI SANs, want one", len(c.URIs))
	case len(c.URIs) == 1:
		name = c.URIs[0].String()
		if !uriPrincipal(name) {
			return refuse("the client certificate has the URI SAN %q, "+
				"want urn:NAME or SCHEME://NAME with a scheme other than user, dns and cn", name)
		}
	case len(c.DNSNames) > 0:
		name = sourceDNS + ":" + strings.ToLower(c.DNSNames[0])
	case g.config.CommonName && c.Subject.CommonName != "":
		name = sourceCN + ":" + c.Subject.CommonName
	case g.config.CommonName:
		return refuse("the client certificate has no name, want a URI SAN, a DNS SAN or a common name")
	default:
		return refuse("the client certificate has no URI SAN and no DNS SAN, want one of them")
	}
	if !printable(name) {
		return refuse("the client certificate has the name %q, want printable characters", name)
	}
	return Principal(name), nil
}

// uriPrincipal reports whether s is a URI that may be a principal. It demands the slashes, so that
// a typing error such as "usr:ann" in an ACL does not pass for a URI.
func uriPrincipal(s string) bool {
	scheme, rest, _ := strings.Cut(s, ":")
	switch scheme {
	case "", sourceToken, sourceDNS, sourceCN:
		return false
	case "urn":
		return rest != ""
	}
	return strings.Trim(scheme, "abcdefghijklmnopqrstuvwxyz0123456789+.-") == "" &&
		len(rest) > len("//") && strings.HasPrefix(rest, "//")
}

// wanted names the credentials that this server accepts.
func (g *Guard) wanted() string {
	const certificate, token = "a client certificate from a CA that the server trusts", "a bearer token"
	switch {
	case g.config.TokensFile == "":
		return certificate
	case g.config.ClientCAFile == "":
		return token
	}
	return token + " or " + certificate
}

func refuse(format string, args ...any) (Principal, error) {
	return "", reason.New(reason.Unauthenticated, format, args...)
}

func printable(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) })
}
