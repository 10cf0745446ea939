package auth

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/auth/devcert"
)

func commonName(c *Config) { c.CommonName = true }

func TestPrincipalIsTheURIThenTheDNSNameThenTheCommonName(t *testing.T) {
	f := newFixture(t, commonName)
	for want, spec := range map[Principal]devcert.Spec{
		annURI:          {URIs: []string{annURI}, DNS: []string{"a"}, CommonName: "c"},
		"urn:uuid:17":   uris("urn:uuid:17"),
		"dns:a.prod":    {DNS: []string{"A.Prod", "b.prod"}, CommonName: "c"},
		"cn:Ann Lee":    {CommonName: "Ann Lee", IPs: []string{"10.0.0.1"}},
		"dns:anonymous": {DNS: []string{"anonymous"}},
		"dns:user:ann":  {DNS: []string{"user:ann"}},
		"cn:anonymous":  {CommonName: "anonymous"},
		"cn:user:ann":   {CommonName: "user:ann"},
		"cn:" + annURI:  {CommonName: annURI},
	} {
		f.is(want, f.connect(issue(t, f.ca, spec)))
	}
}

func TestURICannotImpersonateAnotherSource(t *testing.T) {
	f := newFixture(t, commonName)
	for _, uri := range []string{
		"user:ann", "USER:ann", "user://ann", "dns:a", "dns://a", "cn:a", "cn://a", "anonymous",
		"//prod/ann", "/x://y", "usr:ann",
	} {
		spec := devcert.Spec{URIs: []string{uri}, DNS: []string{"a"}, CommonName: "c"}
		f.refuses(f.connect(issue(t, f.ca, spec)), "has the URI SAN")
	}
}

func TestCertificateWithoutOneClearNameIsRefused(t *testing.T) {
	f := newFixture(t)
	f.refuses(f.connect(issue(t, f.ca, uris(annURI, "spiffe://prod/bob"))), "2 URI SANs, want one")
	f.refuses(f.connect(issue(t, f.ca, devcert.Spec{CommonName: "ann"})), "no URI SAN and no DNS SAN")
	f = newFixture(t, commonName)
	f.refuses(f.connect(issue(t, f.ca, devcert.Spec{})), "has no name")
	f.refuses(f.connect(issue(t, f.ca, devcert.Spec{CommonName: "a\nb"})), "want printable")
}

func TestZeroConfigLetsEverybodyDoEverything(t *testing.T) {
	g, err := Load(Config{})
	require.NoError(t, err)
	require.Nil(t, g.TLSConfig())
	require.NoError(t, g.Reload())
	(&fixture{Guard: g, t: t}).is(Anonymous, Credentials{})
	require.NoError(t, g.Allow(Anonymous, Admin, "orders"))
	require.NoError(t, g.AllowSome(Anonymous, Read))
	require.Error(t, g.Allow("", Read, "orders"), "Identify returns no principal with an error")
	require.Error(t, g.AllowSome("", Read))
}

func TestOneKindOfCredentialsEndsAnonymity(t *testing.T) {
	f := newFixture(t, func(c *Config) { c.TokensFile, c.ClientCAFile, c.ACLFile = "", "", "" })
	f.is(Anonymous, f.connect(nil))

	f = newFixture(t, func(c *Config) { c.ClientCAFile = "" })
	f.refuses(f.connect(issue(t, f.ca, uris(annURI))), "no credentials, want a bearer token")

	f = newFixture(t, func(c *Config) { c.TokensFile = "" })
	f.refuses(f.connect(nil), "no credentials, want a client certificate")
	f.refuses(Credentials{TLS: f.connect(nil).TLS, Token: f.token}, "accepts no tokens")
}

func TestTokenWorksOnlyOverTLSAndUntilRevoked(t *testing.T) {
	f := newFixture(t)
	conn := f.connect(nil).TLS
	f.is("user:ann", Credentials{conn, f.token})
	f.refuses(Credentials{nil, f.token}, "no TLS")
	f.refuses(Credentials{conn, f.token + "x"}, "unknown or revoked")
	f.replace(f.files.TokensFile, "# none")
	f.refuses(Credentials{conn, f.token}, "unknown or revoked")
}

func TestTokensWorkWithoutTLSOnlyIfTheServerHasNoCertificate(t *testing.T) {
	f := newFixture(t, withoutTLS)
	f.is("user:ann", Credentials{Token: f.token})
	f.refuses(Credentials{}, "no credentials")
	f = newFixture(t)
	f.refuses(Credentials{Token: f.token}, "no TLS")
}

func TestTokenNamesTheCallerAndTheCertificateMustStayValid(t *testing.T) {
	f := newFixture(t)
	conn := f.connect(issue(t, f.ca, uris("spiffe://prod/proxy"))).TLS
	f.is("user:ann", Credentials{conn, f.token})
	f.refuses(Credentials{conn, "wrong"}, "unknown or revoked")
	f.replace(f.files.ClientCAFile, string(newCA(t).CertPEM))
	f.refuses(Credentials{conn, f.token}, "unknown authority")
}

func TestHandshakeRefusesBadClients(t *testing.T) {
	f := newFixture(t)
	old := f.client(nil)
	old.MinVersion, old.MaxVersion = tls.VersionTLS10, tls.VersionTLS11
	for why, client := range map[string]*tls.Config{
		"unknown authority":    f.client(issue(t, newCA(t), uris(annURI))),
		"expired":              f.client(issue(t, f.ca, devcert.Spec{NotAfter: time.Now().Add(-time.Hour)})),
		"key usage":            f.client(issue(t, f.ca, devcert.Localhost())),
		"unsupported versions": old,
	} {
		_, err := f.handshake(f.TLSConfig(), client)
		require.ErrorContains(t, err, why)
	}
}

func TestHandshakePrefersHTTP2(t *testing.T) {
	f := newFixture(t)
	for want, offer := range map[string][]string{"h2": {"http/1.1", "h2"}, "http/1.1": {"http/1.1"}} {
		client := f.client(nil)
		client.NextProtos = offer
		conn, err := f.handshake(f.TLSConfig(), client)
		require.NoError(t, err)
		require.Equal(t, want, conn.NegotiatedProtocol)
	}
}

func TestOpenConnectionEndsWithItsCertificateOrItsCA(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const year = 365 * 24 * time.Hour
		f, spec := newFixture(t), uris(annURI)
		short := f.connect(issue(t, f.ca, spec))
		spec.NotAfter = time.Now().Add(20 * year)
		long := f.connect(issue(t, f.ca, spec))
		time.Sleep(year)
		f.is(annURI, short)
		time.Sleep(time.Second)
		f.refuses(short, "expired at 2000-12-31T00:00:00Z")
		f.is(annURI, long)
		time.Sleep(9 * year)
		f.refuses(long, "expired")
	})
}

func TestRotationRefusesNobodyUntilTheOldCAIsRemoved(t *testing.T) {
	f, next := newFixture(t), newCA(t)
	old := f.connect(issue(t, f.ca, uris(annURI)))
	f.install(devcert.Localhost())
	f.replace(f.files.ClientCAFile, string(next.CertPEM)+string(f.ca.CertPEM))
	fresh := f.connect(issue(t, next, uris(annURI)))
	f.is(annURI, old)
	f.is(annURI, fresh)

	f.replace(f.files.ClientCAFile, string(next.CertPEM))
	f.refuses(old, "unknown authority")
	f.is(annURI, fresh)
}

func TestResumedSessionDoesNotOutliveItsCA(t *testing.T) {
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		f := newFixture(t)
		server, client := f.TLSConfig(), f.client(issue(t, f.ca, uris(annURI)))
		client.MaxVersion, client.ClientSessionCache = version, tls.NewLRUClientSessionCache(1)
		_, err := f.handshake(server, client)
		require.NoError(t, err)
		resumed, err := f.handshake(server, client)
		require.NoError(t, err)
		require.True(t, resumed.DidResume)
		f.is(annURI, Credentials{TLS: resumed})

		f.replace(f.files.ClientCAFile, string(newCA(t).CertPEM))
		f.refuses(Credentials{TLS: resumed}, "unknown authority")
		_, err = f.handshake(server, client)
		require.ErrorContains(t, err, "unknown authority")
	}
}

func TestCARenewedWithTheSameKeyKeepsItsClients(t *testing.T) {
	f := newFixture(t)
	// devcert keeps the key of its CA, and makes no intermediates. So only its keys are used here.
	root, middle := issue(t, f.ca, devcert.Spec{CommonName: "root"}), issue(t, f.ca, devcert.Spec{})
	client := issue(t, f.ca, uris(annURI))
	sign := func(c, issuer *devcert.Certificate) []byte {
		leaf := c.TLS.Leaf
		leaf.SerialNumber, leaf.AuthorityKeyId = nil, nil
		leaf.IsCA, leaf.KeyUsage = c != client, leaf.KeyUsage|x509.KeyUsageCertSign
		der, err := x509.CreateCertificate(rand.Reader, leaf, issuer.TLS.Leaf, leaf.PublicKey,
			issuer.TLS.PrivateKey)
		require.NoError(t, err)
		return der
	}
	renew := func() {
		block := &pem.Block{Type: "CERTIFICATE", Bytes: sign(root, root)}
		f.replace(f.files.ClientCAFile, string(pem.EncodeToMemory(block)))
	}
	renew()
	client.TLS.Certificate = [][]byte{sign(client, middle), sign(middle, root)}
	conn := f.connect(client)
	f.is(annURI, conn)
	renew()
	f.is(annURI, conn)
}

func TestUnverifiedCertificateProvesNothing(t *testing.T) {
	f := newFixture(t)
	forged := issue(t, newCA(t), uris(annURI)).TLS.Leaf
	conn := &tls.ConnectionState{PeerCertificates: []*x509.Certificate{forged, f.clientCAs.Load().list[0]}}
	f.refuses(Credentials{TLS: conn}, "unknown authority")
}
