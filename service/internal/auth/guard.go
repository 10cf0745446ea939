package auth

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
)

// Config names the files of a [Guard]. The zero Config means no TLS, and that every caller is
// [Anonymous] and may do everything.
type Config struct {
	CertFile     string // PEM: the server's certificate, then its intermediates
	KeyFile      string // PEM: the key of that certificate, not encrypted; may be CertFile
	ClientCAFile string // PEM: the CAs that issue client certificates
	TokensFile   string // lines of "name sha256hex"
	ACLFile      string // JSON

	// CommonName accepts the common name of a client certificate that has no URI or DNS SAN.
	CommonName bool

	// Logger gets a line when a file changes. If it is nil, nothing is logged.
	Logger *slog.Logger
}

// Guard identifies callers and checks their rights. It is safe for concurrent use.
type Guard struct {
	*guardFiles
	allowAnonymous bool // see WithAnonymous
}

// guardFiles is what the Guards of all ports share.
type guardFiles struct {
	// Set by Load, then read-only.
	config Config

	// Each holds the last good version of its files, or nil if they are not configured.
	certificate source[tls.Certificate]
	clientCAs   source[authorities]
	tokens      tokenSource
	acl         source[acl]

	reloading sync.Mutex            // held by Reload; requests never wait for it
	err       atomic.Pointer[error] // the result of the last Reload

	guardedMember atomic.Pointer[func() string] // see FollowCluster; may be nil
}

// Load reads the files of c. It returns an error if the fields of c contradict each other, or if a
// file is missing or bad. The error lists every bad file.
func Load(c Config) (*Guard, error) {
	if err := c.check(); err != nil {
		return nil, fmt.Errorf("auth: %w", err)
	}
	g := &Guard{guardFiles: &guardFiles{config: c}}
	g.certificate.init("server certificate", parseKeyPair, c.CertFile, c.KeyFile)
	g.clientCAs.init("client CA file", oneFile(parseAuthorities), c.ClientCAFile)
	g.tokens.init("tokens file", oneFile(parseTokens), c.TokensFile)
	g.acl.init("ACL file", oneFile(parseACL), c.ACLFile)
	if err := g.reload(nil); err != nil {
		return nil, err
	}
	if rules := g.acl.Load(); rules != nil && c.anonymous() && !rules.mentions(Anonymous) {
		return nil, fmt.Errorf("auth: ACL file %s: no rule applies to %q, and every caller is "+
			"anonymous: add a client CA file or a tokens file", c.ACLFile, Anonymous)
	}
	if err := g.checkDeniedUsers(); err != nil {
		return nil, fmt.Errorf("auth: ACL file %s: %w", c.ACLFile, err)
	}
	return g, nil
}

// Reload puts the files in force whose content has changed. If a file is bad or missing, its last
// good version stays in force. Reload logs that once, and logs again when the file is good.
// If the calls of five seconds all find the tokens file empty or missing, every token is refused.
//
// Reload returns the same error as [Guard.Err], on every call. The caller need not log it.
func (g *Guard) Reload() error { return g.reload(g.config.Logger) }

// Err returns an error if the last Reload found a file that it could not put in force.
func (g *Guard) Err() error { return *g.err.Load() }

// TLSConfig returns the configuration for a listener, or nil if the server has no certificate.
// Each handshake uses the files then in force, and ignores changes to the returned value.
//
// A client may connect without a certificate, to probe health or to show a token. If it shows a
// certificate that the client CAs do not accept, the handshake fails.
func (g *Guard) TLSConfig() *tls.Config {
	if g.config.CertFile == "" {
		return nil
	}
	c := baseTLSConfig()
	c.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
		current := baseTLSConfig()
		current.Certificates = []tls.Certificate{*g.certificate.Load()}
		if cas := g.clientCAs.Load(); cas != nil {
			current.ClientAuth, current.ClientCAs = tls.VerifyClientCertIfGiven, cas.pool
		}
		return current, nil
	}
	return c
}

func baseTLSConfig() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS12, NextProtos: []string{"h2", "http/1.1"}}
}

func (g *Guard) reload(logger *slog.Logger) error {
	if logger == nil {
		logger = slog.New(slog.DiscardHandler)
	}
	g.reloading.Lock()
	defer g.reloading.Unlock()
	err := errors.Join(g.certificate.reload(logger), g.clientCAs.reload(logger),
		g.tokens.reload(logger), g.acl.reload(logger))
	g.err.Store(&err)
	return err
}

// anonymous reports whether the server has no way to tell callers apart.
func (c *Config) anonymous() bool { return c.ClientCAFile == "" && c.TokensFile == "" }

func (c *Config) check() error {
	const addTLS = "add a server certificate and its key " +
		"(`tidemark certs dev` makes them for development)"
	switch {
	case c.CertFile != "" && c.KeyFile == "":
		return fmt.Errorf("the server certificate %s has no key: add its key file", c.CertFile)
	case c.CertFile == "" && c.KeyFile != "":
		return fmt.Errorf("the key %s has no certificate: add its certificate file", c.KeyFile)
	case c.CertFile == "" && c.ClientCAFile != "":
		return errors.New("client certificates need TLS: " + addTLS)
	case c.CommonName && c.ClientCAFile == "":
		return errors.New("common names come from client certificates: add a client CA file")
	}
	return nil
}
