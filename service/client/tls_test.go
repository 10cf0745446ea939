package client_test

import (
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/servertest"
	"github.com/tidemark/tidemark/service/reason"
)

// startSecure returns a server with TLS, and the options of a user who may append only to "l".
func startSecure(t *testing.T) (*servertest.Server, client.Options) {
	file := func(content []byte) string {
		path := filepath.Join(t.TempDir(), "file")
		require.NoError(t, os.WriteFile(path, content, 0o600))
		return path
	}
	public, private, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
	}
	der := must(x509.CreateCertificate(nil, template, template, public, private))
	roots := x509.NewCertPool()
	roots.AddCert(must(x509.ParseCertificate(der)))
	token, line, err := auth.NewToken("ann")
	require.NoError(t, err)

	s := servertest.Start(t, servertest.Options{Auth: auth.Config{
		CertFile:   file(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})),
		KeyFile:    file(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(private))})),
		TokensFile: file([]byte(line)),
		ACLFile:    file([]byte(`{"rules": [{"principals": ["user:ann"], "actions": ["append"], "logs": ["l"], "effect": "allow"}]}`)),
	}})
	must(s.Engine.CreateLog("l", nil))
	return s, client.Options{TLS: &tls.Config{RootCAs: roots}, Token: token}
}

func TestRefusedCallerLearnsThatNothingWasAppended(t *testing.T) {
	s, ann := startSecure(t)
	eachMode(t, func(t *testing.T, mode *client.Options) {
		options := *mode
		options.TLS, options.Token = ann.TLS, ann.Token
		c := connect(t, s.Addr, &options)
		put(t, c.Log("l"), "x")
		for _, p := range putAsync(t, c.Log("default"), numbers(20)...) {
			requireReason(t, reason.Denied, errorOf(p.Wait(t.Context())))
		}
		options.Token = "wrong"
		requireReason(t, reason.Unauthenticated, errorOf(connect(t, s.URL, &options).Log("l").Append(t.Context(), record("x"))))
	})
}

func TestRefusedRetrySaysNothingAboutTheFirstTry(t *testing.T) {
	s, ann := startSecure(t)
	p := newProxy(t, s.Addr)
	log := connect(t, p.address, &ann).Log("l")
	put(t, log, "0")
	p.hold(down)
	stored := putAsync(t, log, "1")[0]
	partition := must(must(s.Engine.Log("l")).Partition(0))
	await(t, func() bool { return must(partition.Bounds()).HighWatermark == 2 })
	require.NoError(t, os.WriteFile(s.Options.Auth.TokensFile, []byte("# none\n"), 0o600))
	require.NoError(t, s.Guard.Reload())
	p.hangUp()
	_, err := stored.Wait(t.Context())
	requireReason(t, reason.UnknownOutcome, err)
	require.ErrorContains(t, err, "UNAUTHENTICATED")
}

func TestTokenFollowsARedirectOverTLS(t *testing.T) {
	t.Parallel()
	single, ann := startSecure(t)
	members := servertest.StartCluster(t, 2, servertest.Options{Auth: single.Options.Auth})
	must(members.Coordinator().Engine.CreateLog("l", nil))
	put(t, connect(t, members.Others(members.Leader("l", 0))[0].URL, &ann).Log("l"), "x")
}

func TestUntrustedServerGetsNoAppend(t *testing.T) {
	s, ann := startSecure(t)
	c := connect(t, s.URL, &client.Options{Token: ann.Token, RetryFor: -1})
	_, err := c.Log("l").Append(t.Context(), record("x"))
	requireReason(t, reason.None, err)
	require.ErrorContains(t, err, "certificate")
}
