package auth_test

import (
	"crypto/tls"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/auth/devcert"
)

// loadMember returns a member whose CA file has another CA on each side of its own.
func loadMember(t *testing.T, name string) *auth.PeerTLS {
	var cas [3]*devcert.CA
	for i := range cas {
		var err error
		cas[i], err = devcert.NewCA()
		require.NoError(t, err)
	}
	dir := t.TempDir()
	c := auth.PeerConfig{Name: name, CertFile: filepath.Join(dir, "cert"), KeyFile: filepath.Join(dir, "key"), CAFile: filepath.Join(dir, "ca")}
	require.NoError(t, os.WriteFile(c.CAFile, slices.Concat(cas[0].CertPEM, cas[1].CertPEM, cas[2].CertPEM), 0o600))
	certificate, err := cas[1].Issue(devcert.Member(name))
	require.NoError(t, err)
	require.NoError(t, certificate.WriteFiles(c.CertFile, c.KeyFile))
	member, err := auth.LoadPeerTLS(c)
	require.NoError(t, err)
	return member
}

func TestMemberWatchesTheCAOfItsOwnCertificate(t *testing.T) {
	own, ca := loadMember(t, "a").Certificates()
	require.NoError(t, own.CheckSignatureFrom(ca))
}

func TestMemberMayBeNamedByAnIPAddress(t *testing.T) {
	member := loadMember(t, "10.0.0.1")
	listener, err := tls.Listen("tcp", "127.0.0.1:0", member.Acceptor())
	require.NoError(t, err)
	defer listener.Close()
	for name, known := range map[string]bool{"10.0.0.1": true, "10.0.0.2": false} {
		raw, err := net.Dial("tcp", listener.Addr().String())
		require.NoError(t, err)
		accepted, err := listener.Accept()
		require.NoError(t, err)
		dialed := make(chan error)
		go func() { dialed <- tls.Client(raw, member.Dialer(name)).Handshake() }()
		accepted.(*tls.Conn).Handshake()
		err = <-dialed
		require.Equal(t, known, err == nil, "%s: %v", name, err)
		accepted.Close()
		raw.Close()
	}
}
