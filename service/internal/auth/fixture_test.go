package auth

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/auth/devcert"
	"github.com/tidemark/tidemark/service/reason"
)

const annURI = "spiffe://prod/ann"

const readersACL = `{"rules": [
	{"principals": ["user:ann", "spiffe://prod/*"], "actions": ["read"], "logs": ["*"], "effect": "allow"}
]}`

// A fixture is a Guard with all of its files.
type fixture struct {
	*Guard
	t     testing.TB
	files Config
	ca    *devcert.CA // issues the certificates of both sides
	token string      // of user:ann
	log   bytes.Buffer
}

func newFixture(t testing.TB, changes ...func(*Config)) *fixture {
	dir := t.TempDir()
	f := &fixture{t: t, ca: newCA(t)}
	f.files = Config{
		CertFile:     filepath.Join(dir, "server.pem"),
		KeyFile:      filepath.Join(dir, "server.key"),
		ClientCAFile: filepath.Join(dir, "ca.pem"),
		TokensFile:   filepath.Join(dir, "tokens"),
		ACLFile:      filepath.Join(dir, "acl.json"),
		Logger:       slog.New(slog.NewTextHandler(&f.log, nil)),
	}
	token, line, err := NewToken("ann")
	require.NoError(t, err)
	f.token = token
	f.install(devcert.Localhost())
	f.write(f.files.ClientCAFile, string(f.ca.CertPEM))
	f.write(f.files.TokensFile, line)
	f.write(f.files.ACLFile, readersACL)
	for _, change := range changes {
		change(&f.files)
	}
	f.Guard, err = Load(f.files)
	require.NoError(t, err)
	return f
}

func newCA(t testing.TB) *devcert.CA {
	ca, err := devcert.NewCA()
	require.NoError(t, err)
	return ca
}

func issue(t testing.TB, ca *devcert.CA, s devcert.Spec) *devcert.Certificate {
	if s.Usage == 0 {
		s.Usage = devcert.Client
	}
	c, err := ca.Issue(s)
	require.NoError(t, err)
	return c
}

func uris(list ...string) devcert.Spec { return devcert.Spec{URIs: list} }

func (f *fixture) write(path, content string) {
	require.NoError(f.t, os.WriteFile(path, []byte(content), 0o600))
}

func (f *fixture) replace(path, content string) {
	f.write(path, content)
	require.NoError(f.t, f.Reload())
}

// install writes a new server certificate and its key.
func (f *fixture) install(s devcert.Spec) {
	require.NoError(f.t, issue(f.t, f.ca, s).WriteFiles(f.files.CertFile, f.files.KeyFile))
}

// client returns a client that shows c, even if the server asks for another CA. c may be nil.
func (f *fixture) client(c *devcert.Certificate) *tls.Config {
	config := &tls.Config{RootCAs: f.ca.Pool(), ServerName: "localhost"}
	if c != nil {
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return &c.TLS, nil
		}
	}
	return config
}

// handshake returns the connection as the server sees it.
func (f *fixture) handshake(server, client *tls.Config) (*tls.ConnectionState, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(f.t, err)
	defer listener.Close()
	near, err := net.Dial("tcp", listener.Addr().String())
	require.NoError(f.t, err)
	far, err := listener.Accept()
	require.NoError(f.t, err)

	done := make(chan error)
	go func() {
		_, err := io.ReadAll(tls.Client(near, client)) // reads the session ticket too
		near.Close()
		done <- err
	}()
	conn := tls.Server(far, server)
	err = conn.Handshake()
	conn.Close()
	return new(conn.ConnectionState()), errors.Join(err, <-done)
}

func (f *fixture) connect(c *devcert.Certificate) Credentials {
	state, err := f.handshake(f.TLSConfig(), f.client(c))
	require.NoError(f.t, err)
	return Credentials{TLS: state}
}

func (f *fixture) is(want Principal, c Credentials) {
	f.t.Helper()
	p, err := f.Identify(c)
	require.NoError(f.t, err)
	require.Equal(f.t, want, p)
}

func (f *fixture) refuses(c Credentials, why string) {
	f.t.Helper()
	p, err := f.Identify(c)
	require.Empty(f.t, p)
	require.Equal(f.t, reason.Unauthenticated, reason.Of(err))
	require.ErrorContains(f.t, err, why)
}
