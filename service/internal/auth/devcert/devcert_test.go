package devcert

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func issue(t *testing.T, s Spec) (*CA, *Certificate) {
	ca, err := NewCA()
	require.NoError(t, err)
	c, err := ca.Issue(s)
	require.NoError(t, err)
	return ca, c
}

func TestLocalhostIsValidOnlyForLoopbackAndItsCA(t *testing.T) {
	ca, c := issue(t, Localhost())
	other, _ := issue(t, Localhost())
	verify := func(ca *CA, host string) error {
		_, err := c.TLS.Leaf.Verify(x509.VerifyOptions{Roots: ca.Pool(), DNSName: host})
		return err
	}
	for _, host := range []string{"localhost", "127.0.0.1", "::1"} {
		require.NoError(t, verify(ca, host))
	}
	require.Error(t, verify(ca, "example.com"))
	require.Error(t, verify(other, "localhost"))
	require.NotEqual(t, ca.self.Leaf.Subject.String(), other.self.Leaf.Subject.String())
}

func TestCertificateHasWhatStrictClientsDemand(t *testing.T) {
	ca, c := issue(t, Spec{Usage: Server | Client})
	leaf := c.TLS.Leaf
	require.Equal(t, []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		leaf.ExtKeyUsage)
	require.NotEmpty(t, leaf.Subject.String())
	require.NotEmpty(t, leaf.AuthorityKeyId)
	require.Equal(t, ca.self.Leaf.SubjectKeyId, leaf.AuthorityKeyId)
	require.Less(t, leaf.NotAfter.Sub(leaf.NotBefore), 398*24*time.Hour)
	require.False(t, leaf.IsCA)
}

func TestExpiredCertificateStartsBeforeItEnds(t *testing.T) {
	end := time.Unix(1.6e9, 0).UTC()
	_, c := issue(t, Spec{Usage: Client, NotAfter: end})
	require.Equal(t, end, c.TLS.Leaf.NotAfter)
	require.True(t, c.TLS.Leaf.NotBefore.Before(end))
}

func TestBadSpecIsRefused(t *testing.T) {
	ca, _ := issue(t, Localhost())
	for want, s := range map[string]Spec{
		"want Server, Client or both": {},
		"want an IP address":          {Usage: Server, IPs: []string{"localhost"}},
		"want a URI":                  {Usage: Client, URIs: []string{"://"}},
		"issue a certificate":         {Usage: Server, DNS: []string{"bücher"}},
	} {
		_, err := ca.Issue(s)
		require.ErrorContains(t, err, want)
	}
}

func TestKeyIsPrivateEvenIfItReplacesAPublicFile(t *testing.T) {
	ca, c := issue(t, Localhost())
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("key", nil, 0o644))
	require.NoError(t, c.WriteFiles("cert", "key"))
	require.NoError(t, ca.WriteFile("ca"))
	require.Error(t, c.WriteFiles("cert", filepath.Join("missing", "key")))

	_, err := tls.LoadX509KeyPair("cert", "key")
	require.NoError(t, err)
	written, err := os.ReadFile("ca")
	require.NoError(t, err)
	require.Equal(t, ca.CertPEM, written)
	names, _ := filepath.Glob("*")
	require.Equal(t, []string{"ca", "cert", "key"}, names)
	if runtime.GOOS != "windows" { // Windows has no such modes
		info, err := os.Stat("key")
		require.NoError(t, err)
		require.Equal(t, os.FileMode(0o600), info.Mode().Perm())
	}
}
