package server_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/auth/devcert"
	"github.com/tidemark/tidemark/service/internal/server"
)

// issue writes a new CA, and a certificate from it.
func issue(t *testing.T, spec devcert.Spec) (*devcert.CA, auth.PeerConfig) {
	dir := t.TempDir()
	files := auth.PeerConfig{Name: "a", CertFile: filepath.Join(dir, "cert"), KeyFile: filepath.Join(dir, "key"), CAFile: filepath.Join(dir, "ca")}
	ca, err := devcert.NewCA()
	require.NoError(t, err)
	require.NoError(t, ca.WriteFile(files.CAFile))
	renew(t, ca, spec, files)
	return ca, files
}

func renew(t *testing.T, ca *devcert.CA, spec devcert.Spec, files auth.PeerConfig) {
	certificate, err := ca.Issue(spec)
	require.NoError(t, err)
	require.NoError(t, certificate.WriteFiles(files.CertFile, files.KeyFile))
}

func TestPeerCertificateHasMetricsAndWarnings(t *testing.T) {
	const day = 24 * time.Hour
	spec := devcert.Member("a")
	ca, files := issue(t, spec)
	peers, err := auth.LoadPeerTLS(files)
	require.NoError(t, err)
	logger, logged := logFile(t)
	r := start(t, server.Config{PeerTLS: peers, Logger: logger, Limits: server.Limits{Stall: 3 * time.Second}})
	require.Greater(t, r.metric("tidemark_peer_ca_expiry_timestamp_seconds"), float64(time.Now().Add(3000*day).Unix()))

	require.NoError(t, os.WriteFile(files.CertFile, []byte("half"), 0o600))
	require.Error(t, peers.Reload())
	require.Zero(t, r.metric("tidemark_auth_files_ok"))
	require.Contains(t, r.curl("GET /v1/status", ""), `"warnings":["auth: peer certificate`)

	for _, c := range []struct {
		age, left time.Duration
		warns     bool
	}{
		{40 * time.Minute, 20 * time.Minute, false}, {350 * day, 15 * day, false},
		{55 * time.Minute, 5 * time.Minute, true}, {352 * day, 13 * day, true},
	} {
		spec.NotBefore, spec.NotAfter = time.Now().Add(-c.age), time.Now().Add(c.left)
		renew(t, ca, spec, files)
		require.NoError(t, peers.Reload())
		require.EqualValues(t, 1, r.metric("tidemark_auth_files_ok"))
		require.EqualValues(t, spec.NotAfter.Unix(), r.metric("tidemark_peer_certificate_expiry_timestamp_seconds"))
		if status := r.curl("GET /v1/status", ""); c.warns {
			require.Contains(t, status, "the peer certificate expires at", c)
		} else {
			require.NotContains(t, status, "certificate", c)
		}
	}
	until(func() bool { return logged("a certificate needs renewal") > 0 })
}
